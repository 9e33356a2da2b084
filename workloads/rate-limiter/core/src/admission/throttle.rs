//! Follows one load signal, by multiplicative steps of a rate factor and of a cap on the limit.

/// Some traffic must pass, or a signal that comes with responses would never recover.
const MIN_SCALE: f64 = 0.01;
/// The bounds of one step.
const MIN_STEP: f64 = 0.5;
const MAX_STEP: f64 = 1.25;

/// The restriction that one signal imposes.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct Throttle {
    /// The factor on rate rules, at most 1.
    #[prost(double, tag = "1", default = "1")]
    pub scale: f64,
    /// The cap on the concurrency limit.
    #[prost(double, optional, tag = "2")]
    pub ceiling: Option<f64>,
    /// The previous sample.
    #[prost(double, tag = "3")]
    pressure: f64,
}

impl Throttle {
    /// Applies a sample. `pressure` is the signal divided by its target, and 0 without a signal.
    pub fn update(&mut self, pressure: f64, limit: f64) {
        let previous = std::mem::replace(&mut self.pressure, pressure);
        // A backlog such as consumer lag stays above its target while it drains.
        if pressure > 1.0 && pressure < 0.95 * previous {
            return;
        }
        let step = 1.0 / pressure.clamp(1.0 / MAX_STEP, 1.0 / MIN_STEP);
        self.scale = (self.scale * step).clamp(MIN_SCALE, 1.0);
        self.ceiling = if step < 1.0 {
            Some(limit * step)
        } else {
            self.ceiling
                .map(|it| it * step)
                .filter(|it| *it < 2.0 * limit)
        };
    }
}
