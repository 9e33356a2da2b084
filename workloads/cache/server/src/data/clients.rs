//! The Cache server's registry of connected Redis clients.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Context, Waker};

use quorate_cache_core::cluster::member::Barrier;
use quorate_cache_core::{Millis, Session};
use quorate_resp::{Request, Version};
use tokio::time::Instant;

/// The part of a connection's state that other connections can see.
pub struct Client {
    pub id: u64,
    pub from: SocketAddr,
    /// The local address of the connection. The listener may be on a wildcard address.
    pub to: SocketAddr,
    pub since: Millis,
    /// The time of its latest request.
    pub last_active: Cell<Millis>,
    /// The epoch and replication offset of its latest write.
    pub last_write: Cell<Barrier>,
    /// What its current request waits for.
    pub wait_state: Cell<WaitState>,
    /// Borrowed by its own connection during a request.
    pub session: RefCell<Session>,
    pub mailbox: RefCell<Mailbox>,
    pub blocked: RefCell<Option<BlockedRequest>>,
    /// Whether its `REPLCONF` was refused. A replica ignores that, and goes on to `SYNC`.
    pub is_replica: Cell<bool>,
    is_closing: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

/// Output that other tasks have for a connection: pushes, and the reply to its suspended request.
#[derive(Default)]
pub struct Mailbox {
    pub bytes: Vec<u8>,
    pub accounted_bytes: usize,
    /// The condition for sending that reply, and whether its request wrote.
    pub barrier: Option<(Barrier, bool)>,
    /// The connection has ended, or must end at once.
    pub is_closed: bool,
}

/// A blocking pop that waits for an element.
pub struct BlockedRequest {
    pub request: Request,
    pub deadline: Option<Instant>,
}

/// Whether a client's request is suspended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WaitState {
    /// Not blocked.
    #[default]
    None,
    /// Blocked in WAIT or a blocking pop.
    Blocked,
    /// Waiting for the tier or an origin.
    Io,
    /// Ended by `CLIENT UNBLOCK ... TIMEOUT`.
    TimedOut,
    /// Ended by `CLIENT UNBLOCK ... ERROR`.
    Unblocked,
}

impl Client {
    fn new(id: u64, from: SocketAddr, to: SocketAddr, now: Millis, is_closing: bool) -> Self {
        let mut session = Session::new(id);
        session.address = Some(from);
        Self {
            id,
            from,
            to,
            since: now,
            last_active: Cell::new(now),
            last_write: Cell::default(),
            wait_state: Cell::default(),
            session: RefCell::new(session),
            mailbox: RefCell::default(),
            blocked: RefCell::default(),
            is_replica: Cell::default(),
            is_closing: Cell::new(is_closing),
            waker: RefCell::default(),
        }
    }

    /// An unlisted client without a connection, for jobs.
    pub fn internal(now: Millis) -> Self {
        let nowhere = ([0, 0, 0, 0], 0).into();
        Self::new(0, nowhere, nowhere, now, false)
    }

    /// Closes the connection after its pending requests.
    pub fn close(&self) {
        self.is_closing.set(true);
        self.wake();
    }

    /// Closes the connection without running its pending requests.
    pub fn abort(&self) {
        self.mailbox.borrow_mut().is_closed = true;
        self.wake();
    }

    /// Ends its blocking command. Returns false if it is not blocked.
    pub fn unblock(&self, outcome: WaitState) -> bool {
        let is_blocked = self.wait_state.get() == WaitState::Blocked;
        if is_blocked {
            self.wait_state.set(outcome);
            self.wake();
        }
        is_blocked
    }

    /// Whether the connection has ended, or is about to.
    pub fn is_closed(&self) -> bool {
        self.is_closing.get() || self.mailbox.borrow().is_closed
    }

    pub fn wake(&self) {
        if let Some(waker) = self.waker.borrow_mut().take() {
            waker.wake();
        }
    }

    /// Whether the connection should close. `cx` is woken by a close, an unblock or mail.
    pub fn is_closing(&self, cx: &Context<'_>) -> bool {
        let mut waker = self.waker.borrow_mut();
        if !waker
            .as_ref()
            .is_some_and(|waker| waker.will_wake(cx.waker()))
        {
            *waker = Some(cx.waker().clone());
        }
        self.is_closing.get()
    }

    /// The client's line in `CLIENT LIST`. `session` must be its own.
    pub fn info_line(&self, session: &Session, now: Millis) -> String {
        let seconds = |since: Millis| now.saturating_sub(since) / 1000;
        let flags = [
            (session.is_monitor, 'O'),
            (session.is_subscribed(), 'P'),
            (session.is_in_transaction(), 'x'),
            (self.wait_state.get() != WaitState::None, 'b'),
            (session.is_tracking, 't'),
            (session.readonly, 'r'),
        ];
        let mut flags: String = flags
            .iter()
            .filter_map(|(is_set, letter)| is_set.then_some(letter))
            .collect();
        if flags.is_empty() {
            flags.push('N');
        }
        let ([sub, psub, ssub], command, user) = (
            session.count_subscriptions(),
            session.last_command,
            session.user(),
        );
        let [library, version] = session.library.each_ref();
        format!(
            "id={} addr={} laddr={} name={} age={} idle={} flags={flags} db={} sub={sub} psub={psub} ssub={ssub} \
             cmd={command} user={user} resp={} lib-name={} lib-ver={}",
            self.id,
            self.from,
            self.to,
            String::from_utf8_lossy(&session.name),
            seconds(self.since),
            seconds(self.last_active.get()),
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
    last_id: u64,
    /// Set during shutdown.
    is_draining: bool,
}

impl Clients {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn add(&mut self, from: SocketAddr, to: SocketAddr, now: Millis) -> Rc<Client> {
        self.last_id += 1;
        let client = Rc::new(Client::new(self.last_id, from, to, now, self.is_draining));
        self.by_id.insert(self.last_id, Rc::clone(&client));
        client
    }

    pub fn get(&self, id: u64) -> Option<Rc<Client>> {
        self.by_id.get(&id).cloned()
    }

    /// The number of connections so far.
    pub fn total(&self) -> u64 {
        self.last_id
    }

    pub fn remove(&mut self, id: u64) {
        self.by_id.remove(&id);
    }

    /// Closes every connection after its pending requests.
    pub fn close_all(&mut self) {
        self.is_draining = true;
        self.by_id.values().for_each(|client| client.close());
    }

    /// Disconnects the clients that have been idle for longer than `timeout`. A blocked or listening client is not idle.
    pub fn close_idle(&self, timeout: Millis, now: Millis) {
        for client in self.iter() {
            let session = client.session.borrow();
            if client.wait_state.get() != WaitState::None
                || session.is_subscribed()
                || session.is_monitor
            {
                client.last_active.set(now);
            } else if now.saturating_sub(client.last_active.get()) > timeout {
                client.close();
            }
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Client> {
        self.by_id.values().map(|client| &**client)
    }

    /// The `CLIENT LIST` lines of the matching clients. `own` is the caller's session, which is already borrowed.
    pub fn info_lines(
        &self,
        is_match: impl Fn(&Client) -> bool,
        own: &Session,
        now: Millis,
    ) -> String {
        let matching = self.iter().filter(|client| is_match(client));
        matching.fold(String::new(), |mut lines, client| {
            let line = match client.session.try_borrow() {
                Ok(session) => client.info_line(&session, now),
                Err(_) => client.info_line(own, now),
            };
            let _ = writeln!(lines, "{line}");
            lines
        })
    }
}
