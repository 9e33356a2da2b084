//! Tests the policy API: its credential, and that overrides are replicated and durable.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::{ADMINISTRATOR, CLIENT, DEADLINE, KIND, call, limit, start, write_manifest};
use crate::test_lock::lock_machine;

const PUT: &str = "PUT policy/overrides/tenant/a%2Fb";

fn spec(replicas: u32) -> Value {
    json!({
        "mode": "Cluster", "replicas": replicas,
        "auth": { "secretName": CLIENT }, "policyApi": { "secretName": ADMINISTRATOR },
        "rules": [
            { "name": "tenant", "by": ["tenant"], "limit": 2, "unit": "Day", "algorithm": "SlidingLog" },
            { "name": "all", "domain": "other", "limit": 1 },
        ],
    })
}

fn expect(url: &str, route: &str, body: &Value, expected: u16) -> Result<Value> {
    let (status, response) = call(url, ADMINISTRATOR, route, body)?;
    ensure!(status == expected, "{route} {body}: {status} {response}");
    Ok(response)
}

#[test]
fn an_override_needs_the_administrator_keeps_usage_and_expires() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let up = start(folder.path(), &spec(1))?;
    let (url, five) = (&up.endpoints(KIND, "demo")?[0], &json!({ "limit": 5 }));
    for route in [
        PUT,
        "GET policy/rules",
        "GET policy/overrides",
        "DELETE policy/overrides/a/b",
    ] {
        ensure!(call(url, CLIENT, route, &Value::Null)?.0 == 401, "{route}");
    }
    expect(url, "POST check", &json!({}), 401)?;
    expect(url, "PUT policy/overrides/none/a", five, 404)?;
    expect(url, "PUT policy/overrides/all/a", five, 400)?;
    expect(url, "PUT policy/overrides/tenant/%0A", five, 400)?;
    for bad in [
        json!({}),
        json!({ "limit": 10_001 }),
        json!({ "limit": 1, "burst": 1 }),
        json!({ "limit": 1, "ttlSeconds": 0 }),
    ] {
        expect(url, PUT, &bad, 400)?;
    }
    ensure!(expect(url, "GET policy/rules", &Value::Null, 200)?["rules"][1]["name"] == "all");

    let allowed = |tenant: &str| {
        let check = json!({ "descriptor": { "tenant": tenant } });
        (0..9)
            .filter(|_| call(url, CLIENT, "POST check", &check).is_ok_and(|it| it.0 == 200))
            .count()
    };
    ensure!(allowed("a/b") == 2);
    expect(url, PUT, five, 200)?;
    ensure!([allowed("a/b"), allowed("c")] == [3, 2]);
    expect(
        url,
        "PUT policy/overrides/tenant/c",
        &json!({ "limit": 9, "ttlSeconds": 1 }),
        200,
    )?;
    up.wait("the override expires", DEADLINE, || {
        Ok(limit(url, "tenant", "c")? == 2)
    })?;

    // The same name under another key is not the same tenant.
    let mut edited = spec(1);
    edited["rules"][0]["by"] = json!(["user"]);
    up.run(&["apply", "-f", &write_manifest(folder.path(), &edited)?])?;
    up.wait("the rule is edited", DEADLINE, || {
        Ok(limit(url, "user", "a/b")? == 2)
    })?;
    let listed =
        || anyhow::Ok(expect(url, "GET policy/overrides", &Value::Null, 200)?["overrides"].take());
    ensure!(
        listed()? == json!([{ "rule": "tenant", "tenant": "a/b", "limit": 5, "active": false }])
    );
    expect(url, &PUT.replace("PUT", "DELETE"), &Value::Null, 204)?;
    ensure!(listed()? == json!([]));
    Ok(())
}

#[test]
#[ignore = "six members, restarted twice: make soak PART=processes/rate-limiter"]
fn overrides_are_replicated_and_survive_the_loss_of_all_processes() -> Result<()> {
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let up = start(folder.path(), &spec(6))?;
    let urls = up.endpoints(KIND, "demo")?;
    // Concurrent writers on the five voters and on the non-voter.
    std::thread::scope(|scope| {
        let writers = urls.iter().cycle().zip(0..120).map(|(url, tenant)| {
            let route = format!("PUT policy/overrides/tenant/{tenant}");
            scope.spawn(move || expect(url, &route, &json!({ "limit": tenant }), 200))
        });
        Vec::from_iter(writers)
            .into_iter()
            .try_for_each(|it| it.join().expect("no panic").map(drop))
    })?;
    up.while_killed(&up.members()?, DEADLINE, || Ok(()))?;
    up.wait(
        "every member and the status have all overrides",
        DEADLINE,
        || {
            for url in &urls {
                ensure!(limit(url, "tenant", "119")? == 119, "{url}");
            }
            let status = &up.get(KIND, "demo")?["status"];
            Ok(status["overrideCount"] == 120 && status["overrides"][1]["limit"] == 1)
        },
    )?;
    up.while_killed(&up.members()?[..3], DEADLINE, || {
        expect(&urls[4], PUT, &json!({ "limit": 1 }), 504)?;
        ensure!(limit(&urls[4], "tenant", "119")? == 119);
        Ok(())
    })
}
