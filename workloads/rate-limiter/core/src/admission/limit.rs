//! The adaptive concurrency limit.
//!
//! By Little's law, a service reaches its full goodput at a concurrency (the knee) of that goodput
//! times its baseline latency. The limit aims at [`TARGET`] times the knee. High latency lowers it
//! below demand only while requests queue here, so a slow but healthy service sheds nothing.
//!
//! Lasting overload hides the baseline. As in BBR, a probe measures it: the limit falls in steps
//! until goodput falls too. The latency and error rate there are not caused by load.

use super::message::LimitReason;
use super::samples::Samples;
use super::{SECOND, TICK, micros, seconds};
use crate::Micros;

/// The limit of a service without traffic.
const INITIAL: f64 = 24.0;
/// The latency under overload, relative to the baseline.
const TARGET: f64 = 1.3;
/// Below this relative latency the service has spare capacity.
const UNCONGESTED: f64 = 1.12;
/// A relative latency outside this range puts the baseline in doubt.
const PLAUSIBLE: std::ops::Range<f64> = 0.8..1.75;
/// The concurrency of a probe's step, relative to the estimated knee.
const PROBE_DEPTH: f64 = 0.72;
/// A probe ends at this part of its best goodput.
const PROBE_GOODPUT: f64 = 0.86;
/// The time between periodic probes, in multiples of a probe's step, and at least.
const PROBE_SPACING: u64 = 20;
const MIN_PROBE_INTERVAL: Micros = 10 * SECOND;
/// A rise of the error rate by this much starts a probe.
const ERROR_MARGIN: f64 = 0.05;
/// A window ends once its mean latency has this relative standard error, or after `MAX_WINDOW`.
const PRECISION: f64 = 0.05;
const MAX_WINDOW: Micros = 5 * SECOND;
/// The time constant with which the baseline follows the latency while nothing queues.
const BASELINE_SECONDS: f64 = 10.0;
/// Slow start resumes after this long without saturation.
const SLOW_START_AFTER: Micros = 600 * SECOND;

/// What all members measured in one tick.
#[derive(Debug)]
pub(super) struct Measurement {
    pub samples: Samples,
    pub in_flight: f64,
    pub queued: f64,
}

/// The sum of measurements under one limit.
#[derive(Debug, Default)]
struct Window {
    /// Earlier measurements are skipped, because they reflect the previous limit.
    start: Micros,
    ticks: f64,
    samples: Samples,
    in_flight: f64,
    queued: f64,
}

#[derive(Clone, Copy, Debug)]
struct Probe {
    reason: LimitReason,
    limit_before: f64,
    best_goodput: f64,
}

#[derive(Debug)]
pub(super) struct AdaptiveLimit {
    pub limit: f64,
    pub reason: LimitReason,
    /// In seconds.
    pub baseline: Option<f64>,
    /// Until the first probe, the limit follows demand without waiting for a window.
    pub is_slow_start: bool,
    bounds: (f64, f64),
    baseline_error_rate: f64,
    /// The limit that last ended errors. Growth just above it is slow.
    error_threshold: Option<f64>,
    window: Window,
    /// Whether the latest successes were slower than the target.
    is_congested: bool,
    /// Windows in a row that were saturated here but not congested.
    growth_streak: u32,
    probe: Option<Probe>,
    next_probe: Micros,
    changed_at: Micros,
    saturated_at: Micros,
}

/// A concurrency that random arrivals with this mean rarely exceed.
fn with_headroom(mean: f64) -> f64 {
    1.25 * mean + 4.0 * mean.sqrt()
}

impl AdaptiveLimit {
    pub fn new() -> Self {
        Self {
            limit: INITIAL,
            reason: LimitReason::Configuration,
            baseline: None,
            is_slow_start: true,
            bounds: (1.0, f64::MAX),
            baseline_error_rate: 0.0,
            error_threshold: None,
            window: Window::default(),
            is_congested: false,
            growth_streak: 0,
            probe: None,
            next_probe: 0,
            changed_at: 0,
            saturated_at: 0,
        }
    }

    pub fn permits(&self) -> u32 {
        self.limit.round() as u32
    }

    pub fn set_bounds(&mut self, min: f64, max: f64, reason: LimitReason) {
        self.bounds = (min, max.max(min));
        self.set(self.limit, reason);
    }

    /// Discards the measurements in progress, when traffic is not governed by the limit.
    pub fn pause(&mut self, now: Micros) {
        if let Some(probe) = self.probe.take() {
            self.set(probe.limit_before, probe.reason);
        }
        self.saturated_at = now;
        self.restart_window(now + Self::settling_time(self.baseline.unwrap_or(0.0)));
    }

    pub fn update(&mut self, tick: &Measurement, is_enforced: bool, now: Micros) {
        self.baseline = self.baseline.or(tick.samples.latency());
        if tick.samples.succeeded > 0 {
            self.is_congested =
                self.ratio(&tick.samples) * (1.0 - tick.samples.relative_error().min(0.3)) > TARGET;
        }
        if now < self.window.start {
            return;
        }
        self.window.ticks += 1.0;
        self.window.samples.add(&tick.samples);
        self.window.in_flight += tick.in_flight;
        self.window.queued += tick.queued;
        if self.is_slow_start
            && !self.is_congested
            && self.window.samples.error_rate() < ERROR_MARGIN
        {
            let wanted = with_headroom(tick.in_flight + tick.queued + f64::from(tick.samples.shed));
            self.set(
                wanted.clamp(self.limit, 2.0 * self.limit),
                LimitReason::Demand,
            );
        }
        if !self.is_window_complete(now) {
            return;
        }
        let before = self.limit;
        match self.probe.take() {
            Some(probe) => self.continue_probe(probe, now),
            None => self.adjust(is_enforced, now),
        }
        let mut start = now;
        if self.probe.is_some()
            || self.saturated_at == now && (self.limit / before - 1.0).abs() > 0.05
        {
            self.changed_at = now;
            start += Self::settling_time(self.window.samples.turnover_time());
        }
        self.restart_window(start);
    }

    /// The time until a new limit has reached the members and their reports reflect it.
    fn settling_time(turnover: f64) -> Micros {
        3 * TICK + micros(1.25 * turnover)
    }

    fn restart_window(&mut self, start: Micros) {
        self.window = Window {
            start,
            ..Window::default()
        };
    }

    fn set(&mut self, limit: f64, reason: LimitReason) {
        let before = self.permits();
        self.limit = limit.clamp(self.bounds.0, self.bounds.1);
        if self.permits() != before {
            self.reason = reason;
        }
    }

    /// The latency relative to the baseline.
    fn ratio(&self, samples: &Samples) -> f64 {
        samples
            .latency()
            .zip(self.baseline)
            .map_or(1.0, |(latency, baseline)| latency / baseline)
    }

    fn in_flight(&self) -> f64 {
        self.window.in_flight / self.window.ticks
    }

    fn goodput(&self) -> f64 {
        self.in_flight() * self.window.samples.goodput_per_permit()
    }

    /// Whether the error rate is above its baseline by more than chance explains.
    fn has_new_errors(&self) -> bool {
        let samples = &self.window.samples;
        let tolerated = (self.baseline_error_rate + ERROR_MARGIN) * samples.finished();
        samples.errors() > tolerated + 2.0 * tolerated.sqrt() + 2.0
    }

    fn is_window_complete(&self, now: Micros) -> bool {
        let (samples, length) = (&self.window.samples, now - self.window.start);
        let turnover = samples
            .turnover_time()
            .min(self.baseline.map_or(f64::MAX, |it| 10.0 * it));
        let error = samples.relative_error();
        let is_clear = self.probe.is_none()
            && samples.succeeded >= 20
            && (self.ratio(samples) / TARGET).ln().abs() > 3.0 * error;
        let is_failing = self.has_new_errors() && (self.probe.is_none() || samples.succeeded == 0);
        samples.finished() >= 3.0
            && self.window.ticks >= 2.0
            && length >= micros(0.8 * turnover)
            && (error <= PRECISION || is_clear || is_failing || length >= MAX_WINDOW)
    }

    /// Ends a window outside a probe.
    fn adjust(&mut self, is_enforced: bool, now: Micros) {
        let (samples, in_flight) = (self.window.samples, self.in_flight());
        let ratio = self.ratio(&samples);
        let demand = in_flight + self.window.queued / self.window.ticks;
        let is_saturated = demand >= 0.98 * self.limit.round()
            || f64::from(samples.shed) > 0.02 * samples.finished();
        let streak = std::mem::take(&mut self.growth_streak);
        if self.has_new_errors() {
            if is_enforced {
                self.start_probe(LimitReason::Errors);
            }
            return;
        }
        let weight = (seconds(now - self.window.start) / BASELINE_SECONDS).min(0.5);
        if samples.error_rate() < self.baseline_error_rate / 2.0 {
            self.baseline_error_rate *= 1.0 - weight;
        }
        if samples.succeeded == 0 {
            return;
        }
        if !is_saturated {
            self.baseline = self
                .baseline
                .map(|it| it * (1.0 + weight * (ratio.min(3.0) - 1.0)));
            self.is_slow_start |= now > self.saturated_at + SLOW_START_AFTER;
            let wanted = with_headroom(in_flight + 1.0);
            if ratio < UNCONGESTED && samples.error_rate() < ERROR_MARGIN {
                self.grow(wanted);
            } else if ratio > PLAUSIBLE.end && 2.0 * wanted.max(INITIAL) < self.limit {
                self.set(2.0 * wanted.max(INITIAL), LimitReason::Latency);
            }
            return;
        }
        self.saturated_at = now;
        // A probe says nothing new while the limit is known to be below the knee.
        let is_due = now >= self.next_probe && ratio >= UNCONGESTED;
        if !is_enforced {
            self.set(TARGET * in_flight / ratio, LimitReason::Latency);
        } else if ratio > PLAUSIBLE.end {
            self.start_probe(LimitReason::Latency);
        } else if is_due {
            self.start_probe(LimitReason::Probe);
        } else if ratio < PLAUSIBLE.start {
            self.baseline = samples.latency();
            self.next_probe = now;
        } else if ratio < UNCONGESTED {
            self.growth_streak = streak + 1;
            let gain = if streak < 3 {
                TARGET / ratio.max(1.0)
            } else {
                2.0
            };
            self.grow(self.limit + (in_flight * (gain - 1.0)).max(1.0));
        } else if ratio > TARGET {
            self.set(
                self.limit - 0.7 * in_flight * (1.0 - TARGET / ratio),
                LimitReason::Latency,
            );
        } else if samples.error_rate() < ERROR_MARGIN {
            self.grow(self.limit + 0.7 * in_flight * (TARGET / ratio - 1.0));
        }
    }

    fn grow(&mut self, wanted: f64) {
        self.error_threshold.take_if(|it| self.limit > 1.5 * *it);
        let step = if self.error_threshold.is_some() {
            1.03
        } else {
            2.0
        };
        // A limit that is far from used is untested.
        let highest = (step * self.limit).min(2.0 * with_headroom(self.in_flight() + 1.0));
        self.set(wanted.min(highest).max(self.limit), LimitReason::Demand);
    }

    fn start_probe(&mut self, reason: LimitReason) {
        self.is_slow_start = false;
        self.descend(Probe {
            reason,
            limit_before: self.limit,
            best_goodput: self.goodput(),
        });
    }

    fn descend(&mut self, probe: Probe) {
        let used = self.limit.min(with_headroom(self.in_flight()));
        let ratio = self.ratio(&self.window.samples).clamp(1.0, 3.0);
        self.set(
            (used * PROBE_DEPTH / ratio).min(self.limit - 1.0),
            probe.reason,
        );
        self.probe = Some(probe);
    }

    fn continue_probe(&mut self, mut probe: Probe, now: Micros) {
        let (samples, goodput) = (self.window.samples, self.goodput());
        self.saturated_at = now;
        self.next_probe = now + (PROBE_SPACING * (now - self.changed_at)).max(MIN_PROBE_INTERVAL);
        let is_for_errors = probe.reason == LimitReason::Errors;
        if is_for_errors && samples.error_rate() < self.baseline_error_rate + ERROR_MARGIN {
            self.error_threshold = Some(self.limit);
            return;
        }
        probe.best_goodput = probe.best_goodput.max(goodput);
        if goodput >= PROBE_GOODPUT * probe.best_goodput && self.limit > self.bounds.0 {
            return self.descend(probe);
        }
        let Some(latency) = samples.latency() else {
            // Nothing succeeds, so there is nothing to measure yet.
            return self.descend(probe);
        };
        self.baseline = Some(latency);
        if is_for_errors {
            self.baseline_error_rate = samples.error_rate();
            return self.set(probe.limit_before, probe.reason);
        }
        let knee = probe.best_goodput / samples.goodput_per_permit();
        // Some permits are always reserved, or on their way to another member.
        let unused = (self.limit - self.in_flight()).max(0.0);
        self.set(
            (TARGET * knee + unused).min(TARGET * probe.limit_before),
            LimitReason::Latency,
        );
    }
}
