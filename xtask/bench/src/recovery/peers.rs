//! Replaces a member of etcd, Valkey or Kafka, with the data and the load of the Quorate kind. No memory limit applies.

use std::net::IpAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_net_client::http::{Connection, json_body, request};
use quorate_net_client::redis;
use quorate_testkit::commit_log::Kafka;
use serde_json::{Value, json};

use super::protocol::{Protocol, Target};
use super::subject::{Kind, PARTITIONS, Subject, TOPICS};
use super::task::{DEADLINE, WARM_UP, block_on};
use super::writers;
use crate::output::Output;
use crate::process::Process;
use crate::raft_cluster::etcd;
use crate::usage;

const VALKEY_HOSTS: [&str; 3] = ["127.0.79.11", "127.0.79.12", "127.0.79.13"];
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub fn run(subject: &Subject, root: &Path, folder: &Path, out: &mut Output) -> Result<()> {
    let (name, report) = match subject.kind {
        Kind::RaftCluster => ("etcd", replace_etcd(subject, root, folder)?),
        Kind::Cache => ("Valkey", replace_valkey(subject, folder)?),
        Kind::CommitLog => ("Kafka", replace_kafka(subject, folder)?),
        _ => return Ok(()),
    };
    out.line(&format!("{name}, {}\n  {report}", subject.describe()))
}

/// Fills the store, and times `replace` under the steady load. `replace` returns the processes that run afterwards.
fn measure(
    subject: &Subject,
    target: &Target,
    replace: impl FnOnce() -> Result<Vec<i32>>,
) -> Result<String> {
    writers::fill(subject, target)?;
    writers::under_load(subject, target, |waits| {
        std::thread::sleep(WARM_UP);
        waits();
        let started = Instant::now();
        let pids = replace()?;
        let (elapsed, waits) = (started.elapsed(), waits());
        Ok(format!(
            "lost volume: {elapsed:.1?}, RSS afterwards {} MiB, {:.0} writes/s, longest wait {:.2?}",
            usage::rss_max(&pids)? >> 20,
            waits.writes as f64 / elapsed.as_secs_f64(),
            waits.longest,
        ))
    })
}

fn target(protocol: Protocol, hosts: &[&str], port: u16) -> Result<Target> {
    let hosts = hosts.iter().map(|host| host.parse::<IpAddr>());
    Ok(Target {
        protocol,
        hosts: hosts.collect::<Result<_, _>>()?,
        port,
    })
}

fn wait<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        let result = attempt();
        if result.is_ok() || started.elapsed() > DEADLINE {
            return result;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn replace_etcd(subject: &Subject, root: &Path, folder: &Path) -> Result<String> {
    let binary = quorate_cluster::binary(root, "etcd")?;
    let mut members = etcd::start(&binary, folder)?;
    let call = |host: &str, path: &str, body: Value| {
        wait(|| {
            block_on(async {
                let mut connection = Connection::open(&format!("{host}:2379"), false).await?;
                let request = request("POST", path, &[("host", host)], json_body(&body))?;
                let response = connection.send(request).await?;
                ensure!(response.status().is_success(), "{:?}", response.body());
                Ok(serde_json::from_slice::<Value>(response.body())?)
            })
        })
    };
    measure(
        subject,
        &target(Protocol::Etcd, &etcd::HOSTS, 2379)?,
        || {
            let mut follower = None;
            for (index, host) in etcd::HOSTS.iter().enumerate() {
                let mut status = call(host, "/v3/maintenance/status", json!({}))?;
                if status["leader"] != status["header"]["member_id"] {
                    follower = Some((index, status["header"]["member_id"].take()));
                }
            }
            let (index, id) = follower.context("no follower")?;
            let (host, other) = (etcd::HOSTS[index], etcd::HOSTS[(index + 1) % 3]);
            drop(members.remove(index));
            std::fs::remove_dir_all(folder.join(format!("{host}.etcd")))?;
            call(other, "/v3/cluster/member/remove", json!({ "ID": id }))?;
            let urls = json!({ "peerURLs": [format!("http://{host}:2380")] });
            call(other, "/v3/cluster/member/add", urls)?;
            members.push(etcd::start_member(&binary, folder, host, "existing")?);
            // A linearizable read succeeds once the member has caught up.
            call(host, "/v3/kv/range", json!({ "key": "YQ==" }))?;
            members.iter().map(Process::pid).collect()
        },
    )
}

fn replace_valkey(subject: &Subject, folder: &Path) -> Result<String> {
    let start = |host: &str| {
        let data = folder.join(host);
        std::fs::create_dir(&data)?;
        let mut server = Command::new("valkey-server");
        server.args(["--bind", host, "--save", "", "--appendonly", "yes"]);
        if host != VALKEY_HOSTS[0] {
            server.args(["--replicaof", VALKEY_HOSTS[0], "6379"]);
        }
        server.current_dir(data).stdout(Stdio::null());
        Process::start(&mut server, &format!("{host}:6379"))
    };
    let mut servers: Vec<_> = VALKEY_HOSTS.map(start).into_iter().collect::<Result<_>>()?;
    measure(
        subject,
        &target(Protocol::Resp, &VALKEY_HOSTS, 6379)?,
        || {
            let host = VALKEY_HOSTS[2];
            servers.pop();
            std::fs::remove_dir_all(folder.join(host))?;
            servers.push(start(host)?);
            wait(|| {
                block_on(async {
                    let mut replica = redis::Connection::open(&format!("{host}:6379")).await?;
                    let info = replica.call(&["INFO"]).await?;
                    let info = info.text();
                    // Quorate's replica, too, counts as recovered only once its copy is on its disk.
                    let states = ["master_link_status:up", "aof_rewrite_in_progress:0"];
                    ensure!(states.iter().all(|state| info.contains(state)), "{info}");
                    Ok(())
                })
            })?;
            servers.iter().map(Process::pid).collect()
        },
    )
}

fn replace_kafka(subject: &Subject, folder: &Path) -> Result<String> {
    let kafka = Kafka::get()?;
    let properties = format!(
        "num.partitions={PARTITIONS}\ndefault.replication.factor=3\nmin.insync.replicas=2\n"
    );
    let mut brokers = kafka.start_with(folder, 3, &properties, &[])?;
    let hosts = [0, 1, 2].map(Kafka::host);
    let target = target(Protocol::Kafka, &hosts.each_ref().map(String::as_str), 9092)?;
    measure(subject, &target, || {
        kafka.replace(folder, &mut brokers, 2)?;
        wait(|| {
            let topics = target
                .kafka()
                .topics(Some(&TOPICS.map(String::from)), false)?;
            let partitions = topics.iter().flat_map(|topic| &topic.partitions);
            let in_sync = partitions.filter(|it| it.isr.len() == 3).count();
            ensure!(
                in_sync == PARTITIONS * TOPICS.len(),
                "{in_sync} partitions are in sync"
            );
            Ok(())
        })?;
        Ok(brokers.pids())
    })
}
