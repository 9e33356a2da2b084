//! The parts of `cargo xtask soak`, and the steps of each.

use super::step::Action::{
    FastTierWith, Kubernetes, KubernetesWith, Planted, Processes, ProcessesWith, Simulate, Units,
    UnitsWith, Xtask,
};
use super::step::{Action, Step};

/// A group of steps. The nightly workflow runs each of [`PARTS`] as one job.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    pub name: &'static str,
    pub about: &'static str,
    pub steps: &'static [Step],
}

impl Part {
    /// Its steps, each with its full name, `PART/STEP`.
    pub fn named_steps(self) -> impl Iterator<Item = (String, &'static Step)> {
        let name = self.name;
        let steps = self.steps.iter();
        steps.map(move |step| (format!("{name}/{}", step.name), step))
    }
}

/// The steps of the whole soak.
pub fn steps() -> impl Iterator<Item = (String, &'static Step)> {
    PARTS.iter().copied().flat_map(Part::named_steps)
}

/// The steps that a selector can name: those of the whole soak, and those of [`RELEASE`].
pub fn selectable_steps() -> impl Iterator<Item = (String, &'static Step)> {
    steps().chain(RELEASE.named_steps())
}

/// Whether `selector` is a step's full name or the name of its part.
pub fn selects(selector: &str, full_name: &str) -> bool {
    selector == full_name || full_name.split('/').next() == Some(selector)
}

const fn step(name: &'static str, minutes: u64, action: Action) -> Step {
    Step {
        name,
        minutes,
        action,
    }
}

/// The rows that only Kubernetes has, and one kind for each row that also runs on processes.
const KUBERNETES_CELLS: &str = "QUORATE_CELLS='drain,drain-bound-volumes,orphan,basic/WebApp,\
    lost-volume/KvStore,outage/StreamProcessor,slow-cpu/JobQueue,password/Cache,\
    password-cap/RateLimiter,authentication/RaftCluster,tls-on/CommitLog,tls-issuer/GeoStore,\
    tls-endpoint/Cache'";

/// One plan of `examples/lab` for each kind that has members.
const RELEASE_PLANS: &str = "QUORATE_ONLY='raft-cluster-failover,cache-failover,\
    rate-limiter-handover,commit-log-failover,geo-store-partition,job-queue-failover,\
    kv-store-transactions,stream-processor-crashes'";

/// One cell of the contract table for each kind. CI's sample has none of them.
const RELEASE_CELLS: &str = "QUORATE_CELLS='damaged-log/RaftCluster,replacement/Cache,\
    password-cap/RateLimiter,disk-full/CommitLog,tls-issuer/GeoStore,tls-interrupted/JobQueue,\
    slow-disk/KvStore,restore/StreamProcessor,outage/WebApp'";

/// Estimated minutes on two cores for what [`RELEASE`] builds with empty caches: 30 for the
/// workspace with its tests and variants, 15 for the latest release, and 10 for the clients.
pub const RELEASE_BUILD_MINUTES: u64 = 55;

/// The subset of the soak that runs before a release. It repeats tests that run elsewhere, so it
/// runs only when it is named. A step that is named after a kind runs that kind's client suite.
#[rustfmt::skip]
pub const RELEASE: Part = Part { name: "release", about: "the subset to run before a release", steps: &[
    step("stored-data", 4, Processes("the_data_of_every_release_opens_intact")),
    step("upgrade", 16, Processes("--ignored is_upgraded_from_the_previous_release")),
    step("plans", 6, ProcessesWith(RELEASE_PLANS, "--ignored every_example_plan_has")),
    step("raft-cluster", 3, Processes("--ignored raft_cluster::etcd::the_python_clients_tests")),
    step("cache", 5, Processes("--ignored cache::suites::redis_py::")),
    step("rate-limiter", 1, Processes("--ignored rate_limiter::clients::")),
    step("commit-log", 6, Processes("--ignored commit_log::suites::kafka_python::")),
    step("geo-store", 2, Processes("--ignored geo_store::applications::")),
    // JobQueue and WebApp have no third-party clients, so their examples stand in.
    step("job-queue", 3, Processes("--ignored job_queue::nightly::")),
    step("kv-store", 3, Processes("--ignored kv_store::dynamodb::suites::motos_")),
    step("stream-processor", 5, Processes("--ignored stream_processor::flink::")),
    step("web-app", 3, Processes("--ignored web_app::")),
    step("contract", 7, ProcessesWith(RELEASE_CELLS, "--ignored the_contract_holds")),
] };

/// The parts of the whole soak. A step without `--ignored` runs tests of the fast tier that do more in the soak.
#[rustfmt::skip]
pub const PARTS: &[Part] = &[
    Part { name: "units", about: "long unit tests, fuzzing and mutation testing", steps: &[
        step("slow", 15, Units("--ignored --skip=an_upload_survives_a_minute_of_503")),
        step("all-cases", 25, Units("promtool_rule_tests_pass each_write_of_each_operation each_call_may_fail \
            drift_in_any any_schedule_has_the_specified_contents preemption_settles_within")),
        step("malformed", 50, Units("no_bytes_make_it_panic hostile_bytes_are_refused \
            damaged_commands_are_refused any_bytes_are_answered a_malformed_write_is_refused \
            a_malformed_batch_is_refused mutated_requests_do_not_break_the_broker")),
        step("parsers", 20, UnitsWith("QUORATE_FUZZ_SECONDS='120'", "--test-threads=1 fuzz_")),
        step("fuzzers", 20, Processes("--ignored fuzzers::")),
        step("mutants", 35, Xtask("mutants")),
    ] },
    Part { name: "simulations", about: "each simulation, for a fixed CPU time", steps: &[
        step("raft", 2, Simulate),
        step("mvcc", 2, Simulate),
        step("operator", 2, Simulate),
        step("pools", 2, Simulate),
        step("cache", 2, Simulate),
        step("logs", 2, Simulate),
        step("limits", 2, Simulate),
        step("geo", 2, Simulate),
        step("jobs", 2, Simulate),
        step("kv", 2, Simulate),
        step("streams", 2, Simulate),
    ] },
    Part { name: "planted", about: "each simulation finds its planted bugs", steps: &[
        step("raft", 1, Planted("raft")),
        step("mvcc", 1, Planted("raft_cluster")),
        step("operator", 1, Planted("operator/group")),
        step("pools", 1, Planted("operator/pool")),
        step("cache", 1, Planted("cache")),
        step("logs", 1, Planted("commit_log")),
        step("limits", 1, Planted("rate_limiter")),
        step("geo", 1, Planted("geo_store")),
        step("jobs", 1, Planted("job_queue")),
        step("kv", 1, Planted("kv_store")),
        step("streams", 1, Planted("stream_processor")),
    ] },
    Part { name: "processes", about: "each kind under faults, on processes", steps: &[
        step("crashes", 5, Processes("raft_cluster::kills:: raft_cluster::power_loss:: \
            a_killed_broker_keeps_acknowledged_records")),
        step("raft-cluster", 25, Processes("--ignored raft_cluster:: --skip=etcd::")),
        step("cache", 15, Processes("--ignored cache:: --skip=suites:: --skip=migration:: \
            --skip=memory::")),
        step("cache-memory", 32, Processes("--ignored cache::memory::")),
        step("commit-log", 10, Processes("--ignored commit_log:: --skip=suites::")),
        step("rate-limiter", 8, Processes("--ignored rate_limiter::")),
        step("geo-store", 14, Processes("--ignored geo_store::")),
        step("job-queue", 15, Processes("--ignored job_queue:: a_job_queue_returns_with")),
        step("kv-store", 4, Processes("--ignored kv_store:: --skip=dynamodb::")),
        step("stream-processor", 4, Processes("--ignored stream_processor:: --skip=flink:: --skip=cdc::")),
        step("connections", 7, Processes("--ignored connect:: issued_certificates:: shared_ca::")),
        step("telemetry", 7, Processes("--ignored observed:: traces::")),
        step("guides", 12, Processes("--ignored guides::")),
    ] },
    Part { name: "clients", about: "third-party clients and their test suites", steps: &[
        step("etcd", 31, Processes("--ignored raft_cluster::etcd::")),
        step("redis", 20, Processes("--ignored cache::suites::")),
        step("redis-migration", 3, Processes("--ignored cache::migration::")),
        step("kafka", 29, Processes("--ignored commit_log::suites:: --skip=librdkafka::")),
        step("librdkafka", 20, Processes("--ignored librdkafka::")),
        step("dynamodb", 12, Processes("--ignored kv_store::dynamodb::")),
        step("flink", 5, Processes("--ignored stream_processor::flink::")),
        step("debezium", 4, Processes("--ignored stream_processor::cdc::")),
        step("malformed", 10, Processes("malformed::")),
        step("openapi", 10, Processes("--ignored openapi::")),
    ] },
    Part { name: "lab", about: "the chaos lab and the demos", steps: &[
        step("plans", 30, Processes("--ignored every_example_plan_has")),
        step("faults", 10, Processes("--ignored lab:: --skip=every_example_plan_has")),
        step("demos", 20, Processes("--ignored demonstrations::")),
    ] },
    Part { name: "contract", about: "the contract table", steps: &[
        step("processes", 70, Processes("--ignored the_contract_holds")),
        step("memory", 22, Processes("--ignored no_load_passes_the_advised_memory_limit")),
        step("kubernetes", 30, KubernetesWith(KUBERNETES_CELLS, "--ignored contract_table::")),
    ] },
    Part { name: "recovery", about: "restores, and failures of the operator and of etcd", steps: &[
        step("s3-outage", 1, Units("--ignored an_upload_survives_a_minute_of_503")),
        step("clouds", 6, Processes("--ignored clouds::")),
        step("invalid-spec", 2, Processes("--ignored invalid_spec::")),
        step("restore", 11, Kubernetes("--ignored recovery:: clusters_claims:: platform::restores")),
        step("webhook", 8, Kubernetes("--ignored webhook::")),
        step("requests", 20, Kubernetes("--ignored an_interrupted_operator_ends")),
        step("kills", 30, Kubernetes("--ignored a_raft_cluster_survives_every_cluster_fault")),
        step("on-quorate", 13, FastTierWith("QUORATE_TEST_ON_QUORATE='true'")),
    ] },
    Part { name: "upgrades", about: "upgrades from the previous release, canaries and rollbacks", steps: &[
        step("processes", 85, Processes("--ignored releases:: adoption::")),
        step("rollouts", 15, Processes("--ignored rollouts::")),
        step("kubernetes", 65, Kubernetes("--ignored releases::")),
        step("analyses", 22, Kubernetes("--ignored argo_rollouts_analyses_each_build")),
        step("charts", 17, Kubernetes("--ignored chart_upgrades_experiments")),
    ] },
    Part { name: "kubernetes", about: "each kind, the operator and the pod network", steps: &[
        step("kinds", 6, Kubernetes("--ignored kinds::")),
        step("dead-members", 5, Kubernetes("--ignored dead_members::")),
        step("cache", 7, Kubernetes("--ignored cache_migration:: cache_replicated::")),
        step("commit-log", 3, Kubernetes("--ignored commit_log_listener::")),
        step("job-queue", 10, Kubernetes("--ignored job_queue::")),
        step("kv-store", 7, Kubernetes("--ignored kv_store::")),
        step("stream-processor", 6, Kubernetes("--ignored stream_processor::")),
        step("operator", 12, Kubernetes("--ignored clusters_namespaces:: clusters_operator:: \
            clusters_pods:: the_stateful_set_model_matches")),
        step("waits", 9, Kubernetes("--ignored clusters_waits::")),
        step("paging", 15, Kubernetes("--ignored paging::")),
        step("cli", 6, Kubernetes("--ignored port_forwards:: diagnostics::")),
        step("console", 3, Kubernetes("--ignored console::")),
        step("guides", 4, Kubernetes("--ignored guides::")),
        step("ipv6", 5, Kubernetes("--ignored serve_on_an_ipv6_only_cluster")),
        step("network", 38, Kubernetes("--ignored network::")),
    ] },
    Part { name: "gitops", about: "Helm, Argo CD, WebApp and the tutorial", steps: &[
        step("tutorial", 3, Processes("--ignored web_app::")),
        step("argo-cd", 7, Kubernetes("--ignored gitops::")),
        step("web-app", 7, Kubernetes("--ignored web_app::")),
        step("production", 15, Kubernetes("--ignored platform::the_production")),
        step("shop", 8, Kubernetes("--ignored shop:: policies::")),
    ] },
    Part { name: "install", about: "release builds work without the checkout", steps: &[
        step("tarball", 90, Processes("--ignored the_tarball_serves_every_kind")),
        step("cargo", 60, Processes("--ignored cargo_install_serves_every_kind")),
        step("cgroup-v2", 20, Processes("--ignored the_limits_of_jobs_work_on_cgroup_v2")),
        step("arm64", 80, Processes("--ignored quick_starts_work_on_arm64")),
        step("plain-debian", 60, Processes("--ignored can_build_and_test_on_a_new_debian")),
    ] },
];
