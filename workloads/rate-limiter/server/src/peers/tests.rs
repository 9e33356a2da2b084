//! Tests of the RateLimiter's cluster mode over real connections, with an in-memory member list in place of the Raft group.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use quorate_rate_limiter_core::ring::{Command, RingChange};
use quorate_rate_limiter_core::{
    Action, Algorithm, CounterOp, DecisionMode, OnPartition, OpResult, Quota, Sharing, Source, Unit,
};
use quorate_server_base::dial::Dialler;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::handover::hand_over;
use super::listener::serve_connection;
use super::notifications::run_notifier;
use super::replication::replicate;
use super::*;

const LIMIT: u32 = 9;
const MEMBERS: [&str; 3] = ["a-0", "a-1", "a-2"];

/// Members that listen on the same port of different addresses, like pods.
struct World {
    peers: Vec<Arc<Peers>>,
    ring: Arc<Mutex<Ring>>,
    listeners: Vec<CancellationToken>,
    _hosts: tempfile::TempDir,
}

impl World {
    /// Starts the members and waits until all have joined.
    async fn new() -> Self {
        let hosts = tempfile::tempdir().unwrap();
        let file = hosts.path().join("hosts");
        let first = TcpListener::bind("127.78.0.1:0").await.unwrap();
        let port = first.local_addr().unwrap().port();
        let (mut listeners, mut lines) = (vec![first], String::new());
        for (at, name) in (1..).zip(MEMBERS) {
            let address: IpAddr = format!("127.78.0.{at}").parse().unwrap();
            lines += &format!("{address} {name}.peers\n");
            if at > 1 {
                listeners.push(TcpListener::bind((address, port)).await.unwrap());
            }
        }
        std::fs::write(&file, lines).unwrap();
        let members = MEMBERS.map(|name| (name.to_owned(), 1));
        let ring = Ring {
            version: 3,
            members: BTreeMap::from(members),
        };
        let (mut peers, mut shutdowns) = (Vec::new(), Vec::new());
        for (name, listener) in MEMBERS.into_iter().zip(listeners) {
            let peer_config = PeerConfig {
                dialler: Dialler {
                    from: listener.local_addr().unwrap().ip(),
                    resolver: Arc::new(quorate_server_base::resolve::Resolver::new(Some(
                        file.clone(),
                    ))),
                    tls: None,
                    timeout: Duration::from_secs(1),
                },
                cluster: "c".into(),
                domain: ".peers".into(),
                port,
            };
            let id = ProcessId {
                name: name.into(),
                incarnation: 1,
            };
            let alone = IntCounter::new("alone", "alone").unwrap();
            let store = Arc::new(CounterStore::new(1000));
            let member = Arc::new(Peers::new(id, peer_config, store, false, alone).0);
            let shutdown = CancellationToken::new();
            let (serving, stop) = (Arc::clone(&member), shutdown.clone());
            let acceptor = member.config.acceptor(listener, 9);
            tokio::spawn(
                acceptor.run(stop.clone().cancelled_owned(), move |incoming| {
                    let served = serve_connection(Arc::clone(&serving), incoming);
                    let served = stop.clone().run_until_cancelled_owned(served);
                    async move { served.await.unwrap_or(Ok(())) }
                }),
            );
            tokio::spawn(run_notifier(Arc::clone(&member), || true));
            tokio::spawn(hand_over(Arc::clone(&member), || {}));
            tokio::spawn(replicate(Arc::clone(&member)));
            peers.push(member);
            shutdowns.push(shutdown);
        }
        let ring = Arc::new(Mutex::new(ring));
        let world = Self {
            peers,
            ring: Arc::clone(&ring),
            listeners: shutdowns,
            _hosts: hosts,
        };
        let keeping = world.peers.clone();
        tokio::spawn(async move {
            loop {
                for member in &keeping {
                    let ring = lock(&ring).clone();
                    member.on_ring(ring, Some(member.now()));
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        });
        while !world.peers.iter().all(|member| member.has_joined()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        // A request falls back at once while its connection is not open.
        for member in &world.peers {
            let connections: Vec<_> = lock(&member.connections).values().cloned().collect();
            for connection in connections {
                connection.opened(connection.generation()).await;
            }
        }
        world
    }

    fn owner(&self, op: &CounterOp) -> usize {
        let owns = |member: &Arc<Peers>| member.owns(std::slice::from_ref(op), None);
        self.peers.iter().position(owns).unwrap()
    }

    /// Sends each operation to each member once, and adds the allowed hits to `taken`.
    async fn each_once(&self, ops: &[CounterOp], taken: &mut [u32]) {
        for (op, taken) in ops.iter().zip(taken) {
            let allowed = self.allowed(std::slice::from_ref(op), 1).await;
            *taken += allowed.iter().sum::<u32>();
        }
    }

    /// Sends `requests` requests to each member, and returns how many each allowed.
    async fn allowed(&self, ops: &[CounterOp], requests: usize) -> Vec<u32> {
        let mut allowed = vec![0; self.peers.len()];
        for _ in 0..requests {
            for (member, allowed) in self.peers.iter().zip(&mut allowed) {
                let decision = member.decide(ops, DecisionMode::Decide).await;
                *allowed += u32::from(decision.is_allowed);
            }
        }
        allowed
    }
}

fn op(number: u64, limit: u32) -> CounterOp {
    CounterOp {
        descriptor: 0,
        rule: None,
        key: number.into(),
        shard_key: number,
        quota: Quota::new(Algorithm::SlidingLog, limit, Unit::Hour),
        cost: 1,
        action: Action::Consume,
        is_shadow: false,
        sharing: Sharing::Owner,
        reserved: 0,
        on_partition: OnPartition::Local,
    }
}

#[tokio::test]
async fn leave_and_join_hand_counters_over() {
    let world = World::new().await;
    let ops: Vec<_> = (1..31).map(|number| strict(2 * number, LIMIT)).collect();
    let mut taken = vec![0; ops.len()];
    let id = world.peers[0].id();
    let leave = Command::Leave(id.clone());
    let join = Command::Join { id, replaces: None };
    world.each_once(&ops, &mut taken).await;
    for change in [leave, join] {
        assert!(lock(&world.ring).apply(change));
        world.each_once(&ops, &mut taken).await;
        // A member that misses a ring version treats its counters as lost, and then denies strict operations.
        let version = lock(&world.ring).version;
        for member in &world.peers[1..] {
            while lock(&member.membership).stable_version(member.now()) != Some(version) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }
    // Hits that an owner counted after the caller timed out are missing from `taken`.
    for _ in 0..50 {
        world.each_once(&ops, &mut taken).await;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(taken.iter().all(|taken| *taken <= LIMIT), "{taken:?}");
    let whole = taken.iter().filter(|taken| **taken == LIMIT).count();
    assert!(whole > ops.len() / 2, "{taken:?}");
}

#[tokio::test]
async fn long_window_counters_reach_the_successor() {
    const KEY: u64 = 2;
    let world = World::new().await;
    let mut op = strict(KEY, LIMIT);
    op.quota = Quota::new(Algorithm::SlidingLog, LIMIT, Unit::Day);
    let ops = [op];
    let next = {
        let ring = lock(&world.ring);
        let next = ring.backup(ring.owner(KEY).unwrap(), KEY);
        MEMBERS.iter().position(|name| Some(*name) == next).unwrap()
    };
    let allowed = world.allowed(&ops, 2).await;
    let left = LIMIT - allowed.iter().sum::<u32>();
    assert!(left < LIMIT, "{allowed:?}");
    let known = || world.peers[next].store.decide(&ops, DecisionMode::Explain);
    while known().results[0].remaining > left {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn a_restored_counter_is_kept_until_its_owner_confirms_it() {
    const KEY: u64 = 2;
    let world = World::new().await;
    let ring = lock(&world.ring).clone();
    let owner = ring.owner(KEY).unwrap();
    let at = |name| MEMBERS.iter().position(|it| *it == name).unwrap();
    let holder = &world.peers[3 - at(owner) - at(ring.backup(owner, KEY).unwrap())];
    // Its first handover could otherwise take the counter.
    while lock(&holder.membership)
        .stable_version(holder.now())
        .is_none()
    {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let mut op = strict(KEY, LIMIT);
    op.quota = Quota::new(Algorithm::SlidingLog, LIMIT, Unit::Day);
    holder.store.decide(&[op], DecisionMode::Decide);
    let has_counter = |member: &Peers| member.store.snapshots().any(|(_, it)| !it.is_empty());

    // The owner accepts the connection, and then reads nothing.
    let address = world.peers[at(owner)].config.dialler.from;
    let listener = TcpListener::bind((address, 0)).await.unwrap();
    let config = PeerConfig {
        port: listener.local_addr().unwrap().port(),
        ..holder.config.clone()
    };
    let paused = PeerConnection::open(config.clone(), owner.into());
    let acceptor = config.acceptor(listener, 9);
    tokio::spawn(acceptor.run(std::future::pending(), move |incoming| {
        let config = config.clone();
        async move {
            let _stream = config.handshake(incoming, LIMITS).await?;
            std::future::pending::<std::io::Result<()>>().await
        }
    }));
    paused.opened(paused.generation()).await;
    let working = lock(&holder.connections).insert(owner.into(), paused);
    let change = RingChange::after_restart(&holder.id(), &ring);
    holder.apply_change(&change).await;
    assert!(has_counter(holder), "the only copy was dropped");

    lock(&holder.connections).insert(owner.into(), working.unwrap());
    // A confirmation may time out on a busy machine.
    for _ in 0..10 {
        holder.apply_change(&change).await;
    }
    assert!(!has_counter(holder) && has_counter(&world.peers[at(owner)]));
}

/// An operation with `OnPartition::Deny`, which never exceeds its limit however slow the machine is.
fn strict(number: u64, limit: u32) -> CounterOp {
    CounterOp {
        on_partition: OnPartition::Deny,
        ..op(number, limit)
    }
}

async fn seen(member: &Peers, op: &CounterOp, purpose: DecisionMode) -> OpResult {
    let decision = member.decide(std::slice::from_ref(op), purpose).await;
    decision.results[0]
}

#[tokio::test]
async fn members_decide_locally_from_leases() {
    const MANY: u32 = 600;
    let world = World::new().await;
    let op = CounterOp {
        sharing: Sharing::Lease,
        ..strict(1, MANY)
    };
    let (mut allowed, mut alone) = (0, 0);
    for _ in 0..MANY {
        for member in &world.peers {
            let op_result = seen(member, &op, DecisionMode::Decide).await;
            allowed += u32::from(op_result.is_within_limit);
            alone += u32::from(matches!(op_result.source, Source::Lease(_)));
        }
    }
    assert!((MANY / 2..=MANY).contains(&allowed), "{allowed}");
    assert!(alone > MANY / 10, "{alone}");
}

#[tokio::test]
async fn gossip_spreads_usage() {
    let world = World::new().await;
    let op = CounterOp {
        sharing: Sharing::Gossip,
        ..op(1, LIMIT)
    };
    for member in &world.peers {
        while seen(member, &op, DecisionMode::Explain).await.source == Source::LocalFallback {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    for _ in 0..LIMIT {
        assert!(
            seen(&world.peers[0], &op, DecisionMode::Decide)
                .await
                .is_within_limit
        );
    }
    for member in &world.peers {
        while seen(member, &op, DecisionMode::Explain)
            .await
            .is_within_limit
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

#[tokio::test]
async fn any_member_answers_and_together_they_keep_one_limit() {
    let world = World::new().await;
    for number in 0..9 {
        let allowed = world.allowed(&[op(number, LIMIT)], 5).await;
        assert_eq!(allowed.iter().sum::<u32>(), LIMIT, "{allowed:?}");
    }
    // With several owners, a refusal by one consumes nothing at the others.
    let numbers = 10..19;
    let wide: Vec<_> = numbers.clone().map(|number| op(number, LIMIT)).collect();
    let mut narrow = wide.clone();
    narrow[0].quota.limit = 0;
    assert_eq!(world.allowed(&narrow, 3).await, [0, 0, 0]);
    assert_eq!(world.allowed(&wide, 5).await.iter().sum::<u32>(), LIMIT);
}

#[tokio::test]
async fn newer_ring_spreads_through_requests() {
    let world = World::new().await;
    let op = strict(1, LIMIT);
    let owner = world.owner(&op);
    let mut newer = lock(&world.ring).clone();
    newer.version += 1;
    // One member gets the new ring first. It passes it to the owner, and the owner to the third.
    let others = [1, 2].map(|next| &world.peers[(owner + next) % MEMBERS.len()]);
    let (owner, ops) = (&world.peers[owner], std::slice::from_ref(&op));
    others[0].on_ring(newer.clone(), None);
    for member in others {
        while [owner, member].iter().any(|it| it.ring() != newer) {
            seen(member, &op, DecisionMode::Explain).await;
        }
    }
    *lock(&world.ring) = newer.clone();
    while !owner.owns(ops, Some(newer.version)) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(!owner.owns(ops, Some(newer.version - 1)));
}

#[tokio::test]
async fn on_partition_applies_while_the_owner_is_unreachable() {
    let world = World::new().await;
    let (local, others) = (op(1, LIMIT), 2..);
    let away = world.owner(&local);
    world.listeners[away].cancel();
    let but_the_owner = |allowed: Vec<u32>| -> Vec<u32> {
        let others = allowed
            .into_iter()
            .enumerate()
            .filter(|(at, _)| *at != away);
        others.map(|(_, allowed)| allowed).collect()
    };
    assert_eq!(but_the_owner(world.allowed(&[local], 5).await), [3, 3]);
    let mut same = others
        .map(|number| op(number, LIMIT))
        .filter(|it| world.owner(it) == away);
    for (on_partition, expected) in [(OnPartition::Deny, 0), (OnPartition::Allow, 5)] {
        let op = CounterOp {
            on_partition,
            ..same.next().unwrap()
        };
        let allowed = but_the_owner(world.allowed(&[op], 5).await);
        assert_eq!(allowed, [expected; 2], "{on_partition:?}");
    }
}
