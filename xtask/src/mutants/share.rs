//! The share of a sample of mutants that was killed, and what it says about all mutants.

use std::fmt;

use anyhow::{Result, ensure};

/// A run fails if it shows that the share of all mutants is below this.
const MIN_SHARE: f64 = 0.7;
/// In standard deviations: the 95 % interval that is reported.
const REPORTED_WIDTH: f64 = 1.96;
/// With a true share of [`MIN_SHARE`], about one sample in 700 is this far below it.
const FAILING_WIDTH: f64 = 3.0;

/// The result of a sample that is not empty.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    pub killed: usize,
    pub tried: usize,
}

impl Share {
    /// Fails only if chance cannot explain how low the share is.
    pub fn check(self) -> Result<()> {
        let (_, highest) = self.interval(FAILING_WIDTH);
        ensure!(
            highest >= MIN_SHARE,
            "the tests kill less than {:.0} % of all mutants: test the rules that the survivors break",
            100.0 * MIN_SHARE
        );
        Ok(())
    }

    /// The Wilson score interval.
    fn interval(self, z: f64) -> (f64, f64) {
        let (killed, tried) = (self.killed as f64, self.tried as f64);
        let centre = (killed + z * z / 2.0) / (tried + z * z);
        let radius = z * (killed * (tried - killed) / tried + z * z / 4.0).sqrt() / (tried + z * z);
        (centre - radius, centre + radius)
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (lowest, highest) = self.interval(REPORTED_WIDTH);
        write!(
            f,
            "killed: {:.0} % (95 % confidence interval: {:.0} to {:.0} %)",
            100.0 * self.killed as f64 / self.tried as f64,
            100.0 * lowest,
            100.0 * highest
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_share_fails_only_in_a_sample_that_is_large_enough() {
        let share = |killed, tried| Share { killed, tried };
        assert!(share(6, 10).check().is_ok());
        assert!(share(60, 100).check().is_ok());
        assert!(share(600, 1000).check().is_err());
        assert_eq!(
            share(74, 100).to_string(),
            "killed: 74 % (95 % confidence interval: 65 to 82 %)"
        );
    }
}
