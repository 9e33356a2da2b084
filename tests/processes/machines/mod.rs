//! Runs Quorate on machines that differ from the one that builds it.

use std::path::Path;

use anyhow::Result;

use crate::shell::{cached, run};
use crate::test_lock::{lock_machine, quorate};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/processes/machines");

/// Unpacked, because installing a kernel would change how the host boots.
const FETCH_KERNEL: &str = "
apt-get download -qq $(apt-cache depends linux-image-amd64 | awk '/Depends:/ { print $2 }')
dpkg-deb -x linux-image-*.deb . && rm linux-image-*.deb
/usr/sbin/depmod -b . $(ls lib/modules)
";

#[test]
#[ignore = "an emulated machine takes minutes: make soak PART=install/cgroup-v2"]
fn the_test_cluster_and_the_limits_of_jobs_work_on_cgroup_v2() -> Result<()> {
    let _lock = lock_machine();
    let repository = Path::new("..");
    let packages = ". .ci/packages && quorate_packages qemu-system-x86 kmod cpio busybox-static";
    run(repository, packages, &[])?;
    let kernel = cached("debian-kernel-1", FETCH_KERNEL)?;
    let folder = tempfile::tempdir()?;
    let binaries = quorate().with_file_name("");
    let (folder, kernel, binaries) = (
        folder.path().display(),
        kernel.display(),
        binaries.display(),
    );
    let script = format!(
        "set -e
        {binaries}quorate-xtask cluster build
        {binaries}quorate-xtask image --profile dev --no-build --no-load --output {folder}/image.tar --alone \
            --bin quorate-operator={binaries}quorate-operator --bin quorate-raft-cluster={binaries}quorate-raft-cluster
        bash {SOURCES}/virtual_machine.sh {kernel} {folder} bash {SOURCES}/cgroup_v2.sh {binaries} {folder}/image.tar"
    );
    print!("{}", run(repository, &script, &[])?);
    Ok(())
}

#[test]
#[ignore = "compiles everything again: make soak PART=install/arm64"]
fn stored_data_and_quick_starts_work_on_arm64() -> Result<()> {
    let _lock = lock_machine();
    let folder = cached("arm64-1", "true")?;
    let (folder, tests) = (folder.display(), std::env::current_exe()?);
    let tests = format!(
        "env --chdir=cli {} --nocapture --test-threads=1",
        tests.display()
    );
    let script = format!(
        "bash {SOURCES}/arm64.sh {folder} bash -ec '
        QUORATE_TEST_BINARIES=$ARM64_BINARIES {tests} every_quick_start
        QUORATE_EMULATED_BINARIES=$ARM64_MEMBERS {tests} the_data_of_every_release'"
    );
    print!("{}", run(Path::new(".."), &script, &[])?);
    Ok(())
}

#[test]
#[ignore = "compiles and tests everything again: make soak PART=install/plain-debian"]
fn a_user_without_root_can_build_and_test_on_a_new_debian() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let script = format!("bash {SOURCES}/plain_debian.sh {}", folder.path().display());
    print!("{}", run(Path::new(".."), &script, &[])?);
    Ok(())
}
