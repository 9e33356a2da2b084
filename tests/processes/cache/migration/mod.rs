//! Moves data between Redis and Quorate. The scripts beside this file use only `quorate` and Redis's
//! own programs.

use anyhow::Result;
use quorate_testkit::cache::migration_tools;
use quorate_testkit::redis_py_path;

use super::{Cache, EXAMPLE, FOLDER};
use crate::test_lock::lock_machine;

fn run_script(environment: &str, script: &str) -> Result<()> {
    let _lock = lock_machine();
    let cache = Cache::start(EXAMPLE, tempfile::tempdir()?)?;
    let command = format!("{environment} python3 -B {FOLDER}/migration/{script}");
    print!("{}", cache.run_shell(&[&command])?);
    Ok(())
}

fn run_with_fetched_servers(script: &str) -> Result<()> {
    let folder = migration_tools()?;
    run_script(
        &format!("SERVERS='{0}' PYTHONPATH='{0}/python'", folder.display()),
        script,
    )
}

#[test]
fn a_redis_is_followed_and_loads_the_export() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    run_script(
        &format!("PYTHONPATH='{}'", redis_py_path()?),
        "imports.py round_trip",
    )
}

#[test]
fn an_import_finishes_only_if_all_keys_are_equal_and_keeps_its_source_safe() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    run_script(
        &format!("PYTHONPATH='{}'", redis_py_path()?),
        "imports.py differences append_only_files user_without_sync guarded_source",
    )
}

#[test]
fn an_import_trusts_no_source_that_has_restarted_or_lost_its_primary() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    run_script(
        &format!("PYTHONPATH='{}'", redis_py_path()?),
        "imports.py restarted_source scanned_replica large_library",
    )
}

#[test]
fn a_source_without_psync_is_scanned_and_a_drained_queue_is_copied_once() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    run_script(
        &format!("PYTHONPATH='{}'", redis_py_path()?),
        "imports.py without_psync write_during_scan drained_queue",
    )
}

#[test]
#[ignore = "the servers must be fetched: make soak PART=clients/redis-migration"]
fn every_source_and_target_survives_faults() -> Result<()> {
    run_with_fetched_servers("imports.py")
}

#[test]
#[ignore = "it needs Debian's ruby-sidekiq: make soak PART=clients/redis-migration"]
fn sidekiq_and_celery_move_in_survive_crashes_and_move_back() -> Result<()> {
    run_with_fetched_servers("queues.py")
}

#[test]
#[ignore = "the servers must be fetched: make soak PART=clients/redis-migration"]
fn celery_loses_an_interrupted_fetch_on_valkey_too() -> Result<()> {
    run_with_fetched_servers("interrupted_fetch.py")
}
