//! The operator's Raft membership requests to a member's admin endpoint. The response is a [`crate::ConfigurationStatus`] or
//! problem details (RFC 9457).

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::MemberRequest;

/// `POST /admin/bootstrap`: makes a group of this one member. Idempotent: a member that already serves this
/// group answers as if it had just done so; on a disk that knows another group it is refused (409).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Bootstrap {
    /// The group to make.
    pub group: u64,
    /// The expected disk identity (409 if the disk was replaced).
    pub incarnation: String,
}

/// `POST /admin/members`: adds a learner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AddLearner {
    /// The configuration that this was decided on (409 when another is in force).
    pub configuration_index: u64,
    /// The identity on the new member's disk.
    pub id: String,
    /// Its name (the pod's).
    pub name: String,
    /// Where its peer listener is: a DNS name and a port.
    pub address: String,
}

/// `POST /admin/members/{id}/promote` and `POST /admin/members/{id}/remove`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ChangeMember {
    /// The configuration that this was decided on (409 when another is in force).
    pub configuration_index: u64,
}

/// `POST /admin/leader`: transfers leadership within an election timeout. 503: the transfer failed. 504: the target was told to
/// campaign and may still win.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TransferLeader {
    /// The transfer target; the most caught-up voter when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// `POST /admin/feature-level`: enables the features of this level. Builds with a lower level can no longer run on the group's
/// data. Idempotent; 409 above the level of the leader's build.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RaiseLevel {
    pub level: u32,
}

/// `POST /admin/quarantine`, sent to a damaged member: its next start moves the data to a quarantine directory and generates a new
/// identity. Idempotent; 409 if the member is healthy, has another identity, or lacks the disk space to rejoin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Quarantine {
    /// The identity that must be on the disk.
    pub incarnation: String,
}

/// A group request with its path parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupRequest {
    /// `POST /admin/bootstrap`.
    Bootstrap(Bootstrap),
    /// `POST /admin/members`.
    AddLearner(AddLearner),
    /// `POST /admin/members/{id}/promote`.
    Promote {
        /// The learner's identity.
        id: String,
        /// The configuration that this was decided on.
        change: ChangeMember,
    },
    /// `POST /admin/members/{id}/remove`.
    Remove {
        /// The identity to remove.
        id: String,
        /// The configuration that this was decided on.
        change: ChangeMember,
    },
    /// `POST /admin/leader`.
    TransferLeader(TransferLeader),
    /// `POST /admin/quarantine`.
    Quarantine(Quarantine),
    /// `POST /admin/feature-level`.
    RaiseLevel(RaiseLevel),
}

impl GroupRequest {
    /// The names of all of them.
    pub const NAMES: [&'static str; 7] = [
        "Bootstrap",
        "AddLearner",
        "Promote",
        "Remove",
        "TransferLeader",
        "SetAside",
        "RaiseLevel",
    ];

    /// Parses a request from its path and body, for fake members. `None` if it is not a group request.
    pub fn parse(path: &str, body: &Value) -> Option<Self> {
        fn of<T: DeserializeOwned>(body: &Value) -> Option<T> {
            serde_json::from_value(body.clone()).ok()
        }
        let steps: Vec<&str> = path.split('/').collect();
        match *steps.as_slice() {
            ["bootstrap"] => of(body).map(Self::Bootstrap),
            ["members"] => of(body).map(Self::AddLearner),
            ["members", id, "promote"] => Some(Self::Promote {
                id: id.to_owned(),
                change: of(body)?,
            }),
            ["members", id, "remove"] => Some(Self::Remove {
                id: id.to_owned(),
                change: of(body)?,
            }),
            ["leader"] => of(body).map(Self::TransferLeader),
            ["quarantine"] => of(body).map(Self::Quarantine),
            ["feature-level"] => of(body).map(Self::RaiseLevel),
            _ => None,
        }
    }
}

impl From<GroupRequest> for MemberRequest {
    fn from(request: GroupRequest) -> Self {
        match request {
            GroupRequest::Bootstrap(body) => Self::new("Bootstrap", "bootstrap", &body),
            GroupRequest::AddLearner(body) => Self::new("AddLearner", "members", &body),
            GroupRequest::Promote { id, change } => {
                Self::new("Promote", &format!("members/{id}/promote"), &change)
            }
            GroupRequest::Remove { id, change } => {
                Self::new("Remove", &format!("members/{id}/remove"), &change)
            }
            GroupRequest::TransferLeader(body) => Self::new("TransferLeader", "leader", &body),
            GroupRequest::Quarantine(body) => Self::new("SetAside", "quarantine", &body),
            GroupRequest::RaiseLevel(body) => Self::new("RaiseLevel", "feature-level", &body),
        }
    }
}
