//! Redis transactions: queues the requests after `MULTI`, and runs them at `EXEC`.

use quorate_resp::{Args, Reply, Request};

use super::Engine;
use crate::Session;
use crate::command::{self, Command, CommandError, Flags, Stop};

impl Engine {
    /// Queues a request for EXEC.
    pub(super) fn queue(
        &mut self,
        command: &Command,
        session: &mut Session,
        args: Args<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Stop> {
        let version = session.version;
        if let Some(transaction) = &mut session.transaction {
            let is_info = command.name == "info";
            if command.is_handled_by_server() && !is_info || command.flags.has(Flags::NO_MULTI) {
                transaction.is_aborted = true;
                return Err(CommandError::NotInTransaction.into());
            }
            let bytes = args.iter().map(<[u8]>::len).sum();
            let mut fits = self.keyspace.reserve_transient(bytes);
            if command.flags.has(Flags::DENY_OOM) {
                transaction.grows = true;
                fits = fits.and(self.keyspace.check_room(|| bytes));
            }
            if command.writes(args) {
                transaction.writes = true;
                let queued = transaction.requests.bytes();
                fits = fits.and(self.keyspace.check_frame_size(|| queued));
            }
            transaction.is_aborted |= fits.is_err();
            fits?;
            transaction.has_info |= is_info;
            let request = Request::from(args);
            transaction.requests.push(request.size(), request);
        }
        Reply::new(out, version).simple("QUEUED");
        Ok(())
    }

    /// EXEC: runs the queued requests, unless one was refused or a watched key has changed.
    pub(super) fn exec(&mut self, session: &mut Session, out: &mut Vec<u8>) -> Result<(), Stop> {
        let transaction = session
            .transaction
            .take()
            .ok_or(CommandError::WithoutMulti("EXEC"))?;
        let watched = std::mem::take(&mut session.watched);
        if transaction.is_aborted {
            return Err(CommandError::ExecAbort.into());
        }
        if !watched.iter().all(|watch| self.keyspace.is_same(watch)) {
            Reply::new(out, session.version).null_array();
            return Ok(());
        }
        if transaction.grows {
            self.keyspace
                .check_room(|| transaction.requests.bytes())
                .map_err(CommandError::ExecRefused)?;
            self.keyspace.has_written = true;
        }
        self.is_nested = true;
        Reply::new(out, session.version).array(transaction.requests.iter().len());
        for request in transaction.requests.iter() {
            let args = request.args();
            // It was found when it was queued.
            let Some(command) = args.get(0).and_then(command::find) else {
                continue;
            };
            let start = out.len();
            // The permissions may have changed since the request was queued.
            let allowed = self.check_access(command, session, args);
            if let Err(stop) = allowed.and_then(|()| self.run(command, session, args, out)) {
                self.reply_nested(stop, session, args, out, start);
            }
            self.count_error(&out[start..]);
            if self
                .keyspace
                .reserve_transient(out.len() - self.pending_reply.start)
                .is_err()
            {
                self.pending_reply.abandon();
            }
        }
        self.is_nested = false;
        Ok(())
    }
}
