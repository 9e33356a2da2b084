//! The engine's interface for exporting an RDB file: see `keyspace::export`.

use super::Engine;
use crate::keyspace::{ExportChunk, ExportError};

impl Engine {
    /// Starts an export of the served slots. An error is a Redis error line.
    pub fn begin_export(&mut self) -> Result<(), &'static str> {
        if self.served.is_empty() {
            return Err("NOMASTERLINK This member serves no keys now: export from a primary");
        }
        let has_begun = self.keyspace.begin_export(&self.served);
        has_begun
            .then_some(())
            .ok_or("TRYAGAIN Another client is exporting this member")
    }

    /// The next part of the file, of about `max_bytes`.
    pub fn export_next(&mut self, max_bytes: usize) -> Result<ExportChunk, ExportError> {
        self.keyspace.export_next(max_bytes)
    }

    /// The memory of the export. The caller counts it against the budget.
    pub fn export_bytes(&self) -> usize {
        self.keyspace.export_bytes()
    }

    /// Ends or abandons the export.
    pub fn end_export(&mut self) {
        self.keyspace.end_export();
    }
}
