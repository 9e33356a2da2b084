//! The store while one command is applied to it.

use crate::change::Change;
use crate::header::Header;
use crate::table::Table;

/// What the Raft group knows about a command's log entry. It is the same on every member.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EntryContext {
    pub index: u64,
    pub term: u64,
    /// The group's clock.
    pub clock_ms: u64,
    /// The group's feature level.
    pub level: u32,
}

/// The rows, with the header that is written back after the command.
pub(crate) struct Store<'a> {
    pub table: &'a mut dyn Table,
    pub entry: EntryContext,
    pub header: Header,
    /// The changes so far, in order. A tick makes one revision for each expired lease.
    pub changes: Vec<Change>,
}
