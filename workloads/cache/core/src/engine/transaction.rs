//! Transactions: MULTI, EXEC, DISCARD and WATCH.

use quorate_resp::{Args, Reply, Request};

use super::versions::Version;
use super::{Engine, Keyspace};
use crate::Session;
use crate::command::{self, Command, CommandError, Flags, Stop};
use crate::session::{SizedVec, Transaction};

/// A watched key with its version at the time of WATCH.
#[derive(Clone, Debug)]
pub(crate) struct Watch {
    database: u8,
    key: Vec<u8>,
    version: Version,
}

impl Keyspace {
    fn watch(&mut self, database: u8, name: &[u8]) -> Watch {
        let key = self.key(database, name);
        // Delete an already expired key now, so that its deletion does not count as a change.
        self.lookup(&key);
        Watch {
            database,
            key: name.to_vec(),
            version: self.versions.watch(key.identity()),
        }
    }

    /// Whether a watched key is unchanged. Expiry counts as a change.
    fn is_same(&mut self, watch: &Watch) -> bool {
        let key = self.key(watch.database, &watch.key);
        self.lookup(&key);
        self.versions.is_same(watch.version)
    }
}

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
            if command.is_handled_by_server() || command.flags.has(Flags::NO_MULTI) {
                transaction.is_aborted = true;
                return Err(CommandError::NotInTransaction.into());
            }
            let bytes = args.iter().map(<[u8]>::len).sum();
            let mut fits = self.keyspace.reserve_transient(bytes);
            if command.is_write() {
                let queued = transaction.requests.bytes();
                fits = fits.and(self.keyspace.check_frame_size(|| queued));
            }
            transaction.is_aborted |= fits.is_err();
            fits?;
            let request = Request::from(args);
            transaction.requests.push(request.size(), request);
        }
        Reply::new(out, version).simple("QUEUED");
        Ok(())
    }
}

pub(crate) fn multi(
    _: &mut Engine,
    session: &mut Session,
    _: Args<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Stop> {
    if session.transaction.is_some() {
        return Err(CommandError::Nested.into());
    }
    session.transaction = Some(Transaction::default());
    Reply::new(out, session.version).ok();
    Ok(())
}

pub(crate) fn discard(
    _: &mut Engine,
    session: &mut Session,
    _: Args<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Stop> {
    if session.transaction.is_none() {
        return Err(CommandError::WithoutMulti("DISCARD").into());
    }
    session.discard();
    Reply::new(out, session.version).ok();
    Ok(())
}

pub(crate) fn watch(
    engine: &mut Engine,
    session: &mut Session,
    args: Args<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Stop> {
    if session.transaction.is_some() {
        return Err(CommandError::WatchInMulti.into());
    }
    let names = args.from(1);
    let sizes = names
        .iter()
        .map(|name| SizedVec::<Watch>::item_bytes(name.len()));
    engine.keyspace.reserve_transient(sizes.sum())?;
    for name in names.iter() {
        let watch = engine.keyspace.watch(session.database, name);
        session.watched.push(name.len(), watch);
    }
    Reply::new(out, session.version).ok();
    Ok(())
}

pub(crate) fn unwatch(
    _: &mut Engine,
    session: &mut Session,
    _: Args<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Stop> {
    session.watched = SizedVec::default();
    Reply::new(out, session.version).ok();
    Ok(())
}

pub(crate) fn exec(
    engine: &mut Engine,
    session: &mut Session,
    _: Args<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Stop> {
    let transaction = session
        .transaction
        .take()
        .ok_or(CommandError::WithoutMulti("EXEC"))?;
    let watched = std::mem::take(&mut session.watched);
    if transaction.is_aborted {
        return Err(CommandError::ExecAbort.into());
    }
    if !watched.iter().all(|watch| engine.keyspace.is_same(watch)) {
        Reply::new(out, session.version).null_array();
        return Ok(());
    }
    Reply::new(out, session.version).array(transaction.requests.iter().len());
    for request in transaction.requests.iter() {
        let args = request.args();
        // It was found when it was queued.
        let Some(command) = args.get(0).and_then(command::find) else {
            continue;
        };
        let start = out.len();
        match engine.run(command, session, args, out) {
            Err(Stop::Error(error)) => {
                out.truncate(start);
                engine.keyspace.statistics.errors += 1;
                Reply::new(out, session.version).error(error);
            }
            // WAIT does not block inside a transaction.
            Err(Stop::Wait(_)) => {
                Reply::new(out, session.version).integer(session.replicas as i64);
            }
            // Some CLIENT subcommands need the server. The array has promised an element for each request.
            Err(Stop::Server(_)) => {
                Reply::new(out, session.version).error(CommandError::NotInTransaction);
            }
            _ => {}
        }
        if engine
            .keyspace
            .reserve_transient(out.len() - engine.pending_reply.start)
            .is_err()
        {
            engine.pending_reply.abandon();
        }
    }
    Ok(())
}
