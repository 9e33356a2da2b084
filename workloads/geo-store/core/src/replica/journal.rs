//! The undo journal of a Redis transaction or script, which may write several keys.

use quorate_store::Read;

use super::Replica;

/// A position in the journal. It is `None` for the outermost scope.
pub struct Scope(Option<usize>);

impl<S: Read> Replica<S> {
    /// Opens a scope whose writes can be undone. Scopes nest, and end before the next batch.
    pub(crate) fn begin(&mut self) -> Scope {
        let scope = Scope(self.journal.as_ref().map(Vec::len));
        self.journal.get_or_insert_default();
        self.table.buffer.begin_scope();
        scope
    }

    /// Closes the innermost scope. If it `undoes` the writes, the caller must drop their deltas.
    pub(crate) fn end(&mut self, Scope(outer): Scope, undoes: bool) {
        let mut journal = self.journal.take().expect("a scope is open");
        self.table.buffer.end_scope(undoes);
        if undoes {
            for undo in journal.drain(outer.unwrap_or(0)..).rev() {
                self.table.roll_back(undo.savepoint);
                self.versions[usize::from(undo.partition)].truncate(undo.first);
            }
        }
        if outer.is_some() {
            self.journal = Some(journal);
        } else {
            journal.iter().for_each(|undo| self.note_changed(undo.hash));
        }
    }
}
