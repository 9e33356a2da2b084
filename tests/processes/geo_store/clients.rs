//! Tests GeoStore with the tools that users have: curl, redis-cli and redis-py.

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::store::{DEADLINE, Store, partition, url};
use crate::test_lock::lock_machine;

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/geo-store.yaml");

/// Waits until a command prints this text.
fn wait_printed(store: &Store, command: &str, expected: &str) -> Result<()> {
    store
        .up
        .wait(&format!("`{command}` prints {expected}"), DEADLINE, || {
            let printed = store.sh(command)?;
            ensure!(printed.trim() == expected, "{printed}");
            Ok(true)
        })
}

#[test]
fn the_example_counts_in_three_regions_and_converges_after_a_partition() -> Result<()> {
    quorate_requirements::require!(IPTABLES);
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let mut store = Store::start_with(folder.path(), &["-f", EXAMPLE])?;
    let (inside, outside) = store.split("ap")?;
    let [eu, us, ap] = [&outside[0], &outside[1], &inside[0]].map(url);
    let wait_visits = |endpoint: &str, visits: u32| {
        let expected = format!(r#"{{"type":"pn-counter","value":{visits}}}"#);
        wait_printed(
            &store,
            &format!("curl -sS {endpoint}/v1/keys/visits"),
            &expected,
        )
    };

    for (endpoint, by) in [(&eu, 5), (&us, 3), (&ap, 7)] {
        store.sh(&format!(
            r#"curl -fsS --data '{{"by": {by}}}' {endpoint}/v1/keys/visits/increment"#
        ))?;
    }
    [&eu, &us, &ap]
        .iter()
        .try_for_each(|it| wait_visits(it, 15))?;

    let cut = partition(&inside, &outside)?;
    for (endpoint, by) in [(&eu, 10), (&ap, 100)] {
        store.sh(&format!(
            r#"curl -fsS --data '{{"by": {by}}}' {endpoint}/v1/keys/visits/increment"#
        ))?;
    }
    store.up.wait("the divergence rises", DEADLINE, || {
        let divergence: Value =
            serde_json::from_str(&store.sh(&format!("curl -fsS {us}/divergence"))?)?;
        let mut pairs = divergence["pairs"].as_array().context("no pairs")?.iter();
        Ok(pairs.any(|pair| {
            pair["from"] == "eu" && pair["to"] == "ap" && pair["ageMs"].as_u64() > Some(500)
        }))
    })?;
    wait_visits(&us, 25)?;
    wait_visits(&ap, 115)?;
    let put = |endpoint: &str, level| {
        store.sh(&format!(r#"curl -fsS -X PUT -d '{{"value": "{level}"}}' '{endpoint}/v1/keys/level?write={level}'"#))
    };
    put(&eu, "majority-regions")?;
    ensure!(
        store
            .sh(&format!("curl -fsS {us}/v1/keys/level"))?
            .contains("majority-regions")
    );
    ensure!(put(&eu, "all-regions").is_err());
    cut.heal()?;
    [&eu, &us, &ap]
        .iter()
        .try_for_each(|it| wait_visits(it, 125))?;

    let ended = store.up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    Ok(())
}

/// With one replica per key, the members of `eu` forward about half of the commands.
#[test]
fn redis_cli_and_redis_py_work_against_any_member() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS, PIP);
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let regions = json!([{ "name": "eu", "members": 2, "replicationFactor": 1 }, { "name": "us" }]);
    let spec = json!({ "regions": regions, "strictIsolation": false });
    let store = Store::start(folder.path(), &spec)?;
    let members = store.up.members()?;
    let hosts: Vec<_> = members.iter().map(|it| it.address).collect();
    ensure!(hosts.len() == 3, "{hosts:?}");
    for (number, host) in hosts.iter().enumerate() {
        let commands = format!(r"SET k{number} 0\nINCR k{number}\nGET k{number}\n");
        let printed = store.sh(&format!("printf '{commands}' | redis-cli -h {host}"))?;
        ensure!(printed == "OK\n1\n1\n", "{host}: {printed}");
        let pipeline = format!(
            "import redis; p = redis.Redis('{host}').pipeline(); \
             p.incrby('total', 10).sadd('set', 'kept{number}', 'gone{number}').srem('set', 'gone{number}'); \
             print(p.hset('hash', 'f{number}', {number}).hget('hash', 'f{number}').execute()[1:])"
        );
        let printed = store.sh(&format!(
            "PYTHONPATH='{}' python3 -c \"{pipeline}\"",
            quorate_testkit::redis_py_path()?
        ))?;
        ensure!(
            printed == format!("[2, 1, 1, b'{number}']\n"),
            "{host}: {printed}"
        );
    }
    for host in &hosts {
        for (command, expected) in [
            ("MGET k0 k1 k2 total", r#""1","1","1","30""#),
            ("SMEMBERS set", r#""kept0","kept1","kept2""#),
            ("HGETALL hash", r#""f0","0","f1","1","f2","2""#),
        ] {
            wait_printed(
                &store,
                &format!("redis-cli -h {host} --csv {command}"),
                expected,
            )?;
        }
        let printed = store.sh(&format!("redis-cli -h {host} INCR set"))?;
        ensure!(printed.starts_with("WRONGTYPE"), "{host}: {printed}");
    }
    let read = store.client.read(&url(&members[0]), ["total"])?;
    ensure!(
        read == [json!({ "type": "pn-counter", "value": 30 })],
        "{read:?}"
    );
    Ok(())
}

#[test]
fn a_lock_has_one_winner_until_a_second_region_makes_the_store_refuse_it() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let store = Store::start(folder.path(), &json!({ "regions": [{ "name": "eu" }] }))?;
    let lock = |region: &str| {
        let host = store.member(region)?.address;
        store.sh(&format!("redis-cli -h {host} SETNX lock {region}"))
    };
    ensure!([lock("eu")?, lock("eu")?] == ["1\n", "0\n"]);

    store.change(
        &json!({ "regions": [{ "name": "eu" }, { "name": "us" }] }),
        2,
    )?;
    for region in ["us", "eu"] {
        let printed = lock(region)?;
        ensure!(
            printed.contains("allowMultipleWinners: true"),
            "{region}: {printed}"
        );
    }
    Ok(())
}
