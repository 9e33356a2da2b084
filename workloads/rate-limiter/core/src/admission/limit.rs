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
use super::window::{Measurement, Window};
use super::{SECOND, TICK, seconds};
use crate::Micros;

/// The limit of a service without traffic.
const INITIAL: f64 = 24.0;
/// The latency under overload, relative to the baseline.
const TARGET: f64 = 1.3;
/// Below this relative latency the service has spare capacity.
const UNCONGESTED: f64 = 1.12;
/// A relative latency outside this range puts the baseline in doubt.
const PLAUSIBLE: std::ops::Range<f64> = 0.8..1.75;
/// The part of the distance to the target that one window corrects.
const GAIN: f64 = 0.5;
/// The concurrency of a probe's step, relative to the estimated knee.
const PROBE_DEPTH: f64 = 0.72;
/// A probe ends at this part of its best goodput.
const PROBE_GOODPUT: f64 = 0.86;
/// The time between periodic probes, in multiples of a probe's step, and at least.
const PROBE_SPACING: u64 = 20;
const MIN_PROBE_INTERVAL: Micros = 10 * SECOND;
/// A rise of the error rate by this much starts a probe.
const ERROR_MARGIN: f64 = 0.05;
/// A window ends once its mean latency has this relative standard error, or this length.
const PRECISION: f64 = 0.05;
const MAX_WINDOW_SECONDS: f64 = 5.0;
/// The number of samples over which the dispersion is averaged.
const DISPERSION_SAMPLES: f64 = 1000.0;
/// Fast requests finish first, so the baseline is too low for this long after the first request.
const WARM_UP: Micros = 2 * SECOND;
/// The time constant with which the baseline follows the latency while nothing queues.
const BASELINE_SECONDS: f64 = 10.0;
/// Slow start resumes after this long without saturation.
const SLOW_START_AFTER: Micros = 600 * SECOND;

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
    /// The limit at which errors last occurred. Growth near it is slow.
    error_threshold: Option<f64>,
    window: Window,
    /// The permits that the goodput of the last few ticks needs without queueing in the service.
    recent_concurrency: f64,
    /// The long-run [`Samples::dispersion`]. A short window may lack the rare slow requests.
    dispersion: f64,
    /// The end of the warm-up, and its uncongested samples.
    warm_up: Option<(Micros, Samples)>,
    /// Whether even the fastest of the latest successes was slower than the target.
    is_congested: bool,
    /// Windows in a row that were saturated here but not congested.
    growth_streak: u32,
    probe: Option<Probe>,
    next_probe: Micros,
    /// The best goodput of the last probe.
    probed_goodput: f64,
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
            probed_goodput: 0.0,
            recent_concurrency: 0.0,
            dispersion: 0.0,
            warm_up: None,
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
            let reason = if probe.reason == LimitReason::Probe {
                LimitReason::Latency
            } else {
                probe.reason
            };
            self.set(probe.limit_before, reason);
        }
        self.saturated_at = now;
        let latency = self.baseline.unwrap_or(0.0);
        self.window = Window::after_change(0.0, (latency, latency), now);
    }

    /// Halves the limit. A service that rejects excess requests would otherwise open the breaker
    /// again as soon as it closes.
    pub fn on_breaker_opened(&mut self, now: Micros) {
        self.pause(now);
        self.is_slow_start = false;
        self.error_threshold = Some(self.limit);
        self.set(self.limit / 2.0, LimitReason::Errors);
    }

    pub fn update(&mut self, tick: &Measurement, is_enforced: bool, now: Micros) {
        self.window.add(tick, now);
        let unloaded = self.baseline.unwrap_or(0.0) * f64::from(tick.samples.succeeded);
        let needed = (tick.samples.held_time - tick.samples.latency_sum + unloaded) / seconds(TICK);
        self.recent_concurrency = self.recent_concurrency.midpoint(needed);
        let is_warming_up = self.warm_up(tick, now);
        let has_errors = self
            .window
            .samples
            .error_rate()
            .max(tick.samples.error_rate())
            >= ERROR_MARGIN;
        if self.is_slow_start && !self.is_congested && !has_errors {
            let mut wanted =
                with_headroom(tick.in_flight + tick.queued + f64::from(tick.samples.shed));
            if self.baseline.is_some() && !is_warming_up {
                // At most twice the concurrency that the service has shown to handle.
                wanted = wanted.min(2.0 * self.recent_concurrency);
            }
            self.set(
                wanted.clamp(self.limit, 2.0 * self.limit),
                LimitReason::Demand,
            );
        }
        if is_warming_up && !has_errors || !self.is_window_complete() {
            return;
        }
        let (before, samples, turnover) = (self.limit, self.window.samples, self.turnover());
        match self.probe.take() {
            Some(probe) => self.continue_probe(probe, now),
            None => self.adjust(is_enforced, now),
        }
        self.dispersion += (f64::from(samples.succeeded) / DISPERSION_SAMPLES).min(0.5)
            * (samples.dispersion() - self.dispersion);
        self.window = if self.probe.is_some()
            || self.saturated_at == now && (self.limit / before - 1.0).abs() > 0.05
        {
            self.changed_at = now;
            let held = samples.held_time / samples.finished();
            Window::after_change(tick.in_flight, (turnover, turnover + 8.0 * held), now)
        } else {
            Window::new(now)
        };
    }

    /// Forms the first baseline. Returns whether it is still forming.
    fn warm_up(&mut self, tick: &Measurement, now: Micros) -> bool {
        if self.baseline.is_none() && tick.in_flight > 0.0 {
            self.warm_up
                .get_or_insert((now + WARM_UP, Samples::default()));
        }
        self.warm_up.take_if(|(until, _)| now >= *until);
        self.baseline = self.baseline.or(tick.samples.latency());
        if let Some((fastest, baseline)) = tick.samples.min_latency.zip(self.baseline) {
            self.is_congested = fastest > TARGET * baseline;
        }
        let Some((_, samples)) = self
            .warm_up
            .as_mut()
            .filter(|_| self.is_slow_start && !self.is_congested)
        else {
            return false;
        };
        samples.add(&tick.samples);
        (self.baseline, self.dispersion) = (samples.latency(), samples.dispersion());
        true
    }

    fn set(&mut self, limit: f64, reason: LimitReason) {
        let before = self.permits();
        self.limit = limit.clamp(self.bounds.0, self.bounds.1);
        if self.permits() != before {
            self.reason = reason;
        }
    }

    /// The window's latency relative to the baseline.
    fn ratio(&self) -> f64 {
        self.window
            .samples
            .latency()
            .zip(self.baseline)
            .map_or(1.0, |(latency, baseline)| latency / baseline)
    }

    fn dispersion(&self) -> f64 {
        self.dispersion.max(self.window.samples.dispersion())
    }

    /// The relative standard error of the window's latency. The added term keeps a few equal samples
    /// from looking exact.
    fn error(&self) -> f64 {
        let count = f64::from(self.window.samples.succeeded.max(1));
        ((self.dispersion() + 0.1 / count) / count).sqrt()
    }

    /// The seconds in which the requests in flight are replaced. Slow ones dominate among them.
    fn turnover(&self) -> f64 {
        self.baseline.unwrap_or(0.0) * (1.0 + self.ratio().max(1.0) * self.dispersion())
    }

    /// Whether the error rate is above its baseline by more than chance explains.
    fn has_new_errors(&self) -> bool {
        let samples = &self.window.samples;
        let tolerated = (self.baseline_error_rate + ERROR_MARGIN) * samples.finished();
        samples.errors() > tolerated + 2.0 * tolerated.sqrt() + 2.0
    }

    fn is_window_complete(&self) -> bool {
        let (samples, length, error) = (&self.window.samples, self.window.seconds(), self.error());
        let is_clear = samples.succeeded >= 20
            && match self.probe {
                // A step far below the knee is expensive.
                Some(probe) => {
                    error <= 2.0 * PRECISION && self.window.goodput() < 0.6 * probe.best_goodput
                }
                None => (self.ratio() / TARGET).ln().abs() > 3.0 * error,
            };
        let is_failing = self.has_new_errors() && (self.probe.is_none() || samples.succeeded == 0);
        samples.finished() >= 3.0
            && self.window.ticks >= 2.0
            && length >= 0.8 * self.turnover()
            && (error <= PRECISION || is_clear || is_failing || length >= MAX_WINDOW_SECONDS)
    }

    /// Ends a window outside a probe.
    fn adjust(&mut self, is_enforced: bool, now: Micros) {
        let (samples, in_flight, ratio) =
            (self.window.samples, self.window.in_flight(), self.ratio());
        let streak = std::mem::take(&mut self.growth_streak);
        if self.has_new_errors() {
            if is_enforced {
                self.start_probe(LimitReason::Errors);
            }
            return;
        }
        let weight = (self.window.seconds() / BASELINE_SECONDS).min(0.5);
        if samples.error_rate() < self.baseline_error_rate / 2.0 {
            self.baseline_error_rate *= 1.0 - weight;
        }
        if samples.succeeded == 0 {
            return;
        }
        if !self.window.demand_exceeds(0.98 * self.limit.round()) {
            self.baseline = self
                .baseline
                .map(|it| it * (1.0 + weight * (ratio.min(3.0) - 1.0)));
            self.is_slow_start |= now > self.saturated_at + SLOW_START_AFTER;
            let wanted = with_headroom(in_flight + 1.0);
            if ratio < UNCONGESTED && samples.error_rate() < ERROR_MARGIN {
                self.grow(with_headroom(in_flight / self.window.lag() + 1.0));
            } else if ratio > PLAUSIBLE.end && 2.0 * wanted.max(INITIAL) < self.limit {
                self.set(2.0 * wanted.max(INITIAL), LimitReason::Latency);
            }
            return;
        }
        self.saturated_at = now;
        // The service may have become faster or slower, which changes its baseline.
        let (margin, goodput) = (1.0 + 2.0 * self.error(), self.window.goodput());
        if goodput > 1.2 * margin * self.probed_goodput
            || ratio > TARGET && 1.2 * margin * goodput < self.probed_goodput
        {
            self.next_probe = now;
        }
        let is_overloaded = self.window.demand_exceeds(1.25 * self.limit);
        // A probe says nothing new while the limit is known to be below the knee.
        let is_due = now >= self.next_probe && ratio >= UNCONGESTED + self.error();
        if !is_enforced {
            self.set(TARGET * in_flight / ratio, LimitReason::Latency);
        } else if (is_overloaded || self.is_congested)
            && ratio > PLAUSIBLE.end * (1.0 + self.error())
        {
            self.start_probe(LimitReason::Latency);
        } else if is_overloaded && is_due {
            self.start_probe(LimitReason::Probe);
        } else if ratio * margin * self.window.lag() < PLAUSIBLE.start {
            self.baseline = self.baseline.map(|it| it * (ratio * margin).max(0.5));
            self.next_probe = now;
        } else if ratio < UNCONGESTED {
            self.growth_streak = streak + 1;
            let gain = if streak < 3 {
                TARGET / ratio.max(1.0)
            } else {
                1.6
            };
            self.grow(self.limit + (in_flight * (gain - 1.0)).max(1.0));
        } else if ratio > TARGET {
            self.set(
                self.limit - GAIN * in_flight * (1.0 - TARGET / ratio),
                LimitReason::Latency,
            );
        } else if samples.error_rate() < ERROR_MARGIN {
            self.grow(self.limit + GAIN * in_flight * (TARGET / ratio - 1.0));
        }
    }

    fn grow(&mut self, wanted: f64) {
        self.error_threshold.take_if(|it| self.limit > 1.1 * *it);
        let safe = self.error_threshold.map_or(f64::MAX, |it| PROBE_DEPTH * it);
        // A limit that is far from used is untested.
        let highest = safe
            .clamp(1.03 * self.limit, 2.0 * self.limit)
            .min(2.0 * with_headroom(self.window.in_flight() + 1.0));
        self.set(wanted.min(highest).max(self.limit), LimitReason::Demand);
    }

    fn start_probe(&mut self, reason: LimitReason) {
        self.is_slow_start = false;
        let best_goodput = self.window.goodput() / self.window.lag();
        self.descend(
            Probe {
                reason,
                limit_before: self.limit,
                best_goodput,
            },
            5.0,
        );
    }

    /// Steps below the knee, assuming that the limit is at most `max_excess` times the knee.
    fn descend(&mut self, probe: Probe, max_excess: f64) {
        let mut limit = PROBE_DEPTH * self.limit.min(with_headroom(self.window.in_flight()));
        if probe.reason != LimitReason::Errors || self.is_congested {
            let excess = self.ratio() * self.window.lag().min(2.0) / (1.0 + self.error());
            limit /= excess.clamp(1.0, max_excess);
        }
        self.set(limit.min(self.limit - 1.0), probe.reason);
        self.probe = Some(probe);
    }

    fn continue_probe(&mut self, mut probe: Probe, now: Micros) {
        let (samples, goodput) = (self.window.samples, self.window.goodput());
        self.saturated_at = now;
        self.next_probe = now + (PROBE_SPACING * (now - self.changed_at)).max(MIN_PROBE_INTERVAL);
        let is_for_errors = probe.reason == LimitReason::Errors;
        if is_for_errors && samples.error_rate() < self.baseline_error_rate + ERROR_MARGIN {
            self.error_threshold = Some(self.limit / PROBE_DEPTH);
            return;
        }
        probe.best_goodput = probe.best_goodput.max(goodput);
        if goodput >= PROBE_GOODPUT * probe.best_goodput && self.limit > self.bounds.0 {
            return self.descend(probe, 1.5);
        }
        let Some(latency) = samples.latency() else {
            // Nothing succeeds, so there is nothing to measure yet.
            return self.descend(probe, 1.0);
        };
        // Two measurements that agree are averaged.
        let previous = self
            .baseline
            .filter(|_| self.ratio().ln().abs() < 2.0 * self.error());
        let baseline = latency.midpoint(previous.unwrap_or(latency));
        (self.baseline, self.probed_goodput) = (Some(baseline), probe.best_goodput);
        if is_for_errors {
            self.baseline_error_rate = samples.error_rate();
            return self.set(probe.limit_before, probe.reason);
        }
        self.reason = LimitReason::Latency;
        let knee = probe.best_goodput / samples.goodput_per_permit() * baseline / latency;
        // Some permits are always reserved, or on their way to another member.
        let unused = (self.limit - self.window.in_flight()).max(0.0);
        self.set(
            (TARGET * knee + unused).min(TARGET * probe.limit_before),
            LimitReason::Latency,
        );
    }
}
