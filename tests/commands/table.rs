//! The command table. `$R` is the resource under test, and `prelude.sh` has the shell functions.

use super::runner::Row::{self, Fails, Prints};

/// The rows for a running resource named `demo`. They change no spec and restart no member.
pub fn of_running(kind: &str) -> impl Iterator<Item = &'static Row> {
    let own: &[&[Row]] = match kind {
        "raftcluster" => &[ANY_ONE_KIND, RAFT_CLUSTER],
        "cache" => &[CACHE],
        "ratelimiter" => &[RATE_LIMITER],
        "commitlog" => &[COMMIT_LOG],
        "geostore" => &[GEO_STORE],
        "jobqueue" => &[JOB_QUEUE],
        "kvstore" => &[KV_STORE],
        "streamprocessor" => &[STREAM_PROCESSOR],
        _ => panic!("the command table has no rows for {kind}"),
    };
    EVERY_KIND.iter().chain(own.iter().copied().flatten())
}

const EVERY_KIND: &[Row] = &[
    Prints("ready", "condition met"),
    Prints("quorate status $R --timeout 1m", "Error budget:"),
    Prints(
        "quorate status $R --timeout 1m -o json",
        r#""reachable": true"#,
    ),
    Prints(
        "live_manifest | quorate plan -f -",
        "objects:\n    unchanged",
    ),
];

/// Commands whose code is the same for all kinds.
const ANY_ONE_KIND: &[Row] = &[
    Prints("quorate version", "Server Version"),
    Prints("quorate get $R", "NAME*\ndemo "),
    Prints("quorate get", "raftcluster.quorate.dev/demo*pod/demo-rcl-0"),
    Prints("quorate status --timeout 1m", "STATUS*raftcluster/demo"),
    Fails("quorate get raftclustre", "did you mean `raftcluster`"),
    Prints("quorate get pods", "demo-rcl-0*Running"),
    Prints("quorate get events", "REASON"),
    Fails("quorate get $R-absent", "demo-absent"),
    Prints("quorate describe $R", "Pods:*demo-rcl-0"),
    Prints(
        "quorate logs $R --tail 1 --since 1h | sort",
        "[demo-rcl-0] *[demo-rcl-2] ",
    ),
    Prints("quorate logs demo-rcl-0 --tail 2 | wc -l", "2"),
    Prints("quorate rollout status $R", "no rollout in progress"),
    Fails("quorate rollout promote $R", "no rollout is in progress"),
    Fails("quorate status pod/demo-rcl-0", "Quorate's kinds"),
    Fails(
        "manifest RaftCluster '{nonsense: 1}' | quorate plan -f -",
        "nonsense",
    ),
    Prints(
        "quorate report $R --since 2h --timeout 1m --output-dir .",
        "postmortem.md",
    ),
    Prints("tar -tzf *.tar.gz", "demo-rcl-0"),
];

const RAFT_CLUSTER: &[Row] = &[
    Prints("quorate kv put table/a one; quorate kv get table/a", "one"),
    Prints("quorate kv list table/", "table/a"),
    Prints("connect_curl /kv/table/a", "one"),
    Prints(
        "SHELL=sh quorate connect $R --member demo-rcl-1 --shell <<<'curl -fsS $QUORATE_URL/kv/table/a'",
        "one",
    ),
    Fails(
        "quorate connect $R --no-credentials -- sh -c 'curl -fsS $QUORATE_URL/kv/table/a'",
        "401",
    ),
    Fails("quorate connect $R --member absent -- true", "demo-rcl-0"),
    Prints("quorate kv delete table/a", ""),
    Fails("quorate rebuild $R --from demo-rcl-0", "--accept-data-loss"),
];

const STREAM_PROCESSOR: &[Row] = &[
    Prints("quorate stream explain", "totals"),
    Prints("connect_curl /v1/job", "lagRecords"),
    Prints(
        r#"quorate stream run - --limit 1 <<<"CREATE TABLE t (n INT) WITH ('connector' = 'datagen'); SELECT 6 * 7 FROM t""#,
        "42",
    ),
    Fails(
        "quorate stream explain - <<<'SELECT n FROM absent'",
        "line 1, column 15",
    ),
];

const KV_STORE: &[Row] = &[
    Prints(
        "quorate kv --of $R put table/a one; quorate kv --of $R get table/a",
        "one",
    ),
    Prints(
        "quorate kv --of $R put table/b two --consistency eventual",
        "",
    ),
    Prints("quorate kv --of $R list table/", "table/a*table/b"),
    Fails(
        "quorate kv --of $R put table/a two --if-version 0",
        "does not hold",
    ),
    Prints("connect_curl /kv/table/a", "one"),
    Prints("connect_dynamodb ListTables", "TableNames"),
    Prints(
        "dynamodb_export in; quorate kv --of $R import --from in --overwrite",
        "copied\t1",
    ),
    Prints(
        "quorate kv --of $R export --to out --table copied; zcat out/copied/data/*",
        "round-trip",
    ),
    Prints("quorate kv --of $R delete table/a", ""),
];

const CACHE: &[Row] = &[
    Prints(
        "printf 'set a one\\nset b two\\nget a\\nget b\\n' | quorate connect $R -- redis-cli",
        "one*two",
    ),
    Prints(
        "quorate connect $R -- redis-cli cluster nodes | grep -c ' 127.0.0.1:'",
        "3",
    ),
    Prints(
        "SHELL=sh quorate connect $R --shell <<<'redis-cli get a; redis-cli get b'",
        "one*two",
    ),
    Fails("quorate cache import $R -f /dev/null", "has keys*--flush"),
];

const RATE_LIMITER: &[Row] = &[
    Prints(
        "quorate connect $R -- redis-cli cl.throttle table 15 30 60",
        "16",
    ),
    Prints("quorate envoy $R --upstream shop.test:80", "clusters"),
];

const COMMIT_LOG: &[Row] = &[
    Prints("seq 30 | quorate kafka produce table", ""),
    Prints("quorate kafka topics", "table"),
    Prints("quorate kafka tail table --all | sort -u | wc -l", "30"),
    Prints("quorate kafka verify table", "intact"),
    Prints("quorate kafka groups", "GROUP"),
    Prints(
        "quorate kafka alter-topic table -c retention.ms=2d",
        "altered",
    ),
    Prints(
        "quorate connect $R -- kcat -L | grep -c 'at 127.0.0.1:'",
        "3",
    ),
    Prints("quorate connect $R -- kcat -C -e -t table | wc -l", "30"),
];

const GEO_STORE: &[Row] = &[Prints("quorate connect $R -- redis-cli ping", "PONG")];

/// The default tenant gets no job, because the workload of the Kubernetes test counts its jobs.
const JOB_QUEUE: &[Row] = &[
    Prints(
        "quorate jobs submit --tenant team --name table -- sh -c 'echo $((6 * 7))nd'",
        "42nd",
    ),
    Prints("quorate jobs get --admin", "table"),
    Prints("quorate jobs top", "TENANT"),
    Fails("quorate jobs get --tenant nobody", "spec.tenants"),
    Prints("connect_curl /api/v1/jobs", "items"),
];

/// Sequences that create, change and delete their own resource.
pub const LIFECYCLES: [(&str, &[Row]); 2] =
    [("raftcluster/store", STORE), ("cache/canary", CANARY)];

/// On Kubernetes it needs Chaos Mesh, and a claim named `backups`.
const STORE: &[Row] = &[
    Prints(
        "manifest RaftCluster '{members: 1, resources: {requests: {cpu: 10m}},
           tls: {clients: Plaintext}, backup: {volume: {claimName: backups}}}' >store.yaml
         quorate plan -f store.yaml",
        "new",
    ),
    Prints("quorate apply -f store.yaml; ready", "created"),
    Prints("quorate apply -f store.yaml", "unchanged"),
    Prints(
        "sed 's/10m/20m/' store.yaml | quorate plan -f -",
        "store-rcl-0 restarts",
    ),
    Prints("quorate kv --of store put key value", ""),
    Prints("connect_curl /kv/key", "value"),
    Prints("quorate backup create $R >name", ""),
    Prints("quorate backup list $R | grep -Ff name", ""),
    Prints("quorate backup verify $R | grep -Ff name", ""),
    Fails("quorate backup release $R", "nothing to release"),
    Prints("quorate status $R --timeout 1m | grep -Ff name", ""),
    Fails(
        "quorate rebuild $R --from store-rcl-0 --accept-data-loss",
        "the rebuild was refused",
    ),
    Prints(
        "pod_kill | quorate chaos run -",
        "store-rcl-0 killed*Ready again",
    ),
    Prints("ready; quorate kv --of store get key", "value"),
    Prints("quorate delete $R", "deleted"),
];

const CANARY: &[Row] = &[
    Prints(
        "manifest Cache '{memory: 64Mi, sharding: Client, resources: {requests: {cpu: 10m}},
           rollout: {steps: [{members: 1, pause: true}]}}' | quorate apply -f -",
        "created",
    ),
    Prints("quorate scale $R --replicas 2; ready", "scaled"),
    Prints("quorate rollout restart $R", "restarted"),
    Prints("quorate rollout status $R --watch", "Paused in step 1"),
    Prints("quorate status $R --timeout 1m", "Paused in step 1"),
    Prints("quorate rollout abort $R", "rolled back"),
    Prints("quorate rollout retry $R", ""),
    Prints("quorate rollout status $R --watch", "Paused in step 1"),
    Prints("quorate rollout promote $R", ""),
    Prints(
        "quorate rollout status $R --watch",
        "no rollout in progress",
    ),
    Prints("quorate rollout undo $R", "rolled back"),
    Prints("quorate delete $R", "deleted"),
];
