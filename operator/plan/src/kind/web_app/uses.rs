//! `spec.uses`: the Service Binding of each resource that the application connects to.

use k8s_openapi::api::core::v1::{PodSpec, SecretProjection};
use quorate_api::TopicAccess;
use quorate_api::web_app::Use;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::binding::{SECURITY_PROTOCOL_ENTRY, generated_user};
use crate::common::check::{ValidationErrors, is_dns_subdomain};
use crate::common::kafka_names::check_access;
use crate::digest::short;
use crate::{
    AnyKind, Binding, DependencyReader, Env, Login, Owner, Servers, running, stateful_kinds,
};

/// Separates a Secret's base name from a digest of its keys.
const KEYS_INFIX: &str = ".keys-";

/// An entry of `uses` whose resource and credentials were found.
#[derive(Clone)]
pub(super) struct Connection<'a> {
    /// The name of the application's own copy of the binding.
    pub secret: String,
    /// See [`secret_name`].
    pub base_name: String,
    /// The binding's folder under `SERVICE_BINDING_ROOT`.
    pub folder: String,
    pub prefix: &'a str,
    pub binding: Binding,
    pub is_ready: bool,
}

impl<'a> Connection<'a> {
    pub fn resolve(
        used: &'a Use,
        owner: &Owner,
        env: &Env,
        live_pod: &PodSpec,
        reader: &mut DependencyReader<'_>,
    ) -> Result<Self, String> {
        let kind = kind(used).expect("the kind was validated");
        let resource = reader
            .get(&kind.names().plural, &used.name)
            .ok_or("it does not exist in this namespace")?;
        let desired = kind
            .validate(&running(resource), env)
            .map_err(|error| error.to_string())?;
        let base_name = secret_name(used, owner);
        let mounted = mounted_secrets(live_pod).find(|it| is_copy(&it.name, &base_name));
        let current = mounted.map_or(&base_name, |it| &it.name).clone();
        let last_host = reader.secret_text(&current, "host").ok();
        let login = Login {
            last_host: last_host.as_deref(),
            application: used.access.as_ref().map(|_| (owner.kind(), owner.name())),
            ..login(used)
        };
        let binding = desired.binding(login, reader)?;
        if binding.needs_user {
            let has_access = kind
                .binding_spec()
                .is_some_and(|it| it.options.contains(&"access"));
            let other = if has_access {
                ", or name its topics in `access`"
            } else {
                ""
            };
            return Err(format!(
                "set `user` to one of its users that is no administrator{other}"
            ));
        }
        // A pod of the live template would get a new security protocol without the user or the CA
        // that it needs, and a Kafka client then fails at its start. So such pods keep their Secret.
        let keys = mounted.map(|it| it.items.iter().flatten().map(|item| &item.key));
        let has_other_keys = keys.is_some_and(|keys| !keys.eq(binding.entries.keys()));
        let secret = if has_other_keys && binding.entries.contains_key(SECURITY_PROTOCOL_ENTRY) {
            let keys = json!(Vec::from_iter(binding.entries.keys())).to_string();
            format!(
                "{base_name}{KEYS_INFIX}{}",
                short(Sha256::new_with_prefix(keys))
            )
        } else {
            current
        };
        let prefix = used.prefix.as_deref().unwrap_or_default();
        let folder = format!("{prefix}{}-{}", kind.kind_names().app, used.name);
        let mut conditions = resource["status"]["conditions"]
            .as_array()
            .into_iter()
            .flatten();
        Ok(Self {
            secret,
            base_name,
            folder: folder.to_ascii_lowercase().replace('_', "-"),
            prefix,
            binding,
            is_ready: serves(&resource["status"])
                || conditions.any(|it| it["type"] == "Ready" && it["status"] == "True"),
        })
    }

    /// The name of each variable, and its entry in the binding.
    pub fn variables(&self) -> impl Iterator<Item = (String, &String)> {
        self.binding
            .variables
            .iter()
            .map(|(name, entry)| (format!("{}{name}", self.prefix), entry))
    }
}

/// The rights of an entry's generated user, with the default group.
pub(super) fn access(used: &Use, owner: &Owner) -> Option<TopicAccess> {
    let mut access = used.access.clone()?;
    if access.groups.is_empty() && !access.read.is_empty() {
        access.groups.push(owner.name().into());
    }
    Some(access)
}

/// The status message, if an entry's CommitLog has yet to grant its rights.
pub(super) fn pending_grant(
    used: &Use,
    owner: &Owner,
    reader: &mut DependencyReader<'_>,
) -> Option<String> {
    let access = access(used, owner)?;
    let log = reader.get(&kind(used)?.names().plural, &used.name)?;
    let user = owner.qualified_name();
    (!generated_user::is_granted(log, &user, &access))
        .then(|| generated_user::waiting_message(&user))
}

/// Whether an entry names rights in a CommitLog with anonymous clients, which restricts no client.
pub(super) fn ignores_access(used: &Use, reader: &mut DependencyReader<'_>) -> bool {
    let auth = kind(used).and_then(|it| Some(it.auth(reader.get(&it.names().plural, &used.name)?)));
    used.access.is_some() && auth.is_some_and(|it| it.is_null())
}

/// Whether a resource has been Ready and has a Ready pod. Several slow resources may never be Ready
/// at the same moment.
fn serves(status: &Value) -> bool {
    status["stable"].is_object() && status["readyReplicas"].as_i64() > Some(0)
}

/// The pods that serve an entry, if `resources` has its resource and that is valid.
pub(super) fn servers(used: &Use, resources: &[Value], env: &Env) -> Option<Servers> {
    let resource = (resources.iter())
        .find(|it| it["kind"] == used.kind && it["metadata"]["name"] == used.name)?;
    kind(used)?
        .validate(resource, env)
        .ok()?
        .servers(login(used))
}

/// Each login has its own Secret, so that old pods keep theirs during a rollout.
pub(super) fn secret_name(used: &Use, owner: &Owner) -> String {
    let tag = kind(used).expect("the kind was validated").kind_names().tag;
    let name = format!("{}.{}-{tag}", owner.base_name(), used.name);
    if used.access.is_some() {
        return name + ".generated";
    }
    if login(used) == Login::default() {
        return name;
    }
    let login = json!([used.user, used.tenant, used.region]).to_string();
    format!("{name}.{}", short(Sha256::new_with_prefix(login)))
}

/// Whether a Secret is a copy of the binding with this [`secret_name`].
pub(super) fn is_copy(secret: &str, base_name: &str) -> bool {
    let suffix = secret.strip_prefix(base_name);
    suffix.is_some_and(|it| it.is_empty() || it.starts_with(KEYS_INFIX))
}

/// The binding Secrets that a pod mounts.
pub(super) fn mounted_secrets(pod: &PodSpec) -> impl Iterator<Item = &SecretProjection> {
    let volumes = pod.volumes.iter().flatten();
    let sources = volumes.filter_map(|it| it.projected.as_ref()?.sources.as_ref());
    sources.flatten().filter_map(|it| it.secret.as_ref())
}

fn kind(used: &Use) -> Option<&'static dyn AnyKind> {
    stateful_kinds()
        .iter()
        .copied()
        .find(|kind| kind.names().kind == used.kind)
}

fn login(used: &Use) -> Login<'_> {
    Login {
        user: used.user.as_deref(),
        tenant: used.tenant.as_deref(),
        region: used.region.as_deref(),
        application: None,
        allows_super_user: false,
        last_host: None,
    }
}

pub(super) fn check(uses: &[Use], errors: &mut ValidationErrors) {
    for (index, used) in uses.iter().enumerate() {
        if let Some(access) = &used.access {
            check_access(&format!("spec.uses[{index}].access"), access, errors);
        }
        let mut refuse =
            |field: &str, message: &str| errors.add(format!("spec.uses[{index}].{field}"), message);
        let Some(binding) = kind(used).and_then(AnyKind::binding_spec) else {
            let kinds: Vec<_> = stateful_kinds()
                .iter()
                .map(|it| it.names().kind.as_str())
                .collect();
            refuse("kind", &format!("must be one of {}", kinds.join(", ")));
            continue;
        };
        if !is_dns_subdomain(&used.name) || used.name.contains('.') {
            refuse(
                "name",
                "must be the name of a resource in the same namespace",
            );
        }
        if used.access.is_some() && used.user.is_some() {
            refuse(
                "user",
                "cannot be combined with access, which generates a user",
            );
        }
        for (field, is_set) in [
            ("access", used.access.is_some()),
            ("user", used.user.is_some()),
            ("tenant", used.tenant.is_some()),
            ("region", used.region.is_some()),
        ] {
            if is_set && !binding.options.contains(&field) {
                refuse(
                    field,
                    &format!("does not apply to a {}; remove it", used.kind),
                );
            }
        }
        let is_valid = |prefix: &String| {
            prefix.starts_with(|c: char| c.is_ascii_uppercase())
                && prefix
                    .chars()
                    .all(|c| matches!(c, 'A'..='Z' | '0'..='9' | '_'))
        };
        let earlier = || uses[..index].iter().filter(|it| it.kind == used.kind);
        if !used.prefix.as_ref().is_none_or(is_valid) {
            refuse(
                "prefix",
                "must be capital letters, digits and '_', such as SESSIONS_",
            );
        } else if earlier().any(|it| it.name == used.name && login(it) == login(used)) {
            refuse("name", "is listed twice; remove one");
        } else if earlier().any(|it| it.prefix == used.prefix) {
            refuse(
                "prefix",
                &format!(
                    "must differ from that of the other {}, whose variables have the same names",
                    used.kind
                ),
            );
        }
    }
}
