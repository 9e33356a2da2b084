//! The lag of a GeoStore's members: the age of the oldest update that their region lacks.

use quorate_wire::geo_store::GeoStoreMemberStatus;
use serde_json::Value;

use crate::status::fields::items;
use crate::status::member_row::{Lag, MemberRow};

pub(super) fn set_region_lag(resource: &Value, rows: &mut [MemberRow]) {
    if resource["kind"] != "GeoStore" {
        return;
    }
    let recorded = |list: &str, name: &str| {
        items(&resource["status"][list])
            .iter()
            .find(|entry| entry["name"] == name)
    };
    let statuses = rows
        .iter()
        .filter_map(MemberRow::kind_status::<GeoStoreMemberStatus>);
    let divergence: Vec<_> = statuses.flat_map(|status| status.divergence).collect();
    for row in rows {
        let region = match row.kind_status::<GeoStoreMemberStatus>() {
            Some(status) => {
                row.role = Some("Replica".into());
                if !status.unreachable.is_empty() {
                    row.problems
                        .push(format!("cannot reach {}", status.unreachable.join(", ")));
                }
                if let Some(count @ 1..) = status.unmigrated_partitions {
                    let label = "partitions without hash tags".to_owned();
                    row.details.push((label, count.to_string()));
                }
                // The regions of other resources have no row.
                let remote = status
                    .divergence
                    .iter()
                    .filter(|it| recorded("regions", &it.to).is_none());
                row.details.extend(remote.map(|it| {
                    (
                        format!("lag of {}", it.to),
                        Lag::Milliseconds(it.age_ms).to_string(),
                    )
                }));
                Some(status.region)
            }
            None => recorded("members", &row.name)
                .and_then(|it| it["region"].as_str())
                .map(str::to_owned),
        };
        let age = region.and_then(|region| {
            let ages = divergence
                .iter()
                .filter(|it| it.to == region)
                .map(|it| it.age_ms);
            ages.max()
                .or_else(|| recorded("regions", &region)?["divergenceMs"].as_u64())
        });
        row.lag = age.map(Lag::Milliseconds);
    }
}
