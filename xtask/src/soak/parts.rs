//! The parts (test suites) of `cargo xtask soak`: what each tests, its cargo commands and its timeout.

use std::time::Duration;

/// The part that makes release builds.
const INSTALL: &str = "install";

/// One part (test suite) of the soak.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    /// Its name.
    pub name: &'static str,
    /// A description of what the part tests.
    pub about: &'static str,
    /// The commands that the part runs.
    pub steps: &'static [Step],
}

impl Part {
    /// How long it may run on two cores. A part that exceeds this hangs or should be split.
    pub fn timeout(&self) -> Duration {
        Duration::from_mins(match self.name {
            // A first release build takes over an hour, and cannot be split.
            INSTALL => 180,
            // Each cell has its own timeouts, and can be run alone.
            "contract" => 180,
            "contract-kubernetes" => 480,
            _ => 40,
        })
    }
}

/// One step of a part.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// A cargo run: its arguments, and those after `--`.
    Cargo(&'static [&'static str], &'static [&'static str]),
    /// The simulator builds and runs; cargo's own `run` takes no `--workspace`.
    Simulate(&'static [&'static str]),
    /// The same, with planted (deliberately injected) bugs compiled in.
    FindPlantedBugs(&'static [&'static str]),
}
use Step::{Cargo, FindPlantedBugs, Simulate};

impl Step {
    /// Whether it starts a Kubernetes.
    pub fn is_on_kubernetes(&self) -> bool {
        matches!(self, Cargo(what, _) if what.starts_with(KUBERNETES))
    }
}

const UNITS: &[&str] = &["test", "--locked", "--workspace", "--lib", "--tests"];
const PROCESSES: &[&str] = &["test", "--locked", "--workspace", "--test", "processes"];
const KUBERNETES: &[&str] = &["test", "--locked", "--workspace", "--test", "kubernetes"];
const KUBERNETES_ON_QUORATE: &[&str] = &[
    "test",
    "--locked",
    "--workspace",
    "--test",
    "kubernetes",
    "--config=env.QUORATE_TEST_ON_QUORATE='true'",
];
const BINARIES: Step = Cargo(&["build", "--locked", "--workspace", "--bins"], &[]);
const VARIANTS: Step = Cargo(&["xtask", "variants"], &[]);

/// All parts, the fastest to fail first. A name after `--` is a test's name, or a prefix or suffix of several.
pub const PARTS: &[Part] = &[
    Part {
        name: "forms",
        about: "generated Grafana and Kubernetes files match the published schemas; the rule tests of every kind",
        steps: &[Cargo(
            UNITS,
            &[
                "--include-ignored",
                "dashboards_match_the_grafana_schema",
                "helm_output_matches_the_kubernetes_schema",
                "promtool_rule_tests_pass",
            ],
        )],
    },
    Part {
        name: "units",
        about: "all seeds of the slowest randomised unit tests, and the comparison of replication protocols",
        steps: &[Cargo(
            UNITS,
            &[
                "--include-ignored",
                "any_schedule_has_the_specified_contents_and_expiry",
                "preemption_settles_within_capacity_and_quotas",
                "the_default_plan_separates_the_protocols",
            ],
        )],
    },
    Part {
        name: "simulations",
        about: "10,000 seeds each of the Raft and MVCC simulations and the two operator simulations",
        steps: &[
            Simulate(&["raft", "--seeds", "10000"]),
            Simulate(&["mvcc", "--seeds", "10000"]),
            Simulate(&["operator", "--seeds", "10000"]),
            Simulate(&["pools", "--seeds", "10000"]),
        ],
    },
    Part {
        name: "planted",
        about: "every planted bug is found again",
        steps: &[
            FindPlantedBugs(&[
                "raft",
                "--seeds=20000",
                "--plant=all",
                "--recorded=lab/sim/src/raft/planted.txt",
            ]),
            FindPlantedBugs(&[
                "mvcc",
                "--seeds=2000",
                "--plant=all",
                "--recorded=lab/sim/src/raft_cluster/planted.txt",
            ]),
            FindPlantedBugs(&[
                "operator",
                "--seeds=20000",
                "--plant=all",
                "--recorded=lab/sim/src/operator/group/planted.txt",
            ]),
            FindPlantedBugs(&[
                "pools",
                "--seeds=20000",
                "--plant=all",
                "--recorded=lab/sim/src/operator/pool/planted.txt",
            ]),
            FindPlantedBugs(&[
                "cache",
                "--seeds=20000",
                "--plant=all",
                "--recorded=lab/sim/src/cache/planted.txt",
            ]),
            FindPlantedBugs(&[
                "logs",
                "--seeds=20000",
                "--plant=all",
                "--recorded=lab/sim/src/commit_log/planted.txt",
            ]),
            FindPlantedBugs(&[
                "limits",
                "--seeds=20000",
                "--plant=all",
                "--recorded=lab/sim/src/rate_limiter/planted.txt",
            ]),
            FindPlantedBugs(&[
                "geo",
                "--seeds=5000",
                "--plant=all",
                "--recorded=lab/sim/src/geo_store/planted.txt",
            ]),
            FindPlantedBugs(&[
                "jobs",
                "--seeds=5000",
                "--plant=all",
                "--recorded=lab/sim/src/job_queue/planted.txt",
            ]),
            FindPlantedBugs(&[
                "kv",
                "--seeds=5000",
                "--plant=all",
                "--recorded=lab/sim/src/kv_store/planted.txt",
            ]),
            FindPlantedBugs(&[
                "streams",
                "--seeds=2000",
                "--plant=all",
                "--recorded=lab/sim/src/stream_processor/planted.txt",
            ]),
        ],
    },
    Part {
        name: "hunts",
        about: "a new search finds every bug injected into the Raft and operator simulations",
        steps: &[
            FindPlantedBugs(&["raft", "--seeds", "10000", "--plant", "all"]),
            FindPlantedBugs(&["operator", "--seeds", "40000", "--plant", "all"]),
            FindPlantedBugs(&["pools", "--seeds", "1000", "--plant", "all"]),
        ],
    },
    Part {
        name: "caches",
        about: "10,000 seeds of caches, and every bug planted in them",
        steps: &[
            Simulate(&["cache", "--seeds", "10000"]),
            FindPlantedBugs(&["cache", "--seeds", "20000", "--plant", "all"]),
        ],
    },
    Part {
        name: "logs",
        about: "10,000 seeds of commit logs, and every bug planted in them",
        steps: &[
            Simulate(&["logs", "--seeds", "10000"]),
            FindPlantedBugs(&["logs", "--seeds", "20000", "--plant", "all"]),
        ],
    },
    Part {
        name: "limits",
        about: "10,000 seeds of rate limiter clusters, and every bug planted in them",
        steps: &[
            Simulate(&["limits", "--seeds", "10000"]),
            FindPlantedBugs(&["limits", "--seeds", "20000", "--plant", "all"]),
            Cargo(UNITS, &["--ignored", "admission::overload::"]),
            BINARIES,
            Cargo(
                PROCESSES,
                &[
                    "--include-ignored",
                    "rate_limiter::backpressure::",
                    "rate_limiter::policy::",
                ],
            ),
        ],
    },
    Part {
        name: "jobs",
        about: "10,000 seeds of job queues, and every bug planted in them",
        steps: &[
            Simulate(&["jobs", "--seeds", "10000"]),
            FindPlantedBugs(&["jobs", "--seeds", "5000", "--plant", "all"]),
        ],
    },
    Part {
        name: "geo",
        about: "10,000 seeds of geo stores, and every bug planted in them",
        steps: &[
            Simulate(&["geo", "--seeds", "10000"]),
            FindPlantedBugs(&["geo", "--seeds", "5000", "--plant", "all"]),
        ],
    },
    Part {
        name: "streams",
        about: "10,000 seeds of StreamProcessors, and every bug planted in them",
        steps: &[
            Simulate(&["streams", "--seeds", "10000"]),
            FindPlantedBugs(&["streams", "--seeds", "2000", "--plant", "all"]),
        ],
    },
    Part {
        name: "kv",
        about: "10,000 seeds of KvStores, and every bug planted in them",
        steps: &[
            Simulate(&["kv", "--seeds", "10000"]),
            FindPlantedBugs(&["kv", "--seeds", "5000", "--plant", "all"]),
        ],
    },
    Part {
        name: "failures",
        about: "for each kind, every operator write fails once and every field drifts once",
        steps: &[Cargo(
            UNITS,
            &["each_write_of_each_operation", "drift_in_any"],
        )],
    },
    Part {
        name: "mutants",
        about: "a sample of mutants is detected by the simulations, or listed as undetectable",
        steps: &[Cargo(&["xtask", "mutants"], &[])],
    },
    Part {
        name: "hostile",
        about: "fuzzing of everything that reads from a socket or a disk",
        steps: &[Cargo(
            UNITS,
            &[
                "no_bytes_make_it_panic",
                "hostile_bytes_are_refused",
                "damaged_commands_are_refused",
                "any_bytes_are_answered",
                "a_malformed_write_is_refused",
                "a_malformed_batch_is_refused",
            ],
        )],
    },
    Part {
        name: "openapi",
        about: "schemathesis against the HTTP API of every kind",
        steps: &[
            BINARIES,
            Cargo(PROCESSES, &["--ignored", "--nocapture", "openapi::"]),
        ],
    },
    Part {
        name: "processes",
        about: "every fault on processes, each for ten seconds and more",
        steps: &[
            BINARIES,
            VARIANTS,
            Cargo(
                PROCESSES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "--test-threads",
                    "1",
                    "--skip=lab::",
                    "--skip=openapi::",
                    "--skip=cache::migration::",
                    "--skip=fuzzers::",
                    "--skip=rollouts::",
                    "--skip=commit_log::suites::",
                    "--skip=commit_log::declarations::",
                    "--skip=releases::",
                    "--skip=geo_store::",
                    "--skip=kv_store::",
                    "--skip=stream_processor::",
                    "--skip=_serves_every_kind_without_the_checkout",
                    "--skip",
                    "demonstrations::",
                    "--skip",
                    "a_member_stays_within_its_memory_budget_under_every_load",
                ],
            ),
        ],
    },
    Part {
        name: "regions",
        about: "GeoStore regions on processes: partitions, crashes, lost and old disks, scaling, and multi-cluster stores",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "--test-threads=1",
                    "geo_store::",
                ],
            ),
        ],
    },
    Part {
        name: "ranges",
        about: "KvStore on processes: splits, moves, backups and the DynamoDB suites; its long unit tests",
        steps: &[
            Cargo(
                UNITS,
                &[
                    "--ignored",
                    "splits_and_moves_lose_nothing_on_many_seeds",
                    "a_hundred_members_balance_a_thousand_ranges",
                ],
            ),
            BINARIES,
            Cargo(
                PROCESSES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "--test-threads=1",
                    "kv_store::",
                ],
            ),
        ],
    },
    Part {
        name: "pipelines",
        about: "StreamProcessor on processes, with Apache Kafka and S3; generated queries and mutated scripts",
        steps: &[
            Cargo(
                UNITS,
                &[
                    "--ignored",
                    "thousands_of_generated_queries_match_duckdb",
                    "many_mutated_scripts_never_panic",
                ],
            ),
            BINARIES,
            Cargo(
                PROCESSES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "--test-threads=1",
                    "stream_processor::",
                ],
            ),
        ],
    },
    Part {
        name: "recovery",
        about: "issued certificates, a restore and a rebuild after a quorum loss, on Kubernetes; backups during an S3 outage and under an invalid spec; `status` and `report` with an in-cluster Prometheus",
        steps: &[
            BINARIES,
            Cargo(UNITS, &["--ignored", "an_upload_survives_a_minute_of_503"]),
            Cargo(PROCESSES, &["--ignored", "--nocapture", "invalid_spec::"]),
            Cargo(KUBERNETES, &["--ignored", "--nocapture", "recovery::"]),
            Cargo(KUBERNETES, &["--ignored", "--nocapture", "diagnostics::"]),
        ],
    },
    Part {
        name: "clients",
        about: "the tests of Kafka's clients, on a broker of ours and on Kafka itself",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "commit_log::suites::",
                    "--skip=librdkafka::",
                ],
            ),
        ],
    },
    Part {
        name: "librdkafka",
        about: "librdkafka's test suite, against CommitLog and against Kafka",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &["--include-ignored", "--nocapture", "librdkafka::"],
            ),
        ],
    },
    Part {
        name: "redis-migration",
        about: "imports from Redis and Valkey under faults, round trips, and the migration guide with Sidekiq and Celery",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &["--include-ignored", "--nocapture", "cache::migration::"],
            ),
        ],
    },
    Part {
        name: "fuzzers",
        about: "libFuzzer with AddressSanitizer on the RDB parser and on Lua, for ten minutes each",
        steps: &[Cargo(PROCESSES, &["--ignored", "--nocapture", "fuzzers::"])],
    },
    Part {
        name: "memory",
        about: "cache members under seven loads for half an hour: none exceeds its memory limit",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &[
                    "--ignored",
                    "--nocapture",
                    "a_member_stays_within_its_memory_budget_under_every_load",
                ],
            ),
        ],
    },
    Part {
        name: "lab",
        about: "the chaos lab: every example plan has its expected verdict; every fault; other systems",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "--test-threads=1",
                    "lab::",
                ],
            ),
        ],
    },
    Part {
        name: "demonstrations",
        about: "every `quorate demo`, at full length",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &["--include-ignored", "--nocapture", "demonstrations::"],
            ),
        ],
    },
    Part {
        name: "rollouts",
        about: "five bad builds and a good one on processes, three times; a canary of each kind",
        steps: &[
            BINARIES,
            VARIANTS,
            Cargo(
                PROCESSES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "a_good_build_is_promoted",
                    "each_bad_build_is_rolled_back_whenever_the_operator_is_killed",
                    "a_cache_canary_receives_traffic",
                    "a_commit_log_canary_receives_traffic",
                    "a_rate_limiter_canary_receives_traffic",
                ],
            ),
        ],
    },
    Part {
        name: "connect",
        about: "the ports of `quorate connect` during restarts and scaling",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &["--include-ignored", "--nocapture", "connect::"],
            ),
        ],
    },
    Part {
        name: INSTALL,
        about: "the tarball and `cargo install` each serve every kind without the checkout",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &[
                    "--ignored",
                    "--nocapture",
                    "--test-threads=1",
                    "the_tarball_serves_every_kind_without_the_checkout",
                    "cargo_install_serves_every_kind_without_the_checkout",
                ],
            ),
        ],
    },
    Part {
        name: "upgrades",
        about: "from each release to the working tree under load, and back, on Kubernetes and under `quorate up`",
        steps: &[
            BINARIES,
            VARIANTS,
            Cargo(
                PROCESSES,
                &[
                    "--ignored",
                    "--nocapture",
                    "--test-threads=1",
                    "releases::",
                    "adoption::",
                ],
            ),
            Cargo(
                KUBERNETES,
                &["--ignored", "--nocapture", "--test-threads=1", "releases::"],
            ),
        ],
    },
    Part {
        name: "analyses",
        about: "the same builds on Kubernetes, analysed by Argo Rollouts and Prometheus",
        steps: &[
            BINARIES,
            VARIANTS,
            Cargo(
                KUBERNETES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "argo_rollouts_analyses_each_build",
                ],
            ),
        ],
    },
    Part {
        name: "gitops",
        about: "`helm install --wait`, the Argo CD health checks, and Argo CD syncing good and bad commits",
        steps: &[
            BINARIES,
            Cargo(
                KUBERNETES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "--test-threads=1",
                    "gitops::",
                ],
            ),
        ],
    },
    Part {
        name: "web-app",
        about: "a WebApp's objects, failing pods, error budget, and rollouts by Argo Rollouts",
        steps: &[
            BINARIES,
            Cargo(KUBERNETES, &["--ignored", "--nocapture", "web_app::"]),
        ],
    },
    Part {
        name: "shop",
        about: "the tutorial; the shop's pipeline with Argo CD, Argo Rollouts and metrics-server; nginx; admission policies and Gatekeeper",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &[
                    "--include-ignored",
                    "the_tutorial_runs_as_written",
                    "commit_log::declarations::",
                ],
            ),
            Cargo(
                KUBERNETES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "--test-threads=1",
                    "policies::",
                    "shop::",
                    "a_generated_user_reaches_declared_topics",
                ],
            ),
        ],
    },
    Part {
        name: "network",
        about: "the pod network: cyclonus, Kubernetes' Service tests, and every kind under default-deny",
        steps: &[
            BINARIES,
            Cargo(
                KUBERNETES,
                &["--include-ignored", "--nocapture", "network::"],
            ),
        ],
    },
    Part {
        name: "port-forwards",
        about: "kv, kafka, jobs and console with -k: TLS, refusals, large transfers and killed pods",
        steps: &[
            BINARIES,
            Cargo(
                KUBERNETES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "clients_outlive_their_port_forwards",
                ],
            ),
        ],
    },
    Part {
        name: "contract",
        about: "the contract table for every kind, on processes",
        steps: &[
            BINARIES,
            Cargo(
                PROCESSES,
                &["--ignored", "--nocapture", "the_contract_holds"],
            ),
        ],
    },
    Part {
        name: "contract-kubernetes",
        about: "the contract table for every kind, with the kubelet's default sync period",
        steps: &[
            BINARIES,
            Cargo(
                KUBERNETES,
                &["--ignored", "--nocapture", "the_contract_holds"],
            ),
        ],
    },
    Part {
        name: "clusters",
        about: "claim adoption, port forwarding, placement, restarts behind a Service, API server stalls and the operator's cost",
        steps: &[
            BINARIES,
            VARIANTS,
            Cargo(
                KUBERNETES,
                &[
                    "--ignored",
                    "--nocapture",
                    "--test-threads=1",
                    "cache_migration::",
                    "cache_replicated::",
                    "clusters_claims::",
                    "clusters_namespaces::",
                    "clusters_operator::",
                    "clusters_pods::",
                ],
            ),
        ],
    },
    Part {
        name: "platform",
        about: "older charts upgraded, pods failed by Chaos Mesh, a burning error budget",
        steps: &[
            BINARIES,
            VARIANTS,
            Cargo(
                KUBERNETES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "chart_upgrades_experiments_and_error_budgets_work",
                ],
            ),
        ],
    },
    Part {
        name: "requests",
        about: "each write of the operator fails, before and after it is applied; the StatefulSet model matches the real one",
        steps: &[
            BINARIES,
            Cargo(
                KUBERNETES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "an_interrupted_operator_ends_in_the_same_state",
                    "the_stateful_set_model_matches_the_real_controller",
                ],
            ),
        ],
    },
    Part {
        name: "kills",
        about: "the operator killed three times in each of its actions, on three nodes",
        steps: &[
            BINARIES,
            VARIANTS,
            Cargo(
                KUBERNETES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "a_raft_cluster_survives_every_cluster_fault",
                ],
            ),
        ],
    },
    Part {
        name: "kinds",
        about: "every kind but RaftCluster on Kubernetes: a missing image, an upgrade, more members and fewer",
        steps: &[
            BINARIES,
            Cargo(
                KUBERNETES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "a_job_queue_survives",
                    "a_kubernetes_job_is_held",
                    "a_kv_store_survives",
                    "a_dynamodb_application_moves",
                    "a_stream_processor_survives",
                    "outside_clients_follow_a_commit_log",
                    "every_kind_is_upgraded_and_scaled_under_load",
                ],
            ),
        ],
    },
    Part {
        name: "etcd",
        about: "the tests of Kubernetes' storage and of etcd's clients, Patroni, imports, etcd's alerts, and the etcd plans under every fault",
        steps: &[
            BINARIES,
            VARIANTS,
            Cargo(
                PROCESSES,
                &[
                    "--ignored",
                    "--nocapture",
                    "raft_cluster::etcd::",
                    "raft_cluster::hash_check::",
                ],
            ),
        ],
    },
    Part {
        name: "on-quorate",
        about: "`make e2e` on a Kubernetes whose etcd is a RaftCluster that keeps losing its leader",
        steps: &[
            BINARIES,
            VARIANTS,
            Cargo(
                KUBERNETES_ON_QUORATE,
                &["--nocapture", "--test-threads", "1"],
            ),
        ],
    },
    Part {
        name: "many",
        about: "the operator's CPU and memory at 100 and 1,000 stuck, idle and paused resources",
        steps: &[
            BINARIES,
            Cargo(
                KUBERNETES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "many_clusters_benchmark",
                ],
            ),
        ],
    },
    Part {
        name: "runs",
        about: "a pod deleted and a node lost, ten times each",
        steps: &[
            BINARIES,
            Cargo(
                KUBERNETES,
                &[
                    "--include-ignored",
                    "--nocapture",
                    "ten_runs_of_a_pods_deletion_and_a_nodes_loss",
                ],
            ),
        ],
    },
];
