//! The scheduler's input: nodes, accounts, and pending and running jobs. It is updated in place between rounds.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_wire::job_queue::{Policy, Scoring, Share};

use super::accounts::{Account, AccountId, Guarantee, WeightedShare};
use super::class::{Class, JobId, Millis, Slot};
use super::ledger::{Ledger, NodeUsage};
use super::node::{Node, Requirements, UNBOUND_NODE};
use super::queue::Queue;
use super::scoring::RequestCounts;
use crate::resources::Resources;

/// A job that holds resources.
#[derive(Clone, Debug)]
pub struct Running {
    pub class: Arc<Class>,
    /// The slot of each rank.
    pub slots: Vec<Slot>,
    /// When the attempt was placed.
    pub started_at: Millis,
    /// How often the job was preempted before.
    pub preemptions: u32,
    /// Whether a stop was requested.
    pub is_stopping: bool,
}

impl Running {
    fn end_key(&self, id: JobId) -> (Millis, Millis, JobId) {
        (self.class.latest_end(self.started_at), self.started_at, id)
    }
}

/// Everything that a scheduling round reads.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    pub(super) policy: Arc<Policy>,
    /// A removed node keeps its index, without capacity.
    pub(super) nodes: Vec<Node>,
    pub(super) node_indexes: BTreeMap<String, usize>,
    pub(super) total: Resources,
    pub(super) accounts: Vec<Account>,
    account_ids: BTreeMap<Option<AccountId>, BTreeMap<String, AccountId>>,
    pub(super) queues: BTreeMap<AccountId, Queue>,
    pub(super) pending: BTreeMap<JobId, Arc<Class>>,
    /// The slots that preemptors have reserved.
    pub(super) nominations: BTreeMap<JobId, Vec<Slot>>,
    pub(super) running: BTreeMap<JobId, Arc<Running>>,
    /// The jobs that are not stopping, by latest end and then by age.
    pub(super) by_end: BTreeMap<(Millis, Millis, JobId), Arc<Running>>,
    /// All running jobs.
    pub(super) held: Ledger,
    /// The jobs that are not stopping.
    pub(super) active: Ledger,
    /// Empty unless fragmentation is scored.
    pub(super) request_counts: RequestCounts,
}

impl Snapshot {
    /// A snapshot without nodes or jobs.
    pub fn new(policy: Arc<Policy>) -> Self {
        let mut snapshot = Self {
            policy: policy.clone(),
            ..Self::default()
        };
        for tenant in &policy.tenants {
            let parent = snapshot.add_account(Account::new(tenant.share.clone(), None, true));
            for queue in &tenant.queues {
                snapshot.add_account(Account::new(queue.clone(), Some(parent), true));
            }
        }
        snapshot
    }

    fn add_account(&mut self, account: Account) -> AccountId {
        let id = self.accounts.len();
        if account.parent.is_some() {
            self.queues.insert(id, Queue::default());
        }
        self.account_ids
            .entry(account.parent)
            .or_default()
            .insert(account.share.name.clone(), id);
        self.accounts.push(account);
        self.held.accounts.push(Resources::default());
        self.active.accounts.push(Resources::default());
        id
    }

    /// The accounts of a queue. Those that the policy lacks are added as not configured.
    pub fn account_ids(&mut self, tenant: &str, queue: &str) -> [AccountId; 2] {
        let mut id = |parent, name: &str| match self
            .account_ids
            .get(&parent)
            .and_then(|ids| ids.get(name))
        {
            Some(id) => *id,
            None => self.add_account(Account::new(
                Share {
                    name: name.into(),
                    ..Share::default()
                },
                parent,
                false,
            )),
        };
        let tenant = id(None, tenant);
        [tenant, id(Some(tenant), queue)]
    }

    /// The index of a node. An unknown one is added without capacity.
    pub fn node_index(&mut self, name: &str) -> usize {
        if let Some(index) = self.node_indexes.get(name) {
            return *index;
        }
        self.node_indexes.insert(name.to_owned(), self.nodes.len());
        self.nodes.push(Node {
            name: name.to_owned(),
            ..Node::default()
        });
        self.held.nodes.push(NodeUsage::default());
        self.active.nodes.push(NodeUsage::default());
        self.nodes.len() - 1
    }

    /// Adds or replaces a node.
    pub fn set_node(&mut self, node: Node) {
        let index = self.node_index(&node.name);
        self.total.subtract(&self.nodes[index].available);
        self.total.add(&node.available);
        self.nodes[index] = node;
    }

    /// Removes a node's capacity. Its jobs stay until they are removed.
    pub fn remove_node(&mut self, name: &str) {
        self.set_node(Node {
            name: name.to_owned(),
            ..Node::default()
        });
    }

    /// Adds a pending job. `nomination` is empty unless it has preempted others.
    pub fn add_pending(&mut self, id: JobId, class: Arc<Class>, nomination: Vec<Slot>) {
        self.count_requests(&class, u64::saturating_add);
        let queue = self.queues.entry(class.queue()).or_default();
        let class = queue.add_pending(id, class);
        if class.is_delegated() {
            self.node_index(UNBOUND_NODE);
        }
        self.pending.insert(id, class);
        if !nomination.is_empty() {
            self.nominations.insert(id, nomination);
        }
    }

    /// Adds a running job.
    pub fn add_running(&mut self, id: JobId, job: Running) {
        let job = Arc::new(job);
        self.count_requests(&job.class, u64::saturating_add);
        self.queues
            .entry(job.class.queue())
            .or_default()
            .running
            .insert((job.class.priority, id));
        self.held.allocate(&job.class, &job.slots);
        if !job.is_stopping {
            self.active.allocate(&job.class, &job.slots);
            self.by_end.insert(job.end_key(id), job.clone());
        }
        self.running.insert(id, job);
    }

    /// Removes a pending or running job.
    pub fn remove(&mut self, id: JobId) {
        if let Some(class) = self.pending.remove(&id) {
            self.count_requests(&class, u64::saturating_sub);
            let queue = self.queues.entry(class.queue()).or_default();
            queue.remove_pending(id);
            self.nominations.remove(&id);
        }
        if let Some(job) = self.running.remove(&id) {
            self.count_requests(&job.class, u64::saturating_sub);
            self.queues
                .entry(job.class.queue())
                .or_default()
                .running
                .remove(&(job.class.priority, id));
            self.held.release(&job.class, &job.slots);
            if self.by_end.remove(&job.end_key(id)).is_some() {
                self.active.release(&job.class, &job.slots);
            }
        }
    }

    fn count_requests(&mut self, class: &Class, combine: fn(u64, u64) -> u64) {
        if self.policy.scoring == Scoring::LeastFragmentation {
            self.request_counts.change(class, combine);
        }
    }

    /// Updates [`Queue::oldest`]. Call it before each round.
    pub fn track_oldest(&mut self, now: Millis) {
        for queue in self.queues.values_mut() {
            let oldest = queue.pending.keys().next().copied();
            if queue.oldest.map(|(id, _)| id) != oldest {
                queue.oldest = oldest.map(|id| (id, now));
            }
        }
    }

    /// All nodes by index, including removed ones.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// The nodes that have capacity, each with what jobs hold on it.
    pub fn node_usage(&self) -> impl Iterator<Item = (&Node, &Resources)> {
        let nodes = self
            .nodes
            .iter()
            .zip(self.held.nodes.iter().map(|usage| &usage.resources));
        nodes.filter(|(node, _)| node.capacity != Resources::default())
    }

    /// What all nodes offer.
    pub fn total(&self) -> &Resources {
        &self.total
    }

    /// All accounts by ID.
    pub fn accounts(&self) -> &[Account] {
        &self.accounts
    }

    /// What an account's jobs hold.
    pub fn usage(&self, account: AccountId) -> &Resources {
        &self.held.accounts[account]
    }

    /// Each queue with the accounts of its tenant and itself.
    pub fn queues(&self) -> impl Iterator<Item = ([AccountId; 2], &Queue)> {
        self.queues
            .iter()
            .filter_map(|(id, queue)| Some(([self.accounts[*id].parent?, *id], queue)))
    }

    /// Panics unless the jobs and their allocations equal those of a rebuilt snapshot.
    pub(crate) fn audit(&self, rebuilt: &Self) {
        assert!(
            self.pending.keys().eq(rebuilt.pending.keys()),
            "the pending jobs"
        );
        assert!(
            self.nominations.keys().eq(rebuilt.nominations.keys()),
            "the nominations"
        );
        assert!(
            self.by_end.keys().eq(rebuilt.by_end.keys()),
            "the running jobs"
        );
        assert_eq!(self.request_counts, rebuilt.request_counts, "the requests");
        for (ledger, has_stopping) in [(&self.held, true), (&self.active, false)] {
            let mut expected = ledger.emptied();
            for job in self
                .running
                .values()
                .filter(|job| has_stopping || !job.is_stopping)
            {
                expected.allocate(&job.class, &job.slots);
            }
            assert_eq!(*ledger, expected, "the allocations");
        }
    }

    pub(super) fn tenant_name(&self, class: &Class) -> &str {
        &self.accounts[class.accounts[0]].share.name
    }

    pub(super) fn is_eligible(&self, class: &Class, rank: &Requirements, node: usize) -> bool {
        let node = &self.nodes[node];
        node.is_schedulable
            && !(node.is_outdated && class.needs_upgraded_node)
            && rank.allows(self.tenant_name(class), node)
            && rank.mounts.is_subset(&node.mounts)
    }

    /// The guarantee of a job that `ledger` does not include.
    pub(super) fn guarantee(&self, class: &Class, ledger: &Ledger) -> Guarantee {
        let [by_tenant, by_queue] = class.accounts.map(|id| {
            let mut used = ledger.accounts[id].clone();
            used.add(&class.total);
            self.accounts[id].guarantees(&class.total, &used, &self.total)
        });
        Guarantee {
            by_tenant,
            by_queue,
        }
    }

    pub(super) fn weighted_share(&self, account: AccountId, ledger: &Ledger) -> WeightedShare {
        self.accounts[account].weighted_share(&ledger.accounts[account], &self.total)
    }

    /// The account whose limit the job would exceed, the queue's first, and the resource.
    pub(super) fn exceeded_quota(
        &self,
        class: &Class,
        ledger: &Ledger,
    ) -> Option<(AccountId, &str)> {
        let mut accounts = class.accounts.into_iter().rev();
        accounts.find_map(|id| {
            Some((
                id,
                self.accounts[id].exceeded(&ledger.accounts[id], &class.total)?,
            ))
        })
    }
}
