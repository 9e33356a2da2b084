//! Tests of archives, output selection and verified streams.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use futures::StreamExt;
use tar::EntryType;
use tempfile::TempDir;

use crate::outputs::{MAX_UNDECLARED_BYTES, Selection, select};
use crate::{Baseline, Client, StageOut, chunks, pack, stage_out, unpack};

/// Each file contains its name.
fn folder(files: &[&str]) -> TempDir {
    let dir = TempDir::new().unwrap();
    for name in files {
        let path = dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, name).unwrap();
    }
    dir
}

fn declared(dir: &Path, pattern: &str) -> Selection {
    select(dir, Some(&[pattern.into()]), &Baseline::default()).unwrap()
}

fn names(selection: &Selection) -> String {
    Vec::from_iter(selection.entries.keys().map(|name| name.to_str().unwrap())).join(" ")
}

#[test]
fn an_archive_keeps_names_contents_permissions_and_times() {
    let mtime = std::time::UNIX_EPOCH + std::time::Duration::new(1_600_000_000, 1000);
    let long = format!("data/{}", "x".repeat(200));
    let [first, second] = [(); 2].map(|()| {
        let (dir, mut tar) = (folder(&["run.sh", &long]), Vec::new());
        fs::set_permissions(dir.path().join("run.sh"), PermissionsExt::from_mode(0o700)).unwrap();
        for name in ["run.sh", &long] {
            fs::File::open(dir.path().join(name))
                .unwrap()
                .set_modified(mtime)
                .unwrap();
        }
        symlink("../run.sh", dir.path().join("data/link")).unwrap();
        (
            pack(&[(dir.path().into(), ".".into())], &[], &mut tar).unwrap(),
            tar,
        )
    });
    assert_eq!(first.0, second.0);
    let to = folder(&[]);
    unpack(&first.1[..], to.path()).unwrap();
    assert_eq!(
        fs::metadata(to.path().join(&long))
            .unwrap()
            .modified()
            .unwrap(),
        mtime
    );
    assert_eq!(fs::read_to_string(to.path().join(&long)).unwrap(), long);
    assert_eq!(fs::read(to.path().join("data/link")).unwrap(), b"run.sh");
    assert_eq!(
        fs::metadata(to.path().join("run.sh"))
            .unwrap()
            .permissions()
            .mode()
            & 0o777,
        0o700
    );
}

#[test]
fn two_inputs_cannot_have_one_name() {
    let dir = folder(&["a", "b"]);
    let pack = |files: [&str; 2]| {
        pack(
            &files.map(|file| (dir.path().join(file), "x".into())),
            &[],
            Vec::new(),
        )
    };
    assert!(pack(["a", "a"]).is_ok());
    assert!(pack(["a", "b"]).is_err());
}

#[test]
fn packing_follows_no_link_out_of_the_folder() {
    let dir = folder(&["job/result", "other/private"]);
    let job = dir.path().join("job");
    symlink("../other", job.join("folder")).unwrap();
    symlink(dir.path().join("other/private"), job.join("file")).unwrap();
    symlink(".", job.join("cycle")).unwrap();
    for selection in [
        declared(&job, "*"),
        select(&job, None, &Baseline::default()).unwrap(),
    ] {
        assert_eq!(
            (&*names(&selection), selection.problems.len()),
            ("result", 3)
        );
    }
    assert_eq!(declared(&job, "folder/private").unmatched.len(), 1);
    assert!(declared(&job, "result").problems.is_empty());
    assert!(select(&job.join("folder"), None, &Baseline::default()).is_err());
    assert!(pack(&[(job, "job".into())], &[], Vec::new()).is_err());
}

#[test]
fn unpacking_stays_within_the_folder() {
    let dir = folder(&["job/a", "other/private"]);
    let job = dir.path().join("job");
    symlink("../other", job.join("out")).unwrap();
    for (kind, name, target) in [
        (EntryType::Regular, "../other/new", "a"),
        (EntryType::Regular, "out/new", "a"),
        (EntryType::Regular, "out/below/new", "a"),
        (EntryType::Symlink, "link", "../other"),
        (EntryType::Symlink, "link", dir.path().to_str().unwrap()),
        (EntryType::Link, "link", "out/private"),
        (EntryType::Fifo, "pipe", "a"),
    ] {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(kind);
        header.set_link_name(target).unwrap();
        header.set_size(0);
        header.set_cksum();
        let error = unpack(&header.as_bytes()[..], &job).unwrap_err();
        assert_eq!(error.to_string(), format!("cannot unpack {name:?}"));
    }
    assert_eq!(fs::read_dir(dir.path().join("other")).unwrap().count(), 1);
}

#[test]
fn patterns_match_as_in_a_shell() {
    let dir = folder(&[
        "a.csv",
        ".b.csv",
        "out/c.csv",
        "out/.d",
        "inputs/task/e.csv",
    ]);
    for (pattern, expected) in [
        ("*.csv", "a.csv"),
        ("**/*.csv", "a.csv out/c.csv"),
        ("./out/", "out out/.d out/c.csv"),
        ("out/**", "out/c.csv"),
        (".", "a.csv out out/.d out/c.csv"),
        (".b.csv", ".b.csv"),
        ("inputs/*/*", "inputs/task/e.csv"),
        ("missing", ""),
    ] {
        let selection = declared(dir.path(), pattern);
        assert_eq!(names(&selection), expected, "{pattern}");
        assert_eq!(selection.unmatched.is_empty(), !expected.is_empty());
    }
}

#[test]
fn without_patterns_new_and_changed_files_are_kept_up_to_a_limit() {
    let dir = folder(&["changed", "same"]);
    let baseline = Baseline::of(dir.path()).unwrap();
    for name in ["changed", "new", ".hidden"] {
        fs::write(dir.path().join(name), "1").unwrap();
    }
    fs::File::create(dir.path().join("big"))
        .unwrap()
        .set_len(MAX_UNDECLARED_BYTES)
        .unwrap();
    let selection = select(dir.path(), None, &baseline).unwrap();
    assert_eq!(names(&selection), "changed new");
    assert!(selection.problems[0].starts_with("1 of 3 files, such as \"big\""));
}

#[tokio::test]
async fn a_wrong_stream_never_completes() {
    let blob = chunks::digest(chunks::once("abcd")).await.unwrap();
    for (rest, is_right) in [("cd", true), ("cx", false), ("", false), ("cde", false)] {
        let stream = chunks::once("ab").chain(chunks::once(rest)).boxed();
        let results: Vec<_> = chunks::verified(stream, blob.clone())
            .map(|it| it.is_ok())
            .collect()
            .await;
        assert_eq!(results, [true, is_right], "{rest}");
    }
}

#[tokio::test]
async fn a_job_without_files_or_output_makes_no_request() {
    let client = Client::with_connector(
        vec!["unused:1".into()],
        std::sync::Arc::new(|_| panic!("it connected")),
    );
    let dir = folder(&[".cache/file"]);
    let files = StageOut {
        dir: dir.path().into(),
        has_succeeded: true,
        ..StageOut::default()
    };
    stage_out(&client, files).await.unwrap();
}

#[test]
fn excluded_names_are_neither_packed_nor_followed() {
    let dir = folder(&[
        ".venv/bin/pip",
        "a.pyc",
        "out/a",
        "src/a.py",
        "src/a.pyc",
        "src/out",
    ]);
    let outside = folder(&["python"]);
    symlink(
        outside.path().join("python"),
        dir.path().join(".venv/bin/python"),
    )
    .unwrap();
    let (sources, mut tar) = ([(dir.path().into(), ".".into())], Vec::new());
    let error = pack(&sources, &[], Vec::new()).unwrap_err();
    assert!(format!("{error:#}").contains("--exclude"), "{error:#}");

    let excludes = [".venv/", "*.pyc", "./out"].map(|text| text.parse().unwrap());
    pack(&sources, &excludes, &mut tar).unwrap();
    let mut archive = tar::Archive::new(&tar[..]);
    let entries = archive.entries().unwrap();
    let names = entries.map(|entry| entry.unwrap().path().unwrap().display().to_string());
    assert_eq!(Vec::from_iter(names), ["src", "src/a.py", "src/out"]);
}
