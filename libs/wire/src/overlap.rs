//! The overlap file: what members accept in addition to their Secret, while bound clients move to
//! new credentials. Its types have no `Debug`, which keeps them out of logs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The content of the file. The default stands for a missing file.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Overlap {
    /// Identifies the content. Members report it, because a digest would allow guessing passwords.
    pub revision: i64,
    /// Whether clients without credentials are still served.
    pub allows_anonymous: bool,
    /// Further passwords, by principal. They never revive a removed or disabled principal.
    pub passwords: BTreeMap<String, Vec<String>>,
    pub upstream: Option<UpstreamLogin>,
}

/// The password that a member sends to another resource, in place of the mounted one, which the
/// kubelet may deliver before those servers have it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpstreamLogin {
    /// The only servers that may receive it.
    pub servers: Vec<String>,
    pub user: String,
    pub password: String,
}
