//! The SLO error budgets of all resources, which the operator polls from Prometheus.

use std::future;
use std::time::Duration;

use quorate_client::{Prometheus, QueryCache};
use quorate_engine::Key;
use quorate_plan::ErrorBudget;
use quorate_plan::slo::{BUDGETS, budget};

use crate::settings::FailurePolicy;

const POLL_INTERVAL: Duration = Duration::from_secs(15);

/// The latest budgets. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct ErrorBudgets {
    prometheus: Option<Prometheus>,
    policy: FailurePolicy,
    cache: QueryCache,
}

impl ErrorBudgets {
    pub fn new(prometheus: Option<Prometheus>, policy: FailurePolicy) -> Self {
        let cache = QueryCache::default();
        if prometheus.is_some() {
            cache.enable();
        }
        Self {
            prometheus,
            policy,
            cache,
        }
    }

    /// The budget of a resource; `kind` is as in a manifest.
    pub fn of(&self, kind: &str, key: &Key) -> Option<ErrorBudget> {
        self.cache.read(|results, is_complete| {
            let is_trusted = is_complete || self.policy == FailurePolicy::Ignore;
            budget(kind, &key.namespace, &key.name, results, is_trusted)
        })
    }

    /// Polls Prometheus, if there is one. Never returns.
    pub async fn poll(&self) {
        let Some(prometheus) = &self.prometheus else {
            return future::pending().await;
        };
        let report = |problem: &str| tracing::warn!(problem, "cannot read error budgets");
        self.cache
            .refresh_forever(prometheus, &BUDGETS, POLL_INTERVAL, report)
            .await;
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::process::{Child, Command, Stdio};
    use std::time::Instant;

    use serde_json::json;

    use super::*;

    struct Server(Child);

    impl Drop for Server {
        fn drop(&mut self) {
            self.0.kill().unwrap();
            self.0.wait().unwrap();
        }
    }

    fn key(name: &str) -> Key {
        Key {
            namespace: "a".into(),
            name: name.into(),
        }
    }

    #[test]
    fn without_an_answer_the_budget_is_unknown_unless_failures_are_ignored() {
        let of =
            |prometheus, policy| ErrorBudgets::new(prometheus, policy).of("Cache", &key("demo"));
        let silent = || Some(Prometheus::default());
        let unknown = ErrorBudget {
            remaining: None,
            is_burning: None,
        };
        assert_eq!(of(silent(), FailurePolicy::Fail), Some(unknown));
        assert_eq!(of(silent(), FailurePolicy::Ignore), None);
        assert_eq!(of(None, FailurePolicy::Fail), None);
    }

    #[tokio::test]
    async fn a_real_prometheus_is_understood() {
        quorate_requirements::require!(PROMETHEUS);
        let folder = tempfile::tempdir().unwrap();
        let labels = |name: &str| json!({ "kind": "Cache", "namespace": "a", "name": name, "severity": "page" });
        let left = |name: &str, expr: &str| json!({ "record": "quorate:budget_left:ratio", "labels": labels(name), "expr": expr });
        let rules = [
            left("calm", "vector(0.75)"),
            left("burning", "vector(-2.5)"),
            left("quiet", "vector(NaN)"),
            json!({ "alert": "QuorateRequestsFail", "labels": labels("burning"), "expr": "vector(1)" }),
            json!({ "alert": "QuorateRequestsSlow", "labels": labels("only-paging"), "expr": "vector(1)" }),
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
        let _server = Server(prometheus.expect("`make test` fetches Debian's prometheus"));

        let prometheus = Prometheus::new(format!("http://{address}/"));
        let budgets = ErrorBudgets::new(Some(prometheus.clone()), FailurePolicy::Fail);
        let of = |name| {
            budgets
                .of("Cache", &key(name))
                .map(|budget| (budget.remaining, budget.is_burning))
        };
        let started_at = Instant::now();
        while of("only-paging") != Some((None, Some(true))) {
            assert!(
                started_at.elapsed() < Duration::from_secs(60),
                "{budgets:?}"
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
            // It fails until Prometheus has started.
            let _ = budgets.cache.refresh(&prometheus, &BUDGETS).await;
        }
        // The rules may have been evaluated between the two queries.
        budgets.cache.refresh(&prometheus, &BUDGETS).await.unwrap();
        assert_eq!(of("calm"), Some((Some(0.75), Some(false))));
        assert_eq!(of("burning"), Some((Some(-2.5), Some(true))));
        assert_eq!(of("quiet"), None);
    }
}
