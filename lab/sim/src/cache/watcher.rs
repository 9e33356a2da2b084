//! A client that watches and caches the companions of one key. Whatever changes them, be it a
//! command, replication, a resync or a migration, must fail its `EXEC` and invalidate its copy.

use quorate_cache_core::cluster::member::EngineHandle;
use quorate_cache_core::{Push, Session};
use quorate_resp::Request;

use super::companions::{Companions, execute};
use crate::counters::Counters;

pub struct Watcher {
    session: Session,
    /// The checksum at its latest read.
    cached: Option<u64>,
}

impl Watcher {
    pub fn connect(data: &mut EngineHandle<'_>) -> Self {
        let mut session = Session::new(2);
        session.readonly = true;
        data.engine.connect(&mut session);
        for command in ["HELLO 3", "CLIENT TRACKING ON"] {
            execute(data, &mut session, &Request::of(command.split(' ')));
        }
        assert!(session.is_tracking);
        Self {
            session,
            cached: None,
        }
    }

    /// Ends the transaction, and reads and watches again. The node must serve the key.
    pub fn check(
        &mut self,
        companions: &Companions,
        data: &mut EngineHandle<'_>,
        counters: &mut Counters,
    ) {
        let checksum = companions.elements_checksum(data);
        let pushes = data.engine.take_outbox().pushes;
        let [a, b] = companions.names.each_ref().map(String::as_str);
        if std::mem::replace(&mut self.session.database, companions.database) != companions.database
        {
            // It has watched the keys of the other database.
            self.cached = None;
        }
        let mut run = |words: &[&str]| execute(data, &mut self.session, &Request::of(words)).1;
        run(&["MULTI"]);
        let is_aborted = run(&["EXEC"]) == b"_\r\n";
        run(&["WATCH", a, b]);
        run(&["EXISTS", a, b]);
        if self
            .cached
            .replace(checksum)
            .is_some_and(|it| it != checksum)
        {
            assert!(
                is_aborted,
                "WATCH: EXEC runs although {a} or {b} has changed"
            );
            assert!(
                pushes
                    .iter()
                    .any(|(_, push)| matches!(push, Push::Invalidate(_))),
                "tracking: {a} or {b} has changed without an invalidation"
            );
            counters.add("changes of watched keys");
        }
    }
}
