//! Cache demo: resharding under load. Checks how many hash slots move and how evenly they are spread.

use std::collections::BTreeMap;

use anyhow::Context;
use quorate_net_client::redis::{Connection, Reply};

use super::load::{Load, members};
use crate::harness::{Assertion, Harness};

const SLOTS: usize = 16384;
/// Slots per character of a bar.
const SLOTS_PER_CHAR: usize = 256;

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let load = Load::start(harness).await?;
    harness.say("keys hash to 16384 slots on three shards; eight clients write continuously");
    let mut before = SlotMap::of(harness).await?;
    before.draw(harness);
    let mut assertions = Vec::new();
    // The brief demo only adds one shard.
    for shards in &[4, 5, 3][..if harness.brief { 1 } else { 3 }] {
        harness.pause(5).await;
        let from = load.recorder.now();
        harness.say(format!("scaling to {shards} shards"));
        harness.scale(*shards).await?;
        harness.wait_ready().await?;
        let count = usize::try_from(*shards)?;
        // The queried member may learn the new slot map slightly later.
        let shared = harness.wait("the slots are rebalanced", async || {
            let now = SlotMap::of(harness).await?;
            let [is_even, _] = now.check(&before, count);
            Ok(is_even.holds.then_some(now))
        });
        let now = shared.await?;
        let to = load.recorder.now();
        harness.say(format!(
            "{} writes during resharding; at most {:.2} s passed without one",
            load.recorder.acknowledged(from, to).1,
            load.recorder.longest_without_writes(from, to) as f64 / 1e6
        ));
        now.draw(harness);
        assertions.extend(now.check(&before, count));
        before = now;
    }
    assertions.extend(load.verify().await?);
    Ok(assertions)
}

/// The owner of each slot.
struct SlotMap(Vec<String>);

impl SlotMap {
    async fn of(harness: &Harness) -> anyhow::Result<Self> {
        let members = members(harness).await?;
        let mut connection = Connection::open(members.first().context("a member")?).await?;
        // Each entry is the first slot, the last slot, and the nodes with the primary first.
        let response = connection.call(&["CLUSTER", "SLOTS"]).await?;
        let pods = harness.pods();
        let mut slots = vec![String::new(); SLOTS];
        for range in response.items() {
            let [first, last, primary, ..] = range.items() else {
                continue;
            };
            let slot = |end: &Reply| usize::try_from(end.integer()?).ok();
            let ends = [first, last].map(slot);
            let [Some(first), Some(last)] = ends else {
                continue;
            };
            let address = primary.items().first().map(Reply::text);
            let pod = pods
                .iter()
                .find(|pod| pod["status"]["podIP"].as_str() == address);
            let name = pod.and_then(|pod| pod["metadata"]["name"].as_str());
            let owner = name.or(address).context("a slot range has no owner")?;
            let range = slots
                .get_mut(first..=last)
                .context("a slot range is out of bounds")?;
            range.fill(owner.to_owned());
        }
        Ok(Self(slots))
    }

    fn sizes(&self) -> BTreeMap<&str, usize> {
        let mut sizes = BTreeMap::new();
        for owner in &self.0 {
            *sizes.entry(owner.as_str()).or_default() += 1;
        }
        sizes
    }

    fn draw(&self, harness: &Harness) {
        for (owner, size) in self.sizes() {
            harness.say(format!(
                "    {owner:<12} {size:>5} {}",
                "#".repeat(size / SLOTS_PER_CHAR)
            ));
        }
    }

    /// Checks balance and movement after scaling from `before` to `shards` shards.
    fn check(&self, before: &Self, shards: usize) -> [Assertion; 2] {
        let sizes = self.sizes();
        let (min, max) = (sizes.values().min(), sizes.values().max());
        let (min, max) = (min.copied().unwrap_or(0), max.copied().unwrap_or(0));
        let is_whole = sizes.len() == shards && !sizes.contains_key("");
        let moved = self.0.iter().zip(&before.0);
        let moved = moved.filter(|(now, before)| now != before).count();
        // The minimum is the share of the added or removed shards.
        let more = shards.max(before.sizes().len());
        let must = SLOTS * shards.abs_diff(before.sizes().len()) / more;
        let percent = |slots: usize| 100.0 * slots as f64 / SLOTS as f64;
        [
            Assertion::new(
                is_whole && max * 100 <= min * 105,
                format!("each of {shards} shards has between {min} and {max} slots"),
            ),
            Assertion::new(
                moved <= must + SLOTS / 50,
                format!(
                    "{:.1} % of the slots moved; the minimum is {:.1} %",
                    percent(moved),
                    percent(must)
                ),
            ),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ring(sizes: &[(&str, usize)]) -> SlotMap {
        let owned = sizes
            .iter()
            .flat_map(|(owner, size)| vec![(*owner).to_owned(); *size]);
        SlotMap(owned.collect())
    }

    #[test]
    fn imbalance_and_excess_movement_are_detected() {
        let holds = |ring: &SlotMap, before: &SlotMap, shards| {
            let assertions = ring.check(before, shards);
            assertions.map(|assertion| assertion.holds)
        };
        let one = ring(&[("a", SLOTS)]);
        let two = ring(&[("a", SLOTS / 2), ("b", SLOTS / 2)]);
        assert_eq!(holds(&two, &one, 2), [true, true]);
        assert_eq!(holds(&one, &two, 1), [true, true]);
        assert_eq!(holds(&one, &one, 2), [false, true]);
        let swapped = ring(&[("b", SLOTS / 2), ("a", SLOTS / 2)]);
        assert_eq!(holds(&swapped, &two, 2), [true, false]);
        let uneven = ring(&[("a", 10_000), ("b", SLOTS - 10_000)]);
        assert_eq!(holds(&uneven, &one, 2), [false, true]);
        let open = ring(&[("", SLOTS / 2), ("b", SLOTS / 2)]);
        assert_eq!(holds(&open, &open, 2), [false, true]);
    }
}
