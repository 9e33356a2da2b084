//! Tests of `quorate net explain` on manifests.

use super::*;

const SHOP: &str = r"
apiVersion: v1
kind: List
items:
  - { apiVersion: v1, kind: Namespace, metadata: { name: ops, labels: { team: ops } } }
  - apiVersion: v1
    kind: Pod
    metadata: { name: probe, namespace: ops }
    spec: { containers: [{ name: a }] }
    status: { podIP: 10.1.0.7, hostIP: 192.0.2.200 }
  - { apiVersion: v1, kind: Pod, metadata: { name: guest, namespace: jobs }, spec: { containers: [{ name: a }] } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: shop }
spec:
  selector: { matchLabels: { app: web } }
  template: { metadata: { labels: { app: web } }, spec: { containers: [{ name: a }] } }
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: report, namespace: shop }
spec: { jobTemplate: { spec: { template: { metadata: { labels: { app: web } }, spec: { containers: [{ name: a }] } } } } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db, namespace: shop }
spec:
  selector: { matchLabels: { app: db } }
  template:
    metadata: { labels: { app: db } }
    spec: { containers: [{ name: a, ports: [{ name: sql, containerPort: 5432 }] }] }
---
apiVersion: v1
kind: Service
metadata: { name: db, namespace: shop }
spec: { selector: { app: db }, externalIPs: [192.0.2.80], ports: [{ port: 80, targetPort: sql, nodePort: 30080 }] }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: deny, namespace: shop }
spec: { podSelector: {}, policyTypes: [Ingress] }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: db, namespace: shop }
spec:
  podSelector: { matchLabels: { app: db } }
  ingress:
    - { from: [{ podSelector: { matchLabels: { app: web } } }], ports: [{ port: sql }] }
    - { from: [{ namespaceSelector: { matchLabels: { team: ops } } }], ports: [{ port: 9000, endPort: 9100 }] }
    - { from: [{ ipBlock: { cidr: 192.0.2.0/24 } }], ports: [{ port: 22 }] }
";

const RESOURCES: &str = r"
apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata: { name: sessions }
spec: { networkPolicy: { clients: [], egress: [] }, auth: { secretName: absent } }
---
apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata: { name: batch }
spec: { networkPolicy: { clients: [], egress: [] }, tenants: [{ name: a, namespace: a }] }
---
apiVersion: quorate.dev/v1alpha1
kind: WebApp
metadata: { name: shop }
spec: { image: 'shop:1', uses: [{ kind: Cache, name: sessions }], security: { networkPolicy: strict } }
---
apiVersion: v1
kind: Pod
metadata: { name: other }
spec: { containers: [{ name: a }] }
";

/// The output, or the error.
async fn explain(yaml: &str, connection: &str) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, yaml).unwrap();
    let manifest = manifest::read_with_namespaces(&[file.path().into()]).unwrap();
    assert_eq!(manifest.errors, [""; 0]);
    let (from, to) = connection.split_once(' ').unwrap();
    let lines = async {
        let inventory = Inventory::new(manifest.documents, None, None);
        let inventory = generated::with_generated(inventory).await?;
        answer(&inventory, &from.parse().unwrap(), &to.parse().unwrap()).await
    };
    match lines.await {
        Ok(lines) => lines.join("\n"),
        Err(error) => format!("error: {error:#}"),
    }
}

async fn check(yaml: &str, cases: &[(&str, &str, &str)]) {
    for (connection, start, part) in cases {
        let output = explain(yaml, connection).await;
        assert!(
            output.starts_with(start) && output.contains(part),
            "{connection}: {output}"
        );
    }
}

#[tokio::test]
async fn the_verdict_is_followed_by_the_deciding_policy() {
    assert_eq!(
        explain(SHOP, "web db-0:5432").await,
        "allowed\n\
         ingress to shop/db-0 on 5432/TCP: allowed by NetworkPolicy shop/db (spec.ingress[0])\n\
         egress from shop/deployment/web: no NetworkPolicy selects the pod for egress"
    );
    assert_eq!(
        explain(SHOP, "ops/probe shop/db-1:sql").await,
        "denied\n\
         ingress to shop/db-1 on 5432/TCP: isolated by NetworkPolicy shop/db, shop/deny, and no rule matches\n  \
         shop/db (spec.ingress[1]) matches ops/probe, but only on other ports\n\
         egress from ops/probe: no NetworkPolicy selects the pod for egress"
    );
}

#[tokio::test]
async fn workloads_services_and_addresses_stand_for_their_pods() {
    let cases = [
        ("deploy/web sts/db:sql", "allowed", "ingress[0]"),
        ("shop/cronjob.batch/report svc/db:80", "allowed", "5432/TCP"),
        ("web db:5432/udp", "denied", "5432/UDP"),
        ("ops/probe 192.0.2.200:30080", "denied", "5432/TCP"),
        ("ops/probe 192.0.2.201:30080", "allowed", "no pod has"),
        ("ops/probe 192.0.2.80:80", "denied", "5432/TCP"),
        ("web web:80", "denied", "shop/deny"),
        ("db-0 db-0:80", "allowed", "itself"),
        ("10.1.0.7 db:9100", "allowed", "from ops/probe"),
        ("192.0.2.9 db:22", "allowed", "ingress[2]"),
        (
            "web db:22",
            "denied",
            "if shop/deployment/web gets an address",
        ),
        ("jobs/guest db:9000", "denied", "namespace jobs are unknown"),
        (
            "web [2001:db8::1]:443",
            "allowed",
            "no pod has this address",
        ),
        ("web svc/db:81", "error", "has no TCP port 81"),
        ("web db:http", "error", "no TCP port named http"),
        ("wbe db:80", "error", "wbe of namespace default is not in"),
        ("shop/secret/web db:80", "error", "secret has no pods"),
    ];
    check(SHOP, &cases).await;
}

#[tokio::test]
async fn resources_count_with_the_objects_that_the_operator_generates() {
    let cases = [
        ("webapp/shop cache/sessions:6379", "allowed", ".egress"),
        ("shop sessions-che-0:health", "denied", "sessions-che"),
        ("other sessions:client", "denied", "default/sessions-che"),
        ("sessions-che-0 192.0.2.53:53/udp", "allowed", "egress[1]"),
        ("batch-job-worker-0 batch:agent", "allowed", "7075"),
        ("batch 192.0.2.1:6443", "error", "depends on the pod"),
    ];
    check(RESOURCES, &cases).await;
}

#[tokio::test]
async fn an_invalid_policy_is_an_error_that_names_its_field() {
    for (valid, invalid, error) in [
        (
            "from: [{ podSelector: { matchLabels",
            "from: [{ podSelector: { matchLabel",
            "spec.ingress[0].from[0].podSelector.matchLabel: unknown field",
        ),
        (
            "192.0.2.0/24",
            "192.0.2.0",
            "spec.ingress[2].from[0]: \"192.0.2.0\" is not a CIDR",
        ),
        (
            "endPort: 9100",
            "endPort: many",
            "spec.ingress[1].ports[0].endPort",
        ),
    ] {
        let yaml = SHOP.replace(valid, invalid);
        check(
            &yaml,
            &[("web db:80", "error: NetworkPolicy shop/db", error)],
        )
        .await;
    }
}

#[test]
fn a_malformed_destination_is_refused() {
    for text in [
        "db",
        "db:",
        "db:0",
        "db:65536",
        "db:80/icmp",
        ":80",
        "a//b:80",
        "a/b/c/d:80",
    ] {
        assert!(text.parse::<Destination>().is_err(), "{text}");
    }
}

#[tokio::test]
async fn resources_do_not_open_a_default_deny() {
    let open = r"
{ apiVersion: quorate.dev/v1alpha1, kind: Cache, metadata: { name: sessions }, spec: {} }
---
apiVersion: quorate.dev/v1alpha1
kind: WebApp
metadata: { name: shop }
spec: { image: 'shop:1', uses: [{ kind: Cache, name: sessions }] }
---
{ apiVersion: v1, kind: Pod, metadata: { name: other }, spec: { containers: [{ name: a }] } }
";
    let closed = format!(
        "{open}---\napiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {{ name: deny }}\nspec: {{ podSelector: {{}} }}"
    );
    for (yaml, verdict) in [(open, "allowed"), (&closed, "denied")] {
        let cases = [
            ("other cache/sessions:6379", verdict, ""),
            ("other webapp/shop:http", verdict, ""),
            ("webapp/shop cache/sessions:6379", "allowed", ""),
        ];
        check(yaml, &cases).await;
    }
}
