//! Tests of a RaftCluster member's startup errors and their messages.

use std::net::TcpListener;

use crate::cluster::{Cluster, Member, binary};

/// Runs a member that must fail to start, and returns its exit code and log.
async fn refused(member: &mut Member) -> (Option<i32>, String) {
    std::fs::remove_file(&member.log).ok();
    member.start();
    let ended = member.wait_exit().await;
    (ended.code(), member.logged())
}

#[test]
fn version_and_help_and_configuration_are_printed() {
    let run = |flags: &[&str]| {
        let output = binary().args(flags).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert_eq!(
        run(&["--version"]),
        format!("quorate-raft-cluster {}\n", quorate_raft_cluster::VERSION)
    );
    assert!(run(&["--help"]).contains("--max-value-bytes"));
    let needed = [
        "--cluster=c",
        "--name=n",
        "--data-dir=/d",
        "--bind-address=127.0.0.1",
        "--peer-address=n.p:7071",
        "--print-config",
    ];
    let printed = run(&needed);
    for line in [
        "clientPort: 7070",
        "maxValueBytes: 1048576",
        "logFormat: human",
        "logFilter: info",
    ] {
        assert!(printed.contains(line), "{line} is not in\n{printed}");
    }
}

#[test]
fn all_invalid_settings_are_reported_at_once() {
    let output = binary()
        .args(["--client-port=no", "--colour"])
        .env("QUORATE_BIND_ADDRESS", "here")
        .output()
        .unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(64), "{message}");
    for fragment in [
        "--client-port (QUORATE_CLIENT_PORT, file key clientPort)",
        "'--colour'",
        "--bind-address",
        "--cluster",
        "--data-dir",
        "--peer-address",
    ] {
        assert!(
            message.contains(fragment),
            "{fragment} is not in\n{message}"
        );
    }
}

#[tokio::test]
async fn a_port_in_use() {
    let mut cluster = Cluster::prepare(1, &[]);
    let member = &mut cluster.members[0];
    let _taken = TcpListener::bind(member.at(7072)).unwrap();
    let (code, message) = refused(member).await;
    assert_eq!(code, Some(78), "{message}");
    assert!(
        message.contains("the admin listener")
            && message.contains("the port is in use")
            && message.contains("--admin-port"),
        "{message}"
    );
}

#[tokio::test]
async fn an_address_of_another_machine() {
    let mut cluster = Cluster::prepare(1, &[]);
    let member = &mut cluster.members[0];
    member
        .flags
        .retain(|flag| !flag.starts_with("--bind-address"));
    member.flags.push("--bind-address=192.0.2.1".into());
    let (code, message) = refused(member).await;
    assert!(
        code == Some(78)
            && message.contains("not an address of this machine")
            && message.contains("--bind-address"),
        "{message}"
    );
}

#[tokio::test]
async fn a_folder_of_another_cluster_or_process() {
    let mut cluster = Cluster::start(2, &[]).await;
    let first = cluster.members[0].dir.display().to_string();
    let second = &mut cluster.members[1];
    second.stop(rustix::process::Signal::TERM).await;
    second.flags.retain(|flag| !flag.starts_with("--data-dir"));
    second.flags.push(format!("--data-dir={first}"));
    let (code, message) = refused(second).await;
    assert!(
        code == Some(78) && message.contains("another process uses"),
        "{message}"
    );

    cluster.members[0].stop(rustix::process::Signal::TERM).await;
    let second = &mut cluster.members[1];
    second.flags.retain(|flag| !flag.starts_with("--cluster"));
    second.flags.push("--cluster=c-2".into());
    let (code, message) = refused(second).await;
    assert!(
        code == Some(78)
            && message.contains("belongs to cluster c-1")
            && message.contains("use an empty folder"),
        "{message}"
    );
}

#[tokio::test]
async fn a_folder_that_cannot_be_used() {
    let mut cluster = Cluster::prepare(1, &[]);
    let member = &mut cluster.members[0];
    std::fs::write(&member.dir, "a file").unwrap();
    let (code, message) = refused(member).await;
    assert!(
        code == Some(78) && message.contains("data-dir") && message.contains("cannot be used"),
        "{message}"
    );
}

#[tokio::test]
async fn missing_certificates_are_reported() {
    let mut cluster = Cluster::prepare(1, &["--tls-dir=/nowhere"]);
    let (code, message) = refused(&mut cluster.members[0]).await;
    assert!(
        code == Some(78)
            && message.contains("/nowhere/tls.crt cannot be read")
            && message.contains("ca.crt"),
        "{message}"
    );
}
