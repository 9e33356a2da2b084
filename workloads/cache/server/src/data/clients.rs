//! Who is connected.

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

/// One connection, as others see it.
pub struct Client {
    pub id: u64,
    pub from: SocketAddr,
    /// The local address of the connection. The listener may be on a wildcard address.
    pub to: SocketAddr,
    pub since: Millis,
    /// When it was answered last.
    pub seen: Cell<Millis>,
    /// What it wrote last.
    pub wrote: Cell<Barrier>,
    /// What became of its latest WAIT.
    pub patience: Cell<Patience>,
    /// Its own connection has it in hand while it is answered.
    pub session: RefCell<Session>,
    ends: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

/// How a client takes it that there are too few replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Patience {
    /// It waits for none.
    #[default]
    None,
    /// It waits.
    Waits,
    /// Its time was ended by another.
    Over,
    /// The same, and it is told so.
    Unblocked,
}

impl Client {
    fn new(id: u64, from: SocketAddr, to: SocketAddr, now: Millis, ends: bool) -> Self {
        Self {
            id,
            from,
            to,
            since: now,
            seen: Cell::new(now),
            wrote: Cell::default(),
            patience: Cell::default(),
            session: RefCell::new(Session::new(id)),
            ends: Cell::new(ends),
            waker: RefCell::default(),
        }
    }

    /// One without a connection, whom nobody is shown.
    pub fn beside(now: Millis) -> Self {
        let nowhere = ([0, 0, 0, 0], 0).into();
        Self::new(0, nowhere, nowhere, now, false)
    }

    /// Ends its connection when what it has sent is answered.
    pub fn end(&self) {
        self.ends.set(true);
        self.wake();
    }

    /// Ends its WAIT; false if it has none.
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

    /// Whether it is to end; if not, `cx` is woken when it is, or when its WAIT is.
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

    /// As `CLIENT LIST` shows it; `session` is its own.
    pub fn line(&self, session: &Session, now: Millis) -> String {
        let seconds = |since: Millis| now.saturating_sub(since) / 1000;
        let [library, version] = session.library.each_ref();
        format!(
            "id={} addr={} laddr={} name={} age={} idle={} flags=N db={} user=default resp={} lib-name={} lib-ver={}",
            self.id,
            self.from,
            self.to,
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

/// Everybody who is connected.
#[derive(Default)]
pub struct Clients {
    by_id: BTreeMap<u64, Rc<Client>>,
    last: u64,
    /// All are to end: told when the last one is gone.
    gone: Option<Rc<Notify>>,
}

impl Clients {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn add(&mut self, from: SocketAddr, to: SocketAddr, now: Millis) -> Rc<Client> {
        self.last += 1;
        let client = Rc::new(Client::new(self.last, from, to, now, self.gone.is_some()));
        self.by_id.insert(self.last, Rc::clone(&client));
        client
    }

    pub fn remove(&mut self, id: u64) {
        self.by_id.remove(&id);
        if let Some(gone) = self.gone.as_ref().filter(|_| self.by_id.is_empty()) {
            gone.notify_one();
        }
    }

    /// Ends every connection when what it has sent is answered. Answers who is told when all are gone.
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

    /// Those that are meant as `CLIENT LIST` shows them; `own` is the session of who asks.
    pub fn lines(&self, is_meant: impl Fn(&Client) -> bool, own: &Session, now: Millis) -> String {
        let meant = self.iter().filter(|client| is_meant(client));
        meant.fold(String::new(), |mut lines, client| {
            let line = match client.session.try_borrow() {
                Ok(session) => client.line(&session, now),
                Err(_) => client.line(own, now),
            };
            let _ = writeln!(lines, "{line}");
            lines
        })
    }
}
