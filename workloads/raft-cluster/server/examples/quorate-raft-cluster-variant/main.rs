//! Variant builds of the RaftCluster server for tests: a next version to upgrade to, broken versions that a rollout must stop at,
//! one that claims to be too old for a rolling upgrade, and one without fsync, to show that the power-loss test detects
//! lost writes.

mod middleware;
mod no_sync;
mod stray_key;

use std::process::ExitCode;
use std::sync::Arc;

use no_sync::NoSync;
use quorate_raft_cluster::{Build, start};

const BROKEN: &str = "this build is broken on purpose";

/// The server's allocator, because canary analysis compares the memory of the two.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let next = Build {
        version: "1.2.0",
        feature_level: 4,
        ..Build::default()
    };
    let broken = Build {
        version: "1.3.0",
        // A group that was raised to this level could not be rolled back.
        feature_level: 5,
        ..Build::default()
    };
    start(match variant_name().as_str() {
        "never-ready" => Build {
            unready: Some(BROKEN),
            ..broken
        },
        "errs" => Build {
            wrap_routes: middleware::err,
            ..broken
        },
        "slow" => Build {
            wrap_routes: middleware::delay,
            ..broken
        },
        "leaks" => Build {
            wrap_routes: middleware::leak,
            ..broken
        },
        "cannot-join" => Build {
            has_wrong_cluster_id: true,
            ..broken
        },
        "crashes" | "broken" => {
            eprintln!("{BROKEN}");
            return ExitCode::FAILURE;
        }
        "adds-key" => {
            stray_key::add().expect("the key cannot be added");
            return ExitCode::SUCCESS;
        }
        "old" => Build {
            version: "0.5.0",
            ..Build::default()
        },
        "unsynced" => {
            eprintln!("THIS BUILD SYNCS NOTHING: a power cut loses acknowledged writes");
            Build {
                wrap_disk: |disk| Arc::new(NoSync(disk)),
                ..Build::default()
            }
        }
        _ => next,
    })
}

/// The variant's name: `BROKEN_BUILD` from the image, or else the name of the binary's directory.
fn variant_name() -> String {
    let image = std::env::var("BROKEN_BUILD").ok();
    let program = || std::env::current_exe().ok();
    let folder = || Some(program()?.parent()?.file_name()?.to_str()?.to_owned());
    image.or_else(folder).unwrap_or_default()
}
