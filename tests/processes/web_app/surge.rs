//! Rollouts of a WebApp with one replica.

use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};

/// It listens on all addresses and dies at SIGTERM. Its responses are slow, so that a request is
/// nearly always open.
const SERVER: &str = "
import http.server, sys, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(0.3)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(sys.argv[2].encode())
http.server.ThreadingHTTPServer(('', int(sys.argv[1])), Handler).serve_forever()
";

fn spec(port: &str, text: &str) -> Value {
    json!({ "replicas": 1, "port": 18_472, "command": ["python3", "-c", SERVER, port, text] })
}

#[test]
fn a_single_replica_serves_every_request_during_a_rollout() -> Result<()> {
    let host = LocalHost::start("WebApp")?;
    host.create(spec("$(PORT)", "first"))?;
    let urls = host.endpoints()?;
    let request = || host.sh(&format!("curl -fsS -m 60 {}", urls[0]));
    ensure!(request()? == "first");

    host.apply(spec("$(PORT)", "second"))?;
    let started = Instant::now();
    // No retries: one failed request fails the test.
    loop {
        let text = request()?;
        let status = host.resource()?["status"].take();
        let is_done = status["observedGeneration"] == 2
            && status["rollout"].is_null()
            && status["replicas"] == 1;
        if is_done && text == "second" && host.endpoints()? == urls {
            break;
        }
        ensure!(started.elapsed() < DEADLINE, "{status}");
    }

    // A program with a fixed port cannot run twice, and must still be replaced.
    host.create(spec("18472", "third"))?;
    ensure!(request()? == "third");
    Ok(())
}
