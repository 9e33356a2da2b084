//! The stored data that an edit of a spec deletes. Every such edit is warned of. One that deletes
//! data only because a field is omitted is refused, until the manifest states a value.

mod stated;

use std::fmt::{self, Display};

use quorate_api::RetentionPolicy;
use serde_json::{Value, json};

use crate::history::revision;
use crate::maintenance::{running, running_spec};
use crate::{AnyKind, Invalid, Rejected};

pub(crate) use stated::is_stated;

/// Stored data that an edit deletes, or lets the members delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// The field's path, such as `spec.backup.keep`.
    field: String,
    /// The old and the new value, as a manifest has them.
    values: Option<(String, String)>,
    /// What is deleted, as a clause.
    effect: String,
    /// The JSON pointer that the manifest must state, if a default can cause the deletion.
    consent: Option<String>,
}

impl Deletion {
    /// A deletion that needs no consent, because no default causes it.
    pub(crate) fn new(field: impl Into<String>, effect: impl Into<String>) -> Self {
        Self {
            field: field.into(),
            values: None,
            effect: effect.into(),
            consent: None,
        }
    }

    /// A deletion by a field that has a default.
    pub(crate) fn of_defaulted(field: &str, effect: impl Into<String>) -> Self {
        Self::new(field, effect).unless_stated(format!("/{}", field.replace('.', "/")))
    }

    /// The deletion by a limit that has a default, if the limit is lowered.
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

    fn refusal(self) -> Invalid {
        let effect = self.effect;
        let message = match self.values {
            Some((old, new)) => format!(
                "is omitted, so it would change from {old} to the default {new}, and {effect}. Set it to {old} to \
                 keep the data, or to {new} to accept that"
            ),
            None => format!(
                "is omitted, so it would get its default, and {effect}. State the entries that you want"
            ),
        };
        Invalid {
            field: self.field,
            message,
        }
    }
}

impl Display for Deletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { field, effect, .. } = self;
        match &self.values {
            Some((old, new)) => write!(f, "{field} {old} -> {new}: {effect}"),
            None => write!(f, "{field}: {effect}"),
        }
    }
}

/// Refuses an apply that deletes data through a field that `manifest` omits. `old` is the stored
/// resource with its status, and `new` the result of the apply.
///
/// # Errors
/// One for each such deletion. It says what to write.
pub fn check_consent(
    kind: &dyn AnyKind,
    old: &Value,
    new: &Value,
    manifest: &Value,
) -> Result<(), Rejected> {
    refuse_unstated(kind.deletions(old, new), |pointer| has(manifest, pointer))
}

pub(crate) fn refuse_unstated(
    deletions: Vec<Deletion>,
    is_stated: impl Fn(&str) -> bool,
) -> Result<(), Rejected> {
    let errors: Vec<_> = deletions
        .into_iter()
        .filter(|it| it.consent.as_deref().is_some_and(|it| !is_stated(it)))
        .map(Deletion::refusal)
        .collect();
    if errors.is_empty() {
        return Ok(());
    }
    Err(Rejected::Invalid(errors))
}

fn has(document: &Value, pointer: &str) -> bool {
    document.pointer(pointer).is_some_and(|it| !it.is_null())
}

/// The resource with the settings under which its data is kept now. They differ from its spec
/// while it is paused, invalid or rolled back.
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

/// The deletions by the blocks that several kinds have. Both specs have their defaults.
pub(crate) fn of_common_fields(old: &Value, new: &Value) -> Vec<Deletion> {
    let keep = |spec: &Value| spec["backup"]["keep"].as_i64();
    let effect = "the oldest backups are deleted after the next backup";
    let backups = keep(old)
        .zip(keep(new))
        .and_then(|(old, new)| Deletion::of_limit("spec.backup.keep", old, new, effect));
    let mut found = Vec::from_iter(backups);
    for (field, when) in [
        ("whenDeleted", "with the resource"),
        ("whenScaled", "when they are scaled in"),
    ] {
        let deletes =
            |spec: &Value| spec["storage"]["retention"][field] == json!(RetentionPolicy::Delete);
        if deletes(new) && !deletes(old) {
            let deletion = Deletion::of_defaulted(
                &format!("spec.storage.retention.{field}"),
                format!("the members' volumes are deleted {when}"),
            );
            found.push(deletion.with_values("Retain", "Delete"));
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
