//! Demo: a GeoStore region is cut off, both sides keep accepting writes, and the writes merge when the partition heals.

use serde_json::json;

use super::regions::{assert_value, regions, wait_converged};
use crate::harness::{Assertion, Harness};

const ROUNDS: u64 = 10;

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let regions = regions(harness).await?;
    let [eu, us, ap] = &regions;
    let cut = ap.cut_off([eu, us])?;
    harness.say("ap is cut off from eu and us; every region counts one visit per round");
    for _ in 0..ROUNDS {
        let mut values = Vec::new();
        for region in &regions {
            region
                .write(&[json!({ "op": "increment", "key": "visits" })])
                .await?;
        }
        harness.pause(2).await;
        for region in &regions {
            values.push(format!(
                "{} {:>2}",
                region.name,
                region.value("visits").await?.to_string()
            ));
        }
        let divergence = eu.divergence_ms().await?;
        harness.say(format!(
            "    visits: {}; divergence {divergence} ms",
            values.join(", ")
        ));
    }
    let connected = async || Ok((us.value("visits").await? == 2 * ROUNDS).then_some(()));
    harness.wait("us has the writes of eu", connected).await?;
    let rule = "the cut-off region accepted its own writes and received no others";
    let mut assertions = vec![assert_value(&regions[2..], "visits", &json!(ROUNDS), rule).await?];
    let reported = [eu.divergence_ms().await?, ap.divergence_ms().await?];
    let text = format!("both sides reported the divergence: {reported:?} ms");
    assertions.push(Assertion::new(!reported.contains(&0), text));

    cut.heal()?;
    harness.say("the partition is healed");
    wait_converged(harness, &regions).await?;
    harness.say("the divergence is zero");
    assertions.push(
        assert_value(
            &regions,
            "visits",
            &json!(3 * ROUNDS),
            "every region has every visit",
        )
        .await?,
    );
    Ok(assertions)
}
