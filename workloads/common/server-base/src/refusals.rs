//! Counts the refusals of this process by cause, and reports those of the server that last. A successful request never gets here.
//!
//! The state is global, like the log: a process is one member, and every listener and thread of it refuses requests.

mod streak;

use std::fmt::Display;
use std::sync::{LazyLock, Mutex, MutexGuard};
use std::time::Instant;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntCounterVec, IntGaugeVec, Opts};
pub use quorate_wire::RefusalCause as Cause;
use quorate_wire::{MemberProblem, REQUESTS_REFUSED, RefusalClass};

use crate::metrics::Registry;
use streak::Streak;

static REFUSALS: LazyLock<Refusals> = LazyLock::new(Refusals::new);

/// Counts a refusal. `detail` may appear in the resource's status, so it must hold no secret and no client's data.
pub fn record(cause: Cause, detail: impl Display) {
    record_many(cause, 1, detail);
}

/// Like [`record`], for several refusals.
pub fn record_many(cause: Cause, count: u64, detail: impl Display) {
    let state = REFUSALS.of(cause);
    state.count.inc_by(count);
    if cause.class() == RefusalClass::Server || cause == Cause::Denied {
        state.streak().refuse(Instant::now(), &detail);
    }
}

/// Reports a state in which requests would be refused, whether or not a client sends any. Call it at least once a second while the
/// state holds.
pub fn hold(cause: Cause, detail: impl Display) {
    REFUSALS.of(cause).streak().hold(Instant::now(), &detail);
}

/// Like [`hold`], for a state that matters only after it has refused a client, such as a port at its connection limit.
pub fn prolong(cause: Cause) {
    REFUSALS.of(cause).streak().prolong(Instant::now());
}

/// Whether the server has refused a request for this cause in the last seconds.
pub fn is_recent(cause: Cause) -> bool {
    REFUSALS.of(cause).streak().is_active(Instant::now())
}

/// Whether clients keep being refused for their credentials. It is not part of [`problem`], because most clients report that
/// themselves.
pub fn denials_last() -> bool {
    let streak = REFUSALS.of(Cause::Denied).streak();
    streak.lasting(Instant::now()).is_some()
}

/// The problem for `/status`, which names every cause that lasts.
pub fn problem() -> Option<MemberProblem> {
    let now = Instant::now();
    let causes = Cause::ALL.iter().filter(|cause| **cause != Cause::Denied);
    let lasting = causes.filter_map(|cause| {
        let streak = REFUSALS.of(*cause).streak();
        let detail = streak.lasting(now)?;
        Some(format!("requests are refused ({}): {detail}", cause.name()))
    });
    let message = Vec::from_iter(lasting).join("; ");
    (!message.is_empty()).then(|| MemberProblem {
        code: REQUESTS_REFUSED.into(),
        message,
    })
}

/// Registers the counter of refusals, and the gauge of those that last.
pub(crate) fn register_metrics(registry: &Registry) -> prometheus::Result<()> {
    let help = "1 while the server's refusals for this cause last, so that the status reports them";
    let gauges = IntGaugeVec::new(Opts::new("quorate_refusing", help), &["cause"])?;
    registry.register(Box::new(REFUSALS.counts.clone()))?;
    registry.register(Box::new(LastingGauges(gauges)))
}

struct Refusals {
    counts: IntCounterVec,
    /// In the order of [`Cause::ALL`].
    by_cause: Vec<CauseState>,
}

struct CauseState {
    count: IntCounter,
    streak: Mutex<Streak>,
}

impl Refusals {
    fn new() -> Self {
        let help = "Refused requests and connections. The class is client, limit or server";
        let options = Opts::new("quorate_refusals_total", help);
        let counts = IntCounterVec::new(options, &["class", "cause"]).expect("the names are valid");
        let state = |cause: &Cause| CauseState {
            count: counts.with_label_values(&[cause.class().name(), cause.name()]),
            streak: Mutex::new(Streak::new(*cause)),
        };
        let by_cause = Cause::ALL.iter().map(state).collect();
        Self { counts, by_cause }
    }

    fn of(&self, cause: Cause) -> &CauseState {
        &self.by_cause[cause as usize]
    }
}

impl CauseState {
    fn streak(&self) -> MutexGuard<'_, Streak> {
        self.streak.lock().expect("a panic ends the process")
    }
}

/// Evaluates the streaks at each scrape.
struct LastingGauges(IntGaugeVec);

impl Collector for LastingGauges {
    fn desc(&self) -> Vec<&Desc> {
        self.0.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let now = Instant::now();
        for cause in Cause::ALL {
            if cause.class() == RefusalClass::Server {
                let lasts = REFUSALS.of(*cause).streak().lasting(now).is_some();
                self.0.with_label_values(&[cause.name()]).set(lasts.into());
            }
        }
        self.0.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics;

    #[test]
    fn refusals_are_counted_and_only_the_servers_are_tracked() {
        record_many(Cause::Importing, 2, "words");
        record(Cause::Quota, "words");
        assert!(is_recent(Cause::Importing) && !is_recent(Cause::Quota));
        let text = metrics::text(&metrics::registry("K", "1").unwrap()).unwrap();
        for line in [
            r#"quorate_refusals_total{cause="importing",class="server"} 2"#,
            r#"quorate_refusing{cause="importing"} 0"#,
        ] {
            assert!(text.contains(line), "{text}");
        }
    }
}
