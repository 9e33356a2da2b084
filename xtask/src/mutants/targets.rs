//! The crates that mutation testing changes, and the simulations that run each.

/// Every sans-io core.
pub static TARGETS: &[Target] = &[
    Target::whole("workloads/common/raft", &["raft"]),
    Target::whole("workloads/common/multi-raft-core", &["raft", "cache", "kv"]),
    Target::whole("workloads/common/replication", &["geo", "kv"]),
    Target::whole("workloads/cache/core", &["cache"]),
    Target::whole("workloads/commit-log/core", &["logs"]),
    Target::whole("workloads/geo-store/core", &["geo"]),
    Target::whole("workloads/job-queue/core", &["jobs"]),
    Target::whole("workloads/kv-store/core", &["kv"]),
    Target::whole("workloads/raft-cluster/core", &["raft", "mvcc"]),
    Target::whole("workloads/rate-limiter/core", &["limits"]),
    Target::whole("workloads/stream-processor/core", &["streams"]),
    Target {
        package: "workloads/common/store",
        sources: &["src/log"],
        simulations: &["raft"],
    },
    Target {
        package: "operator/plan",
        sources: &["src/pool", "src/group"],
        simulations: &["operator", "pools"],
    },
];

/// Parts of the paths of test code, and of the object builders, which golden files cover.
const EXCLUDED: &[&str] = &[
    "/test",
    "_tests.rs",
    "/conformance.rs",
    "/core/src/model.rs",
    "/admission/overload/",
    "/state/reference.rs",
    "/pool/build/",
];

/// A mutated crate.
#[derive(Debug)]
pub struct Target {
    /// Its folder.
    pub package: &'static str,
    sources: &'static [&'static str],
    /// Subcommands of `quorate-sim`.
    pub simulations: &'static [&'static str],
}

impl Target {
    const fn whole(package: &'static str, simulations: &'static [&'static str]) -> Self {
        Self {
            package,
            sources: &["src"],
            simulations,
        }
    }

    /// Its name in cargo.
    pub fn crate_name(&self) -> String {
        let folders = self
            .package
            .split('/')
            .skip(1)
            .filter(|folder| *folder != "common");
        format!("quorate-{}", Vec::from_iter(folders).join("-"))
    }

    /// The target of a file, if that file is mutated.
    pub fn of(file: &str) -> Option<&'static Self> {
        if !file.ends_with(".rs") || EXCLUDED.iter().any(|part| file.contains(part)) {
            return None;
        }
        TARGETS.iter().find(|target| {
            target
                .sources
                .iter()
                .any(|folder| file.starts_with(&format!("{}/{folder}/", target.package)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_core_of_every_workload_is_mutated() {
        let workloads = std::path::Path::new("../workloads");
        for entry in workloads.read_dir().unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            let target = Target::of(&format!("workloads/{name}/core/src/lib.rs"));
            assert_eq!(
                target.is_some(),
                workloads.join(&name).join("core").is_dir(),
                "{name}"
            );
        }
    }
}
