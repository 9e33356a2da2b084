//! A TCP proxy between nodes, which injects network faults without root.
//!
//! A partition holds back the data of open connections until it heals, as retransmission does, and
//! leaves new connections unanswered. A message is whatever one read returns.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use quorate_lab_plan::{Fault, FaultAction, Link};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::injector::{ActiveFault, counted, on_heal};
use crate::rules::{RuleGuard, Rules};

const MAX_MESSAGE_BYTES: usize = 16 << 10;
/// The sender is blocked when this many messages are in flight in one direction.
const MAX_QUEUED_MESSAGES: usize = 1024;
pub(crate) const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The addresses of a sending and a receiving node.
pub(crate) type Route = (IpAddr, IpAddr);

/// The nodes' addresses, by name.
pub(crate) type Addresses = BTreeMap<String, IpAddr>;

/// The routes of the links whose nodes still exist.
pub(crate) fn routes(links: &BTreeSet<Link>, addresses: &Addresses) -> BTreeSet<Route> {
    let route = |(from, to): &Link| Some((*addresses.get(from)?, *addresses.get(to)?));
    links.iter().filter_map(route).collect()
}

struct Rule {
    action: FaultAction,
    senders: BTreeSet<IpAddr>,
    blocked: BTreeSet<Route>,
    hits: AtomicU64,
}

/// Relays connections, subject to the active network faults.
#[derive(Clone, Default)]
pub(crate) struct Proxy(Rules<Rule>);

impl Proxy {
    /// Whether this is a network fault.
    pub fn handles(action: &FaultAction) -> bool {
        matches!(
            action,
            FaultAction::Partition(_) | FaultAction::Delay(_) | FaultAction::CorruptMessages { .. }
        )
    }

    /// Starts a network fault.
    pub fn inject(&self, fault: &Fault, addresses: &Addresses) -> Box<dyn ActiveFault> {
        let (verb, blocked) = match &fault.action {
            FaultAction::Partition(links) => ("blocked", routes(links, addresses)),
            FaultAction::Delay(_) => ("delayed", BTreeSet::new()),
            FaultAction::CorruptMessages { .. } => ("corrupted", BTreeSet::new()),
            other => unreachable!("{} is no network fault", other.name()),
        };
        let senders = fault.nodes.iter().filter_map(|node| addresses.get(node));
        let rule = Rule {
            action: fault.action.clone(),
            senders: senders.copied().collect(),
            blocked,
            hits: AtomicU64::new(0),
        };
        let rule = RuleGuard::add(&self.0, rule);
        on_heal(move || Ok(counted(verb, rule.hits.load(Relaxed), "peer message")))
    }

    /// Connects `caller` to `server`, sends it `greeting`, and relays until both have closed.
    pub async fn relay(
        &self,
        mut caller: TcpStream,
        route: Route,
        server: SocketAddr,
        greeting: &[u8],
    ) -> io::Result<()> {
        let back = (route.1, route.0);
        // The TCP handshake needs both directions.
        if let Some(blocked) = [route, back].into_iter().find(|route| self.blocks(*route)) {
            let mut discarded = tokio::io::sink();
            tokio::select! {
                () = self.until_open(blocked) => {}
                _ = tokio::io::copy(&mut caller, &mut discarded) => {}
            }
            return Ok(());
        }
        // Some servers identify a peer by its source address.
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::new(route.0, 0))?;
        let mut server = socket.connect(server).await?;
        server.set_nodelay(true)?;
        caller.set_nodelay(true)?;
        caller.write_all(greeting).await?;
        let ((from_caller, to_caller), (from_server, to_server)) = (caller.split(), server.split());
        let (sent, received) = tokio::join!(
            self.forward(route, from_caller, to_server),
            self.forward(back, from_server, to_caller),
        );
        sent.and(received)
    }

    /// Relays one direction, in order.
    async fn forward(
        &self,
        route: Route,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
    ) -> io::Result<()> {
        let (queue, mut queued) = mpsc::channel(MAX_QUEUED_MESSAGES);
        let read = async move {
            let mut buffer = vec![0; MAX_MESSAGE_BYTES];
            while let Ok(length @ 1..) = from.read(&mut buffer).await {
                let mut message = buffer[..length].to_vec();
                let due = Instant::now() + self.apply(route, &mut message);
                queue.send((due, message)).await.map_err(io::Error::other)?;
            }
            Ok(())
        };
        let write = async {
            while let Some((due, message)) = queued.recv().await {
                // The timer would round a zero delay up to a millisecond.
                if due > Instant::now() {
                    sleep_until(due).await;
                }
                self.until_open(route).await;
                to.write_all(&message).await?;
            }
            // A node must not learn through a partition that its peer has died.
            self.until_open(route).await;
            to.shutdown().await
        };
        tokio::try_join!(read, write).map(drop)
    }

    /// Counts a message against the faults that affect it, corrupts it, and returns its delay.
    fn apply(&self, route: Route, message: &mut [u8]) -> Duration {
        let mut total = Duration::ZERO;
        // Clients are relayed as a node's connections to itself, which no fault affects.
        for rule in self.0.borrow().iter().filter(|_| route.0 != route.1) {
            let is_sender = rule.senders.contains(&route.0);
            match rule.action {
                FaultAction::Partition(_) if rule.blocked.contains(&route) => {}
                FaultAction::Delay(delay) if is_sender => total += delay,
                FaultAction::CorruptMessages { percent }
                    if is_sender && fastrand::u8(..100) < percent =>
                {
                    message[fastrand::usize(..message.len())] ^= 1 << fastrand::u8(..8);
                }
                _ => continue,
            }
            rule.hits.fetch_add(1, Relaxed);
        }
        total
    }

    /// Whether a partition blocks a connection attempt, which then counts as a message.
    fn blocks(&self, route: Route) -> bool {
        let rules = self.0.borrow();
        let rule = rules.iter().find(|rule| rule.blocked.contains(&route));
        rule.map(|rule| rule.hits.fetch_add(1, Relaxed)).is_some()
    }

    async fn until_open(&self, route: Route) {
        let mut rules = self.0.subscribe();
        // It cannot fail, because `self` holds the sender.
        let _ = rules
            .wait_for(|rules| !rules.iter().any(|rule| rule.blocked.contains(&route)))
            .await;
    }
}

/// Opens a listener. Needs a tokio runtime.
pub(crate) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(1024)
}

/// Serves each connection in its own task, forever. An error only closes its connection.
pub(crate) async fn accept_all<F>(listener: TcpListener, serve: impl Fn(TcpStream) -> F)
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    loop {
        match listener.accept().await {
            Ok((caller, _)) => drop(tokio::spawn(serve(caller))),
            Err(_) => sleep(ACCEPT_BACKOFF).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::io::{DuplexStream, duplex};
    use tokio::time::timeout;

    use super::*;

    const A: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
    const B: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 3));
    const MOMENT: Duration = Duration::from_millis(30);

    fn inject(proxy: &Proxy, action: FaultAction) -> Box<dyn ActiveFault> {
        let addresses = [("a".to_owned(), A), ("b".to_owned(), B)];
        proxy.inject(&Fault::new(action, ["a"]), &addresses.into())
    }

    /// Sends a zero byte, and returns the receiver's end.
    fn send(proxy: &Proxy, route: Route) -> DuplexStream {
        let (proxy, (to, receiver)) = (proxy.clone(), duplex(8));
        tokio::spawn(async move { proxy.forward(route, &[0_u8][..], to).await });
        receiver
    }

    #[tokio::test]
    async fn a_link_is_blocked_in_one_direction_until_its_last_partition_heals() {
        let proxy = Proxy::default();
        let partition = || FaultAction::Partition([("a".into(), "b".into())].into());
        let faults = [inject(&proxy, partition()), inject(&proxy, partition())];
        let mut receiver = send(&proxy, (A, B));
        assert_eq!(send(&proxy, (B, A)).read_u8().await.unwrap(), 0);
        for fault in faults {
            assert!(timeout(MOMENT, receiver.read_u8()).await.is_err());
            assert_eq!(
                fault.heal().await.unwrap().unwrap(),
                "blocked 1 peer message"
            );
        }
        assert_eq!(receiver.read_u8().await.unwrap(), 0);
        assert_eq!(inject(&proxy, partition()).heal().await.unwrap(), None);
    }

    #[tokio::test]
    async fn delay_and_corruption_combine_and_spare_other_senders_and_clients() {
        let proxy = Proxy::default();
        let delay = inject(&proxy, FaultAction::Delay(MOMENT));
        let _corruption = inject(&proxy, FaultAction::CorruptMessages { percent: 100 });
        let started = Instant::now();
        assert_eq!(
            send(&proxy, (A, B)).read_u8().await.unwrap().count_ones(),
            1
        );
        assert!(started.elapsed() >= MOMENT);
        for route in [(B, A), (A, A)] {
            assert_eq!(send(&proxy, route).read_u8().await.unwrap(), 0);
        }
        assert_eq!(
            delay.heal().await.unwrap().unwrap(),
            "delayed 1 peer message"
        );
    }
}
