//! What an edit of a spec costs: stored data, its clients' access, or its protection from strangers.
//! Every such edit is warned of. One that results only from an omitted field needs consent: it is
//! refused or [held](crate::hold) until the manifest states a value.

pub(crate) mod access;

use std::fmt::{self, Display};

use quorate_api::RetentionPolicy;
use serde_json::{Value, json};

use crate::history::revision;
use crate::maintenance::{running, running_spec};
use crate::{AnyKind, Invalid, Rejected};

/// One cost of an edit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Impact {
    /// The field's path, such as `spec.backup.keep`.
    field: String,
    /// The old and the new value, as a manifest has them.
    values: Option<(String, String)>,
    /// What is lost, as a clause.
    effect: String,
    /// The JSON pointer that the manifest must state, if a default can have this impact.
    consent: Option<String>,
}

impl Impact {
    /// An impact that needs no consent, because no default causes it.
    pub(crate) fn new(field: impl Into<String>, effect: impl Into<String>) -> Self {
        Self {
            field: field.into(),
            values: None,
            effect: effect.into(),
            consent: None,
        }
    }

    /// An impact of a field that has a default. That must not be in the CRD, or the operator would
    /// take it for consent: see [`StatefulKind::CONSENT_FIELDS`](crate::StatefulKind::CONSENT_FIELDS).
    pub(crate) fn of_defaulted(field: &str, effect: impl Into<String>) -> Self {
        Self::new(field, effect).unless_stated(pointer_of(field))
    }

    /// The impact of replacing or omitting a block. For an omitted one, `new` states the default.
    pub(crate) fn of_block(field: &str, old: &Value, new: &Value, effect: &str) -> Self {
        Self::of_defaulted(field, effect).with_values(access::flow(old), access::flow(new))
    }

    /// The impact of a limit that has a default, if the limit is lowered.
    pub(crate) fn of_limit<T: Ord + Display>(
        field: &str,
        old: T,
        new: T,
        effect: &str,
    ) -> Option<Self> {
        (new < old).then(|| Self::of_defaulted(field, effect).with_values(old, new))
    }

    pub(crate) fn with_values(mut self, old: impl Display, new: impl Display) -> Self {
        self.values = Some((old.to_string(), new.to_string()));
        self
    }

    /// Refuses the edit unless the manifest states this JSON pointer.
    pub(crate) fn unless_stated(mut self, pointer: String) -> Self {
        self.consent = Some(pointer);
        self
    }

    /// The error for a manifest that omits the field.
    fn refusal(&self, pointer: &str) -> Invalid {
        let effect = &self.effect;
        let message = match &self.values {
            Some((old, new)) => {
                // Only the pointer says where an entry of a list is.
                let path = if self.field.contains('[') {
                    pointer
                } else {
                    &pointer_of(&self.field)
                };
                let (place, keep) = line(path, old);
                let (_, accept) = line(path, new);
                format!(
                    "is omitted, so {effect}. Add `{keep}` to {place} to keep today's behaviour, or \
                     `{accept}` to accept that"
                )
            }
            None => format!("is omitted, and {effect}. State it in the manifest"),
        };
        Invalid {
            field: self.field.clone(),
            message,
        }
    }
}

fn pointer_of(field: &str) -> String {
    format!("/{}", field.replace('.', "/"))
}

/// Where a manifest states a value at a JSON pointer, and the line that does it.
fn line(pointer: &str, value: &str) -> (&'static str, String) {
    let names = pointer.trim_start_matches("/spec/").rsplit('/');
    let mut line = None;
    for name in names {
        if name.parse::<usize>().is_ok() {
            return ("that entry", line.unwrap_or_else(|| value.to_owned()));
        }
        line = Some(match line {
            None => format!("{name}: {value}"),
            Some(inner) => format!("{name}: {{{inner}}}"),
        });
    }
    ("the spec", line.expect("a pointer has a name"))
}

impl Display for Impact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { field, effect, .. } = self;
        match &self.values {
            Some((old, new)) => write!(f, "{field} {old} -> {new}: {effect}"),
            None => write!(f, "{field}: {effect}"),
        }
    }
}

/// Refuses an apply that needs consent to a field that `manifest` omits. `old` is the stored
/// resource with its status, and `new` the result of the apply.
///
/// # Errors
/// One for each such field. It says what to write.
pub fn check_consent(
    kind: &dyn AnyKind,
    old: &Value,
    new: &Value,
    manifest: &Value,
) -> Result<(), Rejected> {
    let errors = missing_consents(&kind.impacts(old, new), manifest);
    if errors.is_empty() {
        return Ok(());
    }
    Err(Rejected::Invalid(errors))
}

/// An error for each field that needs consent, and that `document` omits.
pub(crate) fn missing_consents(impacts: &[Impact], document: &Value) -> Vec<Invalid> {
    let refusal = |impact: &Impact| {
        let pointer = impact.consent.as_deref()?;
        let is_omitted = document.pointer(pointer).is_none_or(Value::is_null);
        is_omitted.then(|| impact.refusal(pointer))
    };
    impacts.iter().filter_map(refusal).collect()
}

/// The resource with the settings under which its data is kept now. They differ from its spec
/// while it is paused, invalid, held or rolled back.
pub(crate) fn in_effect(resource: &Value) -> Value {
    let mut current = running(resource);
    // A rollback restores only the fields of a revision.
    let replaced = revision(&current["spec"]);
    if let Some(spec) = current["spec"].as_object_mut()
        && let Value::Object(restored) = revision(&running_spec(resource))
    {
        spec.retain(|name, _| replaced.get(name).is_none());
        spec.extend(restored);
    }
    current
}

/// Whether the edit changes a field that members read only when they start.
pub(crate) fn restarts_members<S: serde::Serialize>(old: &S, new: &S) -> bool {
    revision(&json!(old)) != revision(&json!(new))
}

/// The impacts of the blocks that several kinds have. Both specs have their defaults.
pub(crate) fn of_common_fields(old: &Value, new: &Value) -> Vec<Impact> {
    let keep = |spec: &Value| spec["backup"]["keep"].as_i64();
    let effect = "the oldest backups are deleted after the next backup";
    let backups = keep(old)
        .zip(keep(new))
        .and_then(|(old, new)| Impact::of_limit("spec.backup.keep", old, new, effect));
    let mut found = Vec::from_iter(backups);
    for (field, when) in [
        ("whenDeleted", "with the resource"),
        ("whenScaled", "when they are scaled in"),
    ] {
        let deletes =
            |spec: &Value| spec["storage"]["retention"][field] == json!(RetentionPolicy::Delete);
        if deletes(new) && !deletes(old) {
            let impact = Impact::of_defaulted(
                &format!("spec.storage.retention.{field}"),
                format!("the members' volumes are deleted {when}"),
            );
            found.push(impact.with_values("Retain", "Delete"));
        }
    }
    found
}

/// The `old` names that `new` lacks, as text. `None` if there are none.
pub(crate) fn removed<'a>(
    old: impl Iterator<Item = &'a String>,
    new: impl Iterator<Item = &'a String> + Clone,
) -> Option<String> {
    let removed = old.filter(|name| new.clone().all(|it| it != *name));
    let removed: Vec<_> = removed.map(String::as_str).collect();
    (!removed.is_empty()).then(|| removed.join(", "))
}
