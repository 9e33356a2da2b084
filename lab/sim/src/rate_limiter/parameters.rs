//! The random configuration of one RateLimiter simulation run: cluster size, rules and enabled faults. Each seed enables only a
//! subset of the faults, a technique known as swarm testing.

use fastrand::Rng;
use quorate_rate_limiter_core::{
    Algorithm, Effect, OnPartition, OriginalLimit, Quota, Rule, Rules, Sharing, Unit, Window,
};

use crate::harness::{DataShape, FaultMix, FaultRates, draw_run_length, draw_size};
use crate::queue::{Time, ms};

/// How much faster or slower than true time a clock may run, in millionths.
pub const MAX_DRIFT: u64 = 24_000;
/// More entries than any table has.
pub const HANDOVER_BATCH_WITHOUT_PAUSE: usize = 1 << 20;
/// The rule domains. Each request uses one.
const DOMAINS: [&str; 4] = ["days", "tenants", "gossip", "pairs"];
const ALGORITHMS: [Algorithm; 5] = [
    Algorithm::TokenBucket,
    Algorithm::LeakyBucket,
    Algorithm::FixedWindow,
    Algorithm::SlidingWindow,
    Algorithm::SlidingLog,
];

/// The randomly drawn faults, sizes and rules of one simulation run.
#[derive(Clone, Debug)]
pub struct Parameters {
    /// How many members there are.
    pub members: usize,
    /// How many of them run the Raft group.
    pub voters: usize,
    /// The number of slots that the counters are in. A ring change visits each.
    pub slots: u16,
    /// The domains that requests use.
    pub domains: Vec<&'static str>,
    /// Unless it is 0, all links and disks are this slow, and nothing fails.
    pub latency: Time,
    /// Whether the disk fills up during some checkpoints.
    pub full_disks: bool,
    /// Whether some chunks time out in the queue of their connection, which then works again.
    pub full_queues: bool,
    /// Whether a member replicates just before it learns of a new ring. Its former backup may then
    /// get a counter that it has already handed over.
    pub replicates_late: bool,
    /// The capacity of each member's counter table.
    pub max_counters: usize,
    /// The entries that one sweep of the table visits.
    pub sweep_batch: usize,
    /// The entries that one step of a handover visits.
    pub handover_batch: usize,
    /// The bytes of handovers and full syncs that a link carries per second, if that is limited.
    pub transfer_rate: Option<u64>,
    /// The number of distinct values of each descriptor key.
    pub tenants: u32,
    pub users: u32,
    /// With key churn: how long each tenant's burst lasts. See [`Self::tenant`].
    pub burst: Option<Time>,
    /// The rules' sharing mode and fallback.
    pub sharing: Sharing,
    pub on_partition: OnPartition,
    /// The short window in seconds, and the limits per tenant, per user and per day.
    pub seconds: u32,
    pub limits: [u32; 3],
    /// The daily rule's algorithm. Within a run, each allows exactly the limit.
    pub daily_algorithm: Algorithm,
    /// The algorithm of the short limits per tenant and per pair, which are never edited.
    pub short_algorithm: Algorithm,
    /// Whether clients refund hits of the daily rule.
    pub refunds: bool,
    /// Whether the daily rule has `overdraft`.
    pub overdraft: bool,
    /// Whether tenants get limits of their own, and some requests carry a limit.
    pub overrides: bool,
    /// How long faults last.
    pub faults_for: Time,
    /// The mean time between two faults.
    pub fault_interval: Time,
    /// The mean time between two requests.
    pub think_time: Time,
    /// The fault rates for gossip and quota lease messages.
    pub network: FaultRates,
    /// The same for Raft messages.
    pub raft_network: FaultRates,
    pub partitions: bool,
    pub one_way: bool,
    pub crashes: bool,
    pub restarts: bool,
    pub pauses: bool,
    pub long_pauses: bool,
    pub lost_volumes: bool,
    /// Whether healthy members are evicted.
    pub false_evictions: bool,
    /// Whether slow disks and leadership transfers delay the Raft group.
    pub slow_group: bool,
    pub skew: bool,
}

impl Parameters {
    /// Draws a configuration.
    pub fn draw(shape: DataShape, rng: &mut Rng) -> Self {
        // A small table has fewer counters than there are keys.
        let is_small = rng.u8(..4) == 0;
        let has_churn = rng.u8(..4) < if is_small { 3 } else { 1 };
        let is_slow = rng.u8(..16) == 0;
        let mix = if is_slow {
            FaultMix::NONE
        } else {
            FaultMix::draw(rng)
        };
        // Daily counters would soon fill a small table.
        let mut domains = DOMAINS[usize::from(is_small)..].to_vec();
        rng.shuffle(&mut domains);
        domains.truncate(draw_size(rng, DOMAINS.len()));
        let (members, voters) = match rng.u8(..16) {
            0 => (5, 5),
            1 | 2 => (5, 3),
            3..8 => (rng.usize(2..=4), 1),
            _ => (3, 3),
        };
        let sharing = match rng.bool() {
            true => Sharing::Owner,
            false => Sharing::Lease,
        };
        // This domain has the short counters that are leased.
        if sharing == Sharing::Lease {
            domains.push("tenants");
        }
        // An owner lends only a small part of what is left.
        let scale = if sharing == Sharing::Lease {
            rng.u32(1..6)
        } else {
            1
        };
        let user = scale * rng.u32(1..20);
        let has_slow_transfers = !is_slow && rng.u8(..5) == 0;
        let replicates_late = domains.contains(&"days") && rng.bool();
        let data_scale = if shape.is_large { 16 } else { 1 };
        Self {
            members,
            voters,
            slots: 4 * draw_size(rng, 32) as u16,
            domains,
            latency: if is_slow { ms(rng.u64(5..30)) } else { 0 },
            full_disks: mix.enables(rng),
            full_queues: mix.enables(&mut Rng::with_seed(!rng.get_seed())) && !is_small,
            replicates_late,
            max_counters: if is_small { rng.usize(1..12) } else { 10_000 },
            sweep_batch: draw_size(&mut Rng::with_seed(!rng.get_seed()), 4096),
            handover_batch: if has_slow_transfers {
                data_scale * draw_size(rng, 8)
            } else {
                HANDOVER_BATCH_WITHOUT_PAUSE
            },
            transfer_rate: has_slow_transfers
                .then(|| (500 * data_scale * draw_size(rng, 16)) as u64),
            tenants: if shape.is_large && !is_small {
                300
            } else if is_small || has_churn {
                8
            } else {
                2
            },
            users: rng.u32(1..4),
            burst: has_churn.then(|| ms(rng.u64(250..700))),
            sharing,
            on_partition: [OnPartition::Local, OnPartition::Deny, OnPartition::Allow]
                [rng.usize(..3)],
            seconds: rng.u32(1..4),
            limits: [user * rng.u32(1..4), user, rng.u32(1..300)],
            faults_for: draw_run_length(rng, ms(3000)),
            fault_interval: ms(rng.u64(100..1500)),
            think_time: ms(rng.u64(3..24)),
            network: FaultRates::draw(rng, 100, 60, 250),
            raft_network: if is_slow {
                FaultRates::default()
            } else {
                FaultRates::draw(rng, 30, 30, 50)
            },
            partitions: mix.enables(rng),
            one_way: mix.enables(rng),
            crashes: mix.enables(rng),
            restarts: mix.enables(rng)
                || is_small
                || is_slow
                || has_slow_transfers
                || replicates_late
                || rng.u8(..4) == 0,
            pauses: mix.enables(rng),
            // Such a seed runs for much longer.
            long_pauses: mix.enables(rng) && rng.bool(),
            lost_volumes: mix.enables(rng),
            false_evictions: mix.enables(rng),
            slow_group: mix.enables(rng),
            skew: rng.bool(),
            daily_algorithm: ALGORITHMS[rng.usize(..ALGORITHMS.len())],
            short_algorithm: *ALGORITHMS
                .get(rng.usize(..10))
                .unwrap_or(&Algorithm::SlidingLog),
            // The oracle does not know when the owner counts the hits of a lease.
            refunds: sharing == Sharing::Owner && rng.u8(..3) == 0,
            overdraft: sharing == Sharing::Owner && rng.u8(..3) == 0,
            overrides: sharing == Sharing::Owner && rng.u8(..3) == 0,
        }
    }

    /// Draws the tenant of a request. With key churn, tenant 0 sends half of the requests and the others send bursts in turn.
    /// Idle counters then expire and free their entries, and leases are left unspent.
    pub fn tenant(&self, shape: DataShape, rng: &mut Rng, now: Time) -> u64 {
        let tenants = u64::from(self.tenants);
        match self.burst {
            None => shape.pick(tenants as usize, rng) as u64,
            Some(_) if rng.bool() => 0,
            Some(burst) => 1 + now / burst % (tenants - 1),
        }
    }

    /// Whether the table fits every key, and every entry of the sliding logs.
    pub fn has_room(&self) -> bool {
        self.max_counters > 100
    }

    /// The rule set. All members hash counter keys with the same secret.
    pub fn rules(&self) -> Rules {
        let window = Window {
            count: self.seconds.try_into().unwrap_or(std::num::NonZeroU32::MIN),
            unit: Unit::Second,
        };
        let quota = |limit| Quota::new(Algorithm::SlidingLog, limit, window);
        let rule = |name: &str, domain: &str, by: &[&str], effect| Rule {
            name: name.to_owned(),
            domain: Some(domain.to_owned()),
            when: Vec::new(),
            by: by.iter().map(|key| (*key).to_owned()).collect(),
            by_network: None,
            effect,
            overdraft: false,
            // It keeps the counters' keys when a limit is edited.
            original_limit: Some(OriginalLimit { limit: 1, burst: 1 }),
            replaces: Vec::new(),
            sharing: self.sharing,
            on_partition: self.on_partition,
        };
        let [tenant, user, day] = self.limits;
        let [days, tenants, gossip, pairs] = DOMAINS;
        let daily = Quota::new(self.daily_algorithm, day, Unit::Day);
        let short = Quota::new(self.short_algorithm, tenant, window);
        let mut rules = vec![
            rule("tenant", tenants, &["tenant"], Effect::Limit(short)),
            rule(
                "user",
                tenants,
                &["tenant", "user"],
                Effect::Limit(quota(user)),
            ),
            Rule {
                overdraft: self.overdraft,
                ..rule("day", days, &["tenant"], Effect::Limit(daily))
            },
            Rule {
                sharing: Sharing::Gossip,
                ..rule("all", gossip, &["tenant"], Effect::Limit(short))
            },
        ];
        // The counters of these two rules can have different owners, so requests need a two-phase commit.
        for key in ["tenant", "user"] {
            let name = format!("{key} of a pair");
            rules.push(Rule {
                sharing: Sharing::Owner,
                ..rule(&name, pairs, &[key], Effect::Limit(short))
            });
        }
        // A limit of 1 is never leased.
        if self.sharing == Sharing::Owner {
            rules.push(rule(
                "shadow",
                tenants,
                &["tenant"],
                Effect::Shadow(quota(1)),
            ));
        }
        Rules::new(rules, (1, 2))
    }
}
