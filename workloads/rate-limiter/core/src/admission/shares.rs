//! Divides a concurrency limit between members, by priority and in proportion to demand.

/// Demand below this many permits counts as none.
const MIN_DEMAND: f64 = 0.01;
/// A permit is idle while it moves, so rounding favours the member that has it by this much.
const HYSTERESIS: f64 = 0.4;

/// One member's input to [`divide`].
pub(super) struct Claim<'a> {
    /// The permits that it could use, by priority.
    pub demand: &'a [f64],
    /// Its previous result.
    pub current: u32,
}

/// Returns shares that add up to `limit`. With fewer permits than busy members, `turn` rotates
/// them.
pub(super) fn divide(limit: u32, claims: &[Claim<'_>], turn: usize) -> Vec<u32> {
    let totals: Vec<f64> = claims.iter().map(|it| it.demand.iter().sum()).collect();
    let mut busy: Vec<_> = (0..claims.len())
        .filter(|at| totals[*at] >= MIN_DEMAND)
        .collect();
    let first = turn % busy.len().max(1);
    busy.rotate_left(first);
    busy.sort_by_key(|at| totals[*at] < 0.5);
    busy.truncate(limit as usize);

    let mut exact = vec![0.0; claims.len()];
    let mut left = f64::from(limit);
    let priorities = claims.iter().map(|it| it.demand.len()).max().unwrap_or(0);
    for priority in 0..priorities {
        let demand = claims
            .iter()
            .map(|it| it.demand.get(priority).copied().unwrap_or(0.0));
        let wanted: f64 = demand.clone().sum();
        let given = wanted.min(left);
        if given > 0.0 {
            exact
                .iter_mut()
                .zip(demand)
                .for_each(|(share, demand)| *share += given * demand / wanted);
            left -= given;
        }
    }
    // Spare permits absorb bursts, whose size grows with the square root of the demand.
    let weights = totals.iter().map(|total| (total + 0.1).sqrt());
    let sum: f64 = weights.clone().sum();
    exact
        .iter_mut()
        .zip(weights)
        .for_each(|(share, weight)| *share += left * weight / sum);

    // Start low enough that every busy member can get one permit.
    let part = 1.0 - busy.len() as f64 / f64::from(limit.max(1));
    let mut shares: Vec<_> = exact.iter().map(|share| (share * part) as u32).collect();
    busy.iter().for_each(|at| shares[*at] = shares[*at].max(1));
    for _ in shares.iter().sum()..limit {
        let deficit = |at: &usize| {
            let bonus = if shares[*at] < claims[*at].current {
                HYSTERESIS
            } else {
                0.0
            };
            exact[*at] - f64::from(shares[*at]) + bonus
        };
        let Some(at) = (0..claims.len()).max_by(|a, b| deficit(a).total_cmp(&deficit(b))) else {
            break;
        };
        shares[at] += 1;
    }
    shares
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn shares(limit: u32, demand: &[[f64; 2]], turn: usize) -> Vec<u32> {
        let claims: Vec<_> = demand
            .iter()
            .map(|demand| Claim { demand, current: 0 })
            .collect();
        divide(limit, &claims, turn)
    }

    #[test]
    fn shares_follow_priority_and_then_demand() {
        assert_eq!(
            shares(100, &[[0.0, 900.0], [0.0, 100.0], [0.0; 2]], 0),
            [90, 10, 0]
        );
        assert_eq!(shares(100, &[[0.0, 900.0], [60.0, 0.0]], 0), [40, 60]);
        assert_eq!(shares(9, &[[0.0; 2]; 3], 0), [3, 3, 3]);
        assert_eq!(shares(1, &[[1.0; 2]; 3], 4), [0, 1, 0]);
    }

    proptest! {
        #[test]
        fn shares_add_up_to_the_limit(limit in 1..300_u32, demand in prop::collection::vec([0.0..9.0, 0.0..99.0], 1..20)) {
            prop_assert_eq!(shares(limit, &demand, 0).iter().sum::<u32>(), limit);
        }
    }
}
