//! The registry of connected clients.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Context, Waker};

use quorate_cache_core::cluster::member::Barrier;
use quorate_cache_core::{Millis, Session};
use quorate_resp::Version;
use tokio::sync::Notify;

/// The part of a connection's state that other connections can see.
pub struct Client {
    pub id: u64,
    pub from: SocketAddr,
    pub since: Millis,
    /// The time of its latest request.
    pub seen: Cell<Millis>,
    /// The barrier of its latest write.
    pub wrote: Cell<Barrier>,
    /// The state of its WAIT.
    pub patience: Cell<Patience>,
    /// Borrowed by its own connection during a request.
    pub session: RefCell<Session>,
    ends: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

/// Whether a client is blocked in WAIT.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Patience {
    /// Not blocked.
    #[default]
    None,
    /// Blocked.
    Waits,
    /// Ended by `CLIENT UNBLOCK ... TIMEOUT`.
    Over,
    /// Ended by `CLIENT UNBLOCK ... ERROR`.
    Unblocked,
}

impl Client {
    fn new(id: u64, from: SocketAddr, now: Millis, ends: bool) -> Self {
        Self {
            id,
            from,
            since: now,
            seen: Cell::new(now),
            wrote: Cell::default(),
            patience: Cell::default(),
            session: RefCell::new(Session::new(id)),
            ends: Cell::new(ends),
            waker: RefCell::default(),
        }
    }

    /// An unlisted client without a connection, for jobs.
    pub fn beside(now: Millis) -> Self {
        Self::new(0, ([0, 0, 0, 0], 0).into(), now, false)
    }

    /// Closes the connection after its pending requests.
    pub fn end(&self) {
        self.ends.set(true);
        self.wake();
    }

    /// Ends its WAIT. Returns false if it is not blocked.
    pub fn unblock(&self, how: Patience) -> bool {
        let waits = self.patience.get() == Patience::Waits;
        if waits {
            self.patience.set(how);
            self.wake();
        }
        waits
    }

    fn wake(&self) {
        if let Some(waker) = self.waker.borrow_mut().take() {
            waker.wake();
        }
    }

    /// Whether the connection should close. If not, `cx` is woken by a close or an unblock.
    pub fn is_ending(&self, cx: &Context<'_>) -> bool {
        if self.ends.get() {
            return true;
        }
        let mut waker = self.waker.borrow_mut();
        if !waker
            .as_ref()
            .is_some_and(|waker| waker.will_wake(cx.waker()))
        {
            *waker = Some(cx.waker().clone());
        }
        false
    }

    /// The client's line in `CLIENT LIST`. `session` must be its own.
    pub fn line(&self, session: &Session, address: SocketAddr, now: Millis) -> String {
        let seconds = |since: Millis| now.saturating_sub(since) / 1000;
        let [library, version] = session.library.each_ref();
        format!(
            "id={} addr={} laddr={address} name={} age={} idle={} flags=N db={} user=default resp={} lib-name={} lib-ver={}",
            self.id,
            self.from,
            String::from_utf8_lossy(&session.name),
            seconds(self.since),
            seconds(self.seen.get()),
            session.database,
            if session.version == Version::Resp3 {
                3
            } else {
                2
            },
            String::from_utf8_lossy(library),
            String::from_utf8_lossy(version),
        )
    }
}

/// All connected clients.
#[derive(Default)]
pub struct Clients {
    by_id: BTreeMap<u64, Rc<Client>>,
    last: u64,
    /// Set during shutdown, and notified when the last client has disconnected.
    gone: Option<Rc<Notify>>,
}

impl Clients {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn add(&mut self, from: SocketAddr, now: Millis) -> Rc<Client> {
        self.last += 1;
        let client = Rc::new(Client::new(self.last, from, now, self.gone.is_some()));
        self.by_id.insert(self.last, Rc::clone(&client));
        client
    }

    pub fn remove(&mut self, id: u64) {
        self.by_id.remove(&id);
        if let Some(gone) = self.gone.as_ref().filter(|_| self.by_id.is_empty()) {
            gone.notify_one();
        }
    }

    /// Closes every connection after its pending requests. The result is notified when all are closed.
    pub fn end_all(&mut self) -> Rc<Notify> {
        let gone = self.gone.get_or_insert_default();
        if self.by_id.is_empty() {
            gone.notify_one();
        }
        self.by_id.values().for_each(|client| client.end());
        Rc::clone(gone)
    }

    /// Disconnects the clients that have been idle for longer than `timeout`. A client blocked in WAIT is not idle.
    pub fn end_idle(&self, timeout: Millis, now: Millis) {
        for client in self.iter() {
            if client.patience.get() != Patience::None {
                client.seen.set(now);
            } else if now.saturating_sub(client.seen.get()) > timeout {
                client.end();
            }
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Client> {
        self.by_id.values().map(|client| &**client)
    }

    /// The `CLIENT LIST` lines of the matching clients. `own` is the caller's session, which is already borrowed.
    pub fn lines(
        &self,
        is_meant: impl Fn(&Client) -> bool,
        own: &Session,
        address: SocketAddr,
        now: Millis,
    ) -> String {
        let meant = self.iter().filter(|client| is_meant(client));
        meant.fold(String::new(), |mut lines, client| {
            let line = match client.session.try_borrow() {
                Ok(session) => client.line(&session, address, now),
                Err(_) => client.line(own, address, now),
            };
            let _ = writeln!(lines, "{line}");
            lines
        })
    }
}
