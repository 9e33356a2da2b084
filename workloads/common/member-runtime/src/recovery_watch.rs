//! Tells slow recovery from stalled recovery, by comparing the progress in successive statuses.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quorate_wire::{MemberProblem, MemberStatus, RECOVERY_STALLED};

/// How long recovery work may report the same progress before it counts as stalled.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a member still counts as recovering after its last work has ended. It needs that time to become healthy, for
/// example to join the in-sync replicas.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// The progress that a member last reported.
#[derive(Debug, Default)]
pub(crate) struct RecoveryWatch {
    /// By activity.
    progress: BTreeMap<String, Progress>,
    /// The time of the last status in which there was work, and none of it was stalled.
    last_advancing: Option<Instant>,
}

#[derive(Debug)]
struct Progress {
    done: u64,
    changed_at: Instant,
}

impl RecoveryWatch {
    /// Sets [`MemberStatus::is_recovering`], or adds the problem [`RECOVERY_STALLED`].
    pub(crate) fn observe(&mut self, status: &mut MemberStatus, now: Instant) {
        let mut done = BTreeMap::<&str, u64>::new();
        for work in &status.recovery {
            let sum = done.entry(&work.activity).or_default();
            *sum = sum.wrapping_add(work.done);
        }
        self.progress
            .retain(|activity, old| done.get(activity.as_str()) == Some(&old.done));
        for (activity, done) in done {
            self.progress.entry(activity.into()).or_insert(Progress {
                done,
                changed_at: now,
            });
        }
        // One activity may wait for another, as a catch-up waits for a snapshot.
        let last_change = self.progress.values().map(|it| it.changed_at).max();
        match last_change {
            Some(changed_at) if now - changed_at >= STALL_TIMEOUT => {
                self.last_advancing = None;
                let work = Vec::from_iter(status.recovery.iter().map(ToString::to_string));
                status.problems.push(MemberProblem {
                    code: RECOVERY_STALLED.into(),
                    message: format!(
                        "it has made no progress for over a minute while {}; see its log and those of its peers",
                        work.join(" and ")
                    ),
                });
            }
            Some(_) => self.last_advancing = Some(now),
            None => {}
        }
        status.is_recovering = (self.last_advancing).is_some_and(|last| now - last < GRACE_PERIOD);
    }
}

#[cfg(test)]
mod tests {
    use quorate_server_base::member_info::MemberInfo;
    use quorate_wire::RecoveryProgress;

    use super::*;

    /// Feeds a watch with the keys copied at these seconds. Returns the last status.
    fn after(samples: &[(u64, Option<u64>)]) -> MemberStatus {
        let info = MemberInfo {
            kind: "Test",
            version: "0",
            feature_level: 1,
            cluster: "c".into(),
            name: "m".into(),
            tls: None,
        };
        let mut watch = RecoveryWatch::default();
        let start = Instant::now();
        let mut status = info.status(String::new(), false);
        for (second, done) in samples {
            status = info.status(String::new(), false);
            let work = done.map(|done| RecoveryProgress::new("copying", "keys", done, Some(9)));
            status.recovery.extend(work);
            watch.observe(&mut status, start + Duration::from_secs(*second));
        }
        status
    }

    #[test]
    fn slow_work_is_not_stalled() {
        let status = after(&[(0, Some(1)), (59, Some(2)), (118, Some(2))]);
        assert!(status.is_recovering && status.problems.is_empty());
    }

    #[test]
    fn work_without_progress_is_a_problem_until_it_advances() {
        let status = after(&[(0, Some(1)), (50, Some(1)), (60, Some(1))]);
        assert!(!status.is_recovering);
        assert_eq!(status.problems[0].code, RECOVERY_STALLED);
        assert!(status.problems[0].message.contains("copying (1 of 9 keys)"));

        let status = after(&[(0, Some(1)), (60, Some(1)), (61, Some(2))]);
        assert!(status.is_recovering && status.problems.is_empty());
    }

    #[test]
    fn a_member_counts_as_recovering_briefly_after_its_work() {
        assert!(!after(&[(0, None)]).is_recovering);
        assert!(after(&[(0, Some(1)), (29, None)]).is_recovering);
        assert!(!after(&[(0, Some(1)), (30, None)]).is_recovering);
    }
}
