//! The alerts that fire before a full volume stops writes.

use quorate_api::quantity;
use quorate_wire::group_limits::FREE_SPACE_RESERVE_BYTES;

use super::alert_spec::{AlertCondition, AlertSpec};
use super::rules::Severity;
use super::series::Series;
use crate::pool::Pool;

/// The share of a volume that is still writable when `QuorateDiskFull` fires.
const HEADROOM_PERCENT: u128 = 5;

/// The free space below which a kind's members refuse writes.
#[derive(Clone, Copy, Debug)]
pub struct DiskReserve {
    /// The gauge of a member's free bytes.
    pub metric: &'static str,
    /// The size of the reserve.
    pub bytes: i64,
}

impl DiskReserve {
    /// The default of a Raft group.
    pub const GROUP: Self = Self {
        metric: "quorate_group_free_bytes",
        bytes: FREE_SPACE_RESERVE_BYTES.default,
    };

    /// A page shortly before the reserve is reached, and a ticket days before.
    pub(crate) fn alerts(self, pools: &[Pool]) -> [AlertSpec; 2] {
        let sizes = pools
            .iter()
            .filter_map(|pool| quantity::whole(&pool.storage.as_ref()?.size));
        let headroom = sizes.min().map_or(0, |size| size * HEADROOM_PERCENT / 100);
        let reserve = self.bytes;
        let threshold = reserve.saturating_add(i64::try_from(headroom).unwrap_or(i64::MAX));
        let full = AlertSpec {
            name: "QuorateDiskFull",
            severity: Severity::Page,
            series: Series::of(self.metric),
            by: &["pod"],
            when: AlertCondition::Below(threshold),
            minutes: 1,
            summary: format!(
                "{{{{ $labels.pod }}}} has less than {threshold} bytes of free disk space. It rejects writes below {reserve}"
            ),
        };
        let fills = AlertSpec {
            name: "QuorateDiskFills",
            severity: Severity::Ticket,
            when: AlertCondition::WillBeBelow(reserve),
            minutes: 60,
            summary: "the volume of {{ $labels.pod }} is predicted to fill up within four days"
                .into(),
            ..full.clone()
        };
        [full, fills]
    }
}
