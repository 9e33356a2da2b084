//! The annotations that users set. They are public names, unlike those that the operator writes.

use quorate_wire::cache::TRUNCATE_LOG;

use crate::tls_transition::HOLD_TLS_PHASE;
use crate::{
    ADOPT_CLAIMS, BACKUP, IGNORE_BLOCKERS, REBUILD_FROM, RELEASE_BACKUPS, RESTART_TOGETHER, ROLLOUT,
};

/// Annotation of a resource: allows a deletion that also deletes its volumes. Its value is the
/// resource's own name, so that a copied file confirms nothing.
pub const CONFIRM_DELETION: &str = "quorate.dev/confirm-deletion";

/// Their keys, which `docs/reference/surface.txt` records.
pub const USER_ANNOTATIONS: &[&str] = &[
    ADOPT_CLAIMS,
    BACKUP,
    CONFIRM_DELETION,
    HOLD_TLS_PHASE,
    IGNORE_BLOCKERS,
    REBUILD_FROM,
    RELEASE_BACKUPS,
    RESTART_TOGETHER,
    ROLLOUT,
    TRUNCATE_LOG,
];
