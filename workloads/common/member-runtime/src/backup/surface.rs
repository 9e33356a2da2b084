//! The routes and metrics of backups, for the compatibility check.

use quorate_server_base::surface::Surface;

use super::metrics;

pub(super) const BACKUP_ROUTE: &str = "/admin/backup";
pub(super) const RESTORE_ROUTE: &str = "/admin/restore";

/// Adds what every member with backups serves.
pub fn describe(surface: &mut Surface) -> prometheus::Result<()> {
    surface.route("POST", BACKUP_ROUTE);
    metrics::register(&surface.registry).map(drop)
}

/// Like [`describe`], for the backups of a Raft group.
pub fn describe_group(surface: &mut Surface) -> prometheus::Result<()> {
    surface.route("POST", RESTORE_ROUTE);
    describe(surface)
}
