//! The increase of a resource's counters between consecutive scrapes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::counters::Counters;

pub const WINDOW: Duration = Duration::from_secs(120);
/// After a longer pause the chart has a gap, because an average would hide what happened.
const MAX_INTERVAL: Duration = Duration::from_secs(15);

/// What all pods counted between two scrapes.
pub struct Interval {
    pub seconds: f64,
    pub increase: Counters,
}

#[derive(Default)]
pub struct History {
    /// The latest scrape, by pod.
    last: BTreeMap<String, Counters>,
    /// The time of each scrape and the interval that it ended, oldest first. `None` is a gap.
    intervals: Vec<(Instant, Option<Interval>)>,
}

impl History {
    fn scraped_at(&self) -> Option<Instant> {
        self.intervals.last().map(|(at, _)| *at)
    }

    pub fn is_due(&self, now: Instant, interval: Duration) -> bool {
        self.scraped_at().is_none_or(|at| now >= at + interval)
    }

    pub fn record(&mut self, now: Instant, scrape: BTreeMap<String, Counters>) {
        let mut increase = None::<Counters>;
        for (pod, new) in &scrape {
            // A pod that was silent or has restarted has no baseline, and would cause a spike.
            if let Some(old) = self.last.get(pod)
                && old.requests <= new.requests
                && old.failures <= new.failures
            {
                increase.get_or_insert_default().add_increase(old, new);
            }
        }
        let elapsed = self
            .scraped_at()
            .map(|at| now - at)
            .filter(|it| *it <= MAX_INTERVAL);
        let interval = elapsed.zip(increase).map(|(elapsed, increase)| Interval {
            seconds: elapsed.as_secs_f64(),
            increase,
        });
        self.intervals.retain(|(at, _)| now - *at <= WINDOW);
        self.intervals.push((now, interval));
        self.last = scrape;
    }

    /// The period to plot. It starts short, so that the first points are not squeezed together.
    pub fn window(&self) -> Duration {
        let ends = self.intervals.first().zip(self.scraped_at());
        let covered = ends.map_or(Duration::ZERO, |((first, _), last)| last - *first);
        let mut shorter = [WINDOW / 4, WINDOW / 2].into_iter();
        shorter.find(|it| covered <= *it).unwrap_or(WINDOW)
    }

    /// Each interval's age at the latest scrape, and its value.
    pub fn points(&self, value: fn(&Interval) -> Option<f64>) -> Vec<(Duration, Option<f64>)> {
        let Some(latest) = self.scraped_at() else {
            return Vec::new();
        };
        let intervals = self.intervals.iter();
        intervals
            .map(|(at, it)| (latest - *at, it.as_ref().and_then(value)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarts_silent_pods_and_pauses_cause_no_spikes() {
        let start = Instant::now();
        let mut history = History::default();
        let mut rate_after = |seconds: u64, pods: &[(&str, f64)]| {
            let scrape = pods.iter().map(|&(pod, requests)| {
                (
                    pod.to_owned(),
                    Counters {
                        requests,
                        ..Counters::default()
                    },
                )
            });
            history.record(start + Duration::from_secs(seconds), scrape.collect());
            let points = history.points(|it| Some(it.increase.requests / it.seconds));
            points.last().unwrap().1
        };
        assert_eq!(rate_after(0, &[("a", 100.0), ("b", 500.0)]), None);
        assert_eq!(rate_after(2, &[("a", 110.0), ("b", 510.0)]), Some(10.0));
        assert_eq!(rate_after(3, &[("a", 115.0)]), Some(5.0));
        assert_eq!(rate_after(4, &[("a", 120.0), ("b", 900.0)]), Some(5.0));
        assert_eq!(rate_after(5, &[("a", 0.0), ("b", 907.0)]), Some(7.0));
        assert_eq!(rate_after(500, &[("a", 9.0), ("b", 999.0)]), None);
        assert_eq!(history.intervals.len(), 1);
    }
}
