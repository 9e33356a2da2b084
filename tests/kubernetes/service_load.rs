//! HTTP clients that use a resource's Service, as an application in the cluster does.

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use quorate_testkit::Credentials;

use crate::cluster::{Cluster, run, skipped, wait};

/// Only the nodes have kube-proxy's rules.
pub const NODE_NETWORK: &str = "--net=/run/netns/quorate-node1";

/// Runs `change` while each client repeats its request to the Service's first port. Every request
/// must succeed without a retry. A client is a path, with curl's globbing, and curl's options.
pub fn fails_no_request(
    cluster: &Cluster,
    service: &str,
    credentials: &Credentials,
    clients: &[(&str, &[&str])],
    change: impl FnOnce() -> Result<()> + Send,
) -> Result<()> {
    if skipped("clients of a Service") {
        return change();
    }
    let spec = cluster.get(&["service", service])?["spec"].take();
    let address = spec["clusterIP"].as_str().context("no cluster IP")?;
    let scheme = if credentials.ca_file.is_some() {
        "https"
    } else {
        "http"
    };
    let url = format!("{scheme}://{address}:{}", spec["ports"][0]["port"]);
    // kube-proxy lags up to a second behind a resource that has only just become Ready.
    wait("the Service answers", || {
        let mut request = curl(credentials, &url);
        request.args(["--max-time", "2"]);
        run(request).map(Some)
    })?;
    let is_done = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let mut running = Vec::new();
        for (path, options) in clients {
            let url = format!("{url}{path}");
            running.push(scope.spawn(move || repeat(credentials, &url, options, is_done)));
        }
        // On its own thread, so that a panic also stops the clients.
        let changed = scope.spawn(change).join();
        is_done.store(true, Ordering::Relaxed);
        changed.expect("the change panicked")?;
        running
            .into_iter()
            .try_for_each(|client| client.join().expect("a client panicked"))
    })
}

fn curl(credentials: &Credentials, url: &str) -> Command {
    let mut command = Command::new("nsenter");
    command
        .args([NODE_NETWORK, "curl"])
        .args(credentials.curl_arguments(url));
    command
}

fn repeat(
    credentials: &Credentials,
    url: &str,
    options: &[&str],
    is_done: &AtomicBool,
) -> Result<()> {
    let (mut total, mut failed) = (0, 0);
    while !is_done.load(Ordering::Relaxed) {
        let output = curl(credentials, url)
            .args(["--max-time", "30", "--rate", "10/s"])
            .args(["--write-out", "%{errormsg} status %{http_code}\n"])
            .args(options)
            .output()?;
        let results = String::from_utf8_lossy(&output.stdout);
        ensure!(!results.is_empty(), "curl did not run: {output:?}");
        for result in results.lines() {
            total += 1;
            if !result.ends_with("status 200") && !result.ends_with("status 204") {
                failed += 1;
                println!("{url}, request {total}: {result}");
            }
        }
    }
    println!("{url}: {failed} of {total} requests failed");
    ensure!(
        total > 0 && failed == 0,
        "{url}: {failed} of {total} requests failed"
    );
    Ok(())
}
