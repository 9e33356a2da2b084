//! Disk fault injection. A passthrough FUSE file system is mounted over a folder, and can delay or fail operations in it. Data
//! goes to the underlying folder and remains there after unmounting.

mod fault;
mod guard;
mod layer;
mod mount;
mod nodes;
mod shared;

pub use fault::{DiskFault, FaultEffect};
pub use guard::DiskFaultGuard;
pub use layer::Layer;
pub use mount::{FaultFs, unmount_if_stale};

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::io::{self, Write};
    use std::path::Path;
    use std::time::{Duration, Instant};

    use super::*;

    fn append(path: &Path, text: &str) -> io::Result<()> {
        let mut file = File::options().create(true).append(true).open(path)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()
    }

    fn disk_fault(methods: &[&str], symptom: FaultEffect) -> DiskFault {
        let methods = methods.iter().map(|name| (*name).to_owned());
        DiskFault {
            folders: vec!["n/a".into()],
            methods: methods.collect(),
            symptom,
        }
    }

    #[test]
    fn fault_affects_only_its_folder_while_the_guard_lives() {
        quorate_requirements::require!(FUSE);
        let folder = tempfile::tempdir().unwrap();
        let at = folder.path();
        let (a, b) = (at.join("n/a/f"), at.join("n/b/f"));
        fs::create_dir_all(at.join("n/a")).unwrap();
        let fails = disk_fault(&["write"], FaultEffect::Fails(5));
        let error = DiskFaultGuard::inject(at, &fails).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound, "nothing is mounted");

        let disks = FaultFs::mount(at).unwrap();
        fs::create_dir(at.join("n/b")).unwrap();
        append(&a, "1").unwrap();
        let guard = DiskFaultGuard::inject(at, &fails).unwrap();
        // A child closes its copy of the control file, which must not end the fault.
        std::process::Command::new("true").status().unwrap();
        assert_eq!(append(&a, "2").unwrap_err().raw_os_error(), Some(5));
        append(&b, "2").unwrap();
        assert_eq!(fs::read_to_string(&a).unwrap(), "1");
        assert_eq!(guard.hits(), 1);
        drop(guard);
        append(&a, "3").unwrap();

        let long = Duration::from_millis(50);
        let guard =
            DiskFaultGuard::inject(at, &disk_fault(&["fsync"], FaultEffect::Slow(long))).unwrap();
        let begun = Instant::now();
        append(&a, "4").unwrap();
        assert!(begun.elapsed() >= long);
        drop(guard);

        drop(disks);
        assert_eq!(fs::read_to_string(&a).unwrap(), "134");
        assert_eq!(fs::read_to_string(&b).unwrap(), "2");
        assert!(!unmount_if_stale(at).unwrap());
    }

    #[test]
    fn file_operations_pass_through() {
        quorate_requirements::require!(FUSE);
        let folder = tempfile::tempdir().unwrap();
        let _disks = FaultFs::mount(folder.path()).unwrap();
        let at = |name: &str| folder.path().join(name);
        fs::create_dir_all(at("a/b")).unwrap();
        fs::write(at("a/b/f"), vec![7; 300_000]).unwrap();
        fs::rename(at("a/b"), at("c")).unwrap();
        fs::hard_link(at("c/f"), at("a/g")).unwrap();
        fs::remove_file(at("c/f")).unwrap();
        let file = File::options().write(true).open(at("a/g")).unwrap();
        file.set_len(299_999).unwrap();
        assert_eq!(fs::read(at("a/g")).unwrap(), vec![7; 299_999]);
        let first = || File::options().write(true).create_new(true).open(at("a/g"));
        assert_eq!(first().unwrap_err().kind(), io::ErrorKind::AlreadyExists);

        let names = (0..500).map(|number| format!("{number:0>50}"));
        let names: Vec<_> = names.collect();
        for name in &names {
            fs::write(at("c").join(name), name).unwrap();
        }
        let entries = fs::read_dir(at("c")).unwrap();
        let mut found: Vec<_> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        found.sort();
        assert_eq!(found, names);
        fs::remove_dir_all(at("c")).unwrap();
        assert!(!at("c").exists());
    }
}
