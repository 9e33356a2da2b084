//! A model of Kubernetes and of the server's backend for it, which runs one tenant's `image` jobs.
//!
//! Each scheduler's backend acts on a plan some time after it was made, perhaps after a failover.
//! It therefore creates surplus Pods, and only the leader's rows keep those from running.

use std::collections::BTreeMap;

use quorate_job_queue_core::controller::{self, Call};
use quorate_job_queue_core::job::Job;
use quorate_job_queue_core::pods::{
    CreatedPod, NODE_PREFIX, PodAssignment, PodPlan, PodSource, PodSync, Refusal,
};
use quorate_job_queue_core::proto::{Exit, ProcessId, Report};
use quorate_job_queue_core::resources::Resources;
use quorate_job_queue_core::scheduler::{Backend, Node, Requirements};

use super::state::{Event, ReplyTo, World};
use crate::harness::Phase;
use crate::queue::{Time, ms};

/// The tenant that has a namespace.
pub(super) const POD_TENANT: &str = "pods";
const POLL_INTERVAL: Time = ms(150);

#[derive(Default)]
pub(super) struct Kubernetes {
    /// A Pod's UID is its position.
    pods: Vec<PodPhase>,
    /// The rank and the node of each running Pod, by UID.
    running: BTreeMap<usize, (ProcessId, String)>,
    /// By scheduler, what its backend reports next.
    syncs: BTreeMap<usize, PodSync>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PodPhase {
    Unbound,
    /// It was deleted before it was bound.
    Deleted,
    Running,
    Exited(i32),
}

/// The nodes have as many cores as a worker, so the oracle's check of capacity covers them.
fn nodes() -> Vec<Node> {
    let capacity: Resources = "cpu=3,pods=3".parse().expect("the capacity is valid");
    let node = |number| Node {
        name: format!("{NODE_PREFIX}{number}"),
        backend: Backend::Kubernetes,
        capacity: capacity.clone(),
        available: capacity.clone(),
        is_schedulable: true,
        ..Node::default()
    };
    vec![node(0), node(1)]
}

/// Whether the job's current attempt has this Pod on this node, and a Pod for each other live rank.
fn may_run(job: &Job, id: ProcessId, uid: usize, node: &str) -> bool {
    let Some(lease) = job.lease.as_ref().filter(|_| job.attempt == id.attempt) else {
        return false;
    };
    let rank = &lease.ranks[id.rank as usize];
    let mut live = lease.ranks.iter().filter(|it| it.outcome.is_none());
    rank.outcome.is_none()
        && rank.node == node
        && rank.pod_uid == Some(uid.to_string())
        && live.all(|it| it.pod_uid.is_some())
}

impl World {
    fn kubernetes(&mut self) -> &mut Kubernetes {
        self.kind.kubernetes.as_mut().expect("the seed has Pods")
    }

    fn next_sync(&mut self, at: usize) -> &mut PodSync {
        self.kubernetes().syncs.entry(at).or_default()
    }

    pub(super) fn start_backend(&mut self, at: usize) {
        if let Some(kubernetes) = &mut self.kind.kubernetes {
            kubernetes.syncs.remove(&at);
            self.after_on(POLL_INTERVAL, at, Event::SyncPods(at));
        }
    }

    pub(super) fn sync_pods(&mut self, at: usize) {
        self.after_on(POLL_INTERVAL, at, Event::SyncPods(at));
        let sync = PodSync {
            nodes: Some(nodes()),
            ..std::mem::take(self.next_sync(at))
        };
        self.controller_event(at, controller::Event::Call(ReplyTo::Pods, Call::Pods(sync)));
    }

    pub(super) fn on_pod_plan(&mut self, at: usize, plan: PodPlan) {
        let max_delay = ms([10, 10, 100, 1000][self.rng.usize(..4)]);
        for assignment in plan.assignments {
            let delay = self.rng.u64(..max_delay);
            self.after_on(delay, at, Event::ReconcilePod(at, Box::new(assignment)));
        }
    }

    pub(super) fn reconcile_pod(&mut self, at: usize, assignment: PodAssignment) {
        let (id, is_stopping) = (assignment.id, assignment.stop.is_some());
        let uid: usize = match &assignment.source {
            PodSource::Create(_) if is_stopping => return self.report_exit(at, &assignment, None),
            PodSource::Create(launch) => return self.create_pod(at, id, &launch.spec.resources),
            PodSource::Created(uid) => uid.parse().expect("a UID is a number"),
            PodSource::External { .. } => unreachable!("no other client creates Pods"),
        };
        match self.kubernetes().pods[uid] {
            PodPhase::Unbound if is_stopping => self.kubernetes().pods[uid] = PodPhase::Deleted,
            PodPhase::Unbound if assignment.may_bind => self.bind_pod(uid, id, assignment.node),
            PodPhase::Running if is_stopping => {
                let delay = self.rng.u64(..ms(500));
                self.after(delay, Event::PodExit(uid, 143));
            }
            PodPhase::Unbound | PodPhase::Running => {}
            PodPhase::Deleted => self.report_exit(at, &assignment, None),
            PodPhase::Exited(code) => self.report_exit(at, &assignment, Some(code)),
        }
    }

    fn create_pod(&mut self, at: usize, id: ProcessId, resources: &Resources) {
        if self.phase == Phase::Faults && self.rng.u8(..6) == 0 {
            self.counters.add("Pods refused");
            let refusal = Refusal::Temporary("exceeded quota".into());
            return self.next_sync(at).refused.push((id, refusal));
        }
        let pods = &mut self.kubernetes().pods;
        let pod = CreatedPod {
            uid: pods.len().to_string(),
            requirements: Requirements {
                resources: resources.clone(),
                ..Requirements::default()
            },
        };
        pods.push(PodPhase::Unbound);
        self.next_sync(at).created.push((id, pod));
    }

    fn bind_pod(&mut self, uid: usize, id: ProcessId, node: String) {
        self.counters.add("Pods bound");
        self.kind.oracle.on_pod_start(id);
        self.kubernetes().pods[uid] = PodPhase::Running;
        self.kubernetes().running.insert(uid, (id, node));
        let longest = if self.phase == Phase::Faults {
            2000
        } else {
            50
        };
        let duration = self.rng.u64(..ms(longest));
        let code = i32::from(self.rng.u8(..6) == 0);
        self.after(duration, Event::PodExit(uid, code));
    }

    pub(super) fn exit_pod(&mut self, uid: usize, code: i32) {
        if let Some((id, _)) = self.kubernetes().running.remove(&uid) {
            self.kubernetes().pods[uid] = PodPhase::Exited(code);
            self.kind.oracle.exit_codes.insert(id, code);
        }
    }

    /// `code` is `None` for a rank that never ran.
    fn report_exit(&mut self, at: usize, assignment: &PodAssignment, code: Option<i32>) {
        let exit = match code {
            Some(_) => Exit {
                code,
                ..Exit::default()
            },
            None => Exit::interrupted("its Pod never ran"),
        };
        self.next_sync(at).reports.push(Report {
            id: Some(assignment.id),
            checkpoint: code.map(|_| assignment.id.attempt.to_string()),
            stopping: assignment.stop.is_some(),
            exit: Some(exit),
            ..Report::default()
        });
    }

    /// A Pod runs only while the committed rows name it.
    pub(super) fn check_running_pods(&self) {
        let running = self.kind.kubernetes.iter().flat_map(|it| &it.running);
        for (uid, (id, node)) in running {
            let job = self.kind.oracle.jobs.get(&id.job);
            assert!(
                job.is_some_and(|job| may_run(job, *id, *uid, node)),
                "pods: Pod {uid} runs {id:?} on {node}, but the job is {job:?}"
            );
        }
    }
}
