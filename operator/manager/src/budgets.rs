//! What Prometheus says of the resources' objectives, by our own rules.

use std::future;
use std::time::Duration;

use http::Uri;
use quorate_client::{Answers, Client, Error, Resolver, Timeouts};
use quorate_plan::slo::BUDGETS;

/// So often it is asked, for all resources at once.
const EVERY: Duration = Duration::from_secs(15);

/// Asks for ever, if there is somebody to ask.
///
/// # Errors
/// When there can be no client.
pub(crate) async fn keep(answers: &Answers, prometheus: Option<&Uri>) -> anyhow::Result<()> {
    let Some(prometheus) = prometheus else {
        return future::pending().await;
    };
    let client = Client::new(Resolver::System, None, Timeouts::default())?;
    let failed =
        |error: Error| tracing::warn!(%error, "nobody knows how it stands with objectives");
    answers
        .keep(&client, &prometheus.to_string(), &BUDGETS, EVERY, failed)
        .await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::process::{Child, Command, Stdio};
    use std::time::Instant;

    use quorate_plan::Budget;
    use quorate_plan::slo::budget;
    use serde_json::json;

    use super::*;

    struct Prometheus(Child);

    impl Drop for Prometheus {
        fn drop(&mut self) {
            self.0.kill().unwrap();
            self.0.wait().unwrap();
        }
    }

    #[tokio::test]
    async fn a_real_prometheus_is_understood() {
        let folder = tempfile::tempdir().unwrap();
        let labels = |name: &str| json!({ "kind": "Cache", "namespace": "a", "name": name, "severity": "page" });
        let left = |name: &str, expr: &str| json!({ "record": "quorate:budget_left:ratio", "labels": labels(name), "expr": expr });
        let rules = [
            left("calm", "vector(0.75)"),
            left("burning", "vector(-2.5)"),
            left("quiet", "vector(NaN)"),
            json!({ "alert": "QuorateRequestsFail", "labels": labels("burning"), "expr": "vector(1)" }),
        ];
        let rules = json!({ "groups": [{ "name": "all", "interval": "1s", "rules": rules }] });
        let configuration = json!({ "rule_files": ["rules.json"] });
        for (name, content) in [("rules.json", rules), ("prometheus.json", configuration)] {
            std::fs::write(folder.path().join(name), content.to_string()).unwrap();
        }
        let free = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = free.local_addr().unwrap();
        drop(free);
        let prometheus = Command::new("prometheus")
            .args(["--config.file=prometheus.json", "--log.level=error"])
            .arg("--storage.tsdb.path=data")
            .arg(format!("--web.listen-address={address}"))
            .current_dir(folder.path())
            .stdin(Stdio::null())
            .spawn();
        let _prometheus = Prometheus(prometheus.expect("`make test` fetches Debian's prometheus"));

        let url = format!("http://{address}/");
        let answers = Answers::default();
        let client = Client::new(Resolver::System, None, Timeouts::default()).unwrap();
        let often = Duration::from_millis(100);
        let kept = answers.keep(&client, &url, &BUDGETS, often, |_| {});
        let of = |name| answers.lately(|said| budget("Cache", "a", name, said));
        let understood = async {
            let begun = Instant::now();
            while of("burning").is_none_or(|budget| !budget.burns) {
                assert!(begun.elapsed() < Duration::from_secs(60), "{answers:?}");
                tokio::time::sleep(often).await;
            }
        };
        tokio::select! {
            () = kept => {}
            () = understood => {}
        }
        let calm = Budget {
            left: 0.75,
            burns: false,
        };
        assert_eq!(of("calm"), Some(calm));
        assert_eq!(
            of("burning"),
            Some(Budget {
                left: -2.5,
                burns: true
            })
        );
        assert_eq!(of("quiet"), None);
    }
}
