//! The fields of a server's `/status` document that never change and that every workload reports, such as its name and version.

use std::sync::Arc;

use quorate_wire::{MemberState, MemberStatus, STATUS_VERSION};

use crate::tls::{Tls, TlsMode};

/// A member's identity, fixed for the life of the process.
#[derive(Clone)]
pub struct MemberInfo {
    /// The kind of resource that it belongs to.
    pub kind: &'static str,
    /// The version of its binary.
    pub version: &'static str,
    /// The highest feature level that its binary can write.
    pub feature_level: u32,
    /// The resource's UID.
    pub cluster: String,
    pub name: String,
    /// The certificates, if any were given, in the mode of the peer and admin ports.
    pub tls: Option<Arc<Tls>>,
}

impl MemberInfo {
    /// The status document of a running member. The caller fills in the kind-specific fields.
    pub fn status(&self, incarnation: String, ready: bool) -> MemberStatus {
        MemberStatus {
            schema: STATUS_VERSION.into(),
            kind: self.kind.into(),
            name: self.name.clone(),
            version: self.version.into(),
            feature_level: self.feature_level,
            cluster: self.cluster.clone(),
            incarnation,
            state: MemberState::Running,
            reason: None,
            can_quarantine: false,
            is_log_damaged: None,
            ready,
            insecure: (self.tls.as_ref()).is_none_or(|tls| tls.mode != TlsMode::Require),
            problems: self.tls.iter().filter_map(|tls| tls.problem()).collect(),
            leadership_deficit: None,
            overlap_revision: None,
            failed_peers: Vec::new(),
            recovery: vec![],
            is_recovering: false,
            connection_errors: vec![],
            backup: None,
            restart_blockers: vec![],
            summary: vec![],
            groups: vec![],
            kind_status: None,
        }
    }
}
