//! Attempt tokens, input lists, and the eviction and collection of blobs.

use serde_json::{Value, json};

use super::{Fixture, invalid_field};
use crate::error::{Error, Result};
use crate::files::{AttemptToken, Blob, FileCall, FileKind, FileReply, Requester, Upload};

fn fixture() -> Fixture {
    let mut fixture = Fixture::with(json!({ "maxFileBytes": 1600 << 10 }));
    fixture.state.ensure_token_key(&[7; 32]);
    fixture
}

fn sha256(number: u32) -> String {
    format!("{number:064}")
}

fn user(tenant: &str) -> Requester {
    Requester::User(Some(tenant.into()))
}

impl Fixture {
    /// The token of the first running process.
    fn first_token(&self) -> AttemptToken {
        AttemptToken::parse(&self.running()[0].1.token).unwrap()
    }

    /// Uploads for the first running process, or an input for tenant `a`. Returns whether it fits.
    pub(super) fn upload(&mut self, kind: Option<FileKind>, number: u32, kib: u64) -> bool {
        let requester = kind.map_or(user("a"), |_| Requester::Attempt(self.first_token()));
        let upload = Upload {
            requester,
            kind,
            blob: Blob {
                sha256: sha256(number),
                size: kib << 10,
            },
        };
        match self
            .state
            .handle_files(FileCall::BeginUpload(upload.clone(), "c.".into()))
            .unwrap()
        {
            FileReply::Admitted(object, _) => {
                self.state
                    .handle_files(FileCall::CommitUpload(upload, object.name))
                    .unwrap()
                    == FileReply::Done
            }
            FileReply::Full(_) => false,
            other => panic!("{other:?}"),
        }
    }

    fn run_and_upload(&mut self, fields: Value, kind: FileKind, number: u32, kib: u64) -> bool {
        self.submit(fields).unwrap();
        let fits = self.upload(Some(kind), number, kib);
        self.exit(0, "");
        self.wait(1000);
        fits
    }

    fn read_blob(
        &mut self,
        requester: Requester,
        number: u32,
        job: Option<u64>,
    ) -> Result<FileReply> {
        self.state.handle_files(FileCall::FindBlob {
            requester,
            sha256: sha256(number),
            job,
        })
    }

    fn blob_numbers(&self) -> Vec<u32> {
        self.state
            .rows
            .blobs
            .keys()
            .map(|key| key[2..].parse().unwrap())
            .collect()
    }
}

#[test]
fn a_token_is_valid_only_for_its_attempt() {
    let mut f = fixture();
    f.submit(json!({ "retries": 1 })).unwrap();
    let first = f.running()[0].1.token.clone();
    let is_valid = |f: &mut Fixture, token: &str| {
        f.state
            .handle_files(FileCall::Authenticate(AttemptToken::parse(token).unwrap()))
            .unwrap()
            != FileReply::InvalidToken
    };
    f.state.ensure_token_key(&[8; 32]);
    assert!(is_valid(&mut f, &first));
    f.exit(1, "");
    f.wait(1000);
    assert_eq!(f.first_token().attempt, 2);
    for token in [&first, &first.replace(".1.0.", ".2.0."), "attempt.99.1.0.x"] {
        assert!(!is_valid(&mut f, token));
    }
}

#[test]
fn a_task_reads_the_declared_outputs_of_its_dependencies_and_nothing_else() {
    let mut f = fixture();
    let tasks = json!([
        { "name": "other", "outputs": ["x"] },
        { "name": "plain" },
        { "name": "map", "items": ["p", "q", "r"], "outputs": ["x"], "toleratedFailures": 1 },
        { "name": "merge", "dependsOn": ["plain", "map"] },
    ]);
    f.workflow(None, tasks).unwrap();
    let mut jobs = Vec::new();
    for number in 0..5 {
        assert!(!f.running()[0].1.has_inputs);
        jobs.push(f.first_token().job);
        assert!(f.upload(Some(FileKind::Outputs), number, 1));
        f.exit(i32::from(number == 3), "");
    }
    assert!(f.running()[0].1.has_inputs);
    let token = f.first_token();
    let Ok(FileReply::Inputs(list)) = f.state.handle_files(FileCall::ListInputs(token.clone()))
    else {
        panic!("there is no list");
    };
    assert_eq!(
        Vec::from_iter(list.dependencies.iter().map(|it| &it.folder)),
        ["inputs/map", "inputs/map/0", "inputs/map/2"]
    );
    let attempt = || Requester::Attempt(token.clone());
    assert!(f.read_blob(attempt(), 2, Some(jobs[2])).is_ok());
    for job in [None, Some(jobs[0]), Some(jobs[2])] {
        assert!(f.read_blob(attempt(), 0, job).is_err());
        assert!(matches!(
            f.read_blob(user("b"), 0, job),
            Err(Error::NotFound(_))
        ));
    }
}

#[test]
fn old_logs_make_way_before_results() {
    let mut f = fixture();
    assert!(f.run_and_upload(json!({ "outputs": ["x"] }), FileKind::Outputs, 0, 600));
    for number in 1..=10 {
        assert!(f.run_and_upload(json!({}), FileKind::Stdout, number, 300));
    }
    assert!(!f.run_and_upload(json!({}), FileKind::Stdout, 11, 1400));
    assert_eq!(f.blob_numbers(), [0, 8, 9, 10]);
    assert!(matches!(
        f.read_blob(user("a"), 1, Some(2)),
        Err(Error::Conflict(_))
    ));
}

#[test]
fn old_results_make_way_for_new_results_and_for_recent_logs() {
    let mut f = fixture();
    for number in 0..4 {
        assert!(f.run_and_upload(json!({ "outputs": ["x"] }), FileKind::Outputs, number, 500));
    }
    assert!(f.run_and_upload(json!({}), FileKind::Stdout, 4, 10));
    assert_eq!(f.blob_numbers(), [2, 3, 4]);
}

#[test]
fn an_unfinished_workflow_keeps_its_outputs_and_a_script_still_fits() {
    let mut f = fixture();
    f.workflow(None, json!([{ "name": "a", "outputs": ["x"] }, { "name": "b", "dependsOn": ["a"], "outputs": ["x"] }])).unwrap();
    assert!(f.upload(Some(FileKind::Outputs), 0, 1500));
    f.exit(0, "");
    assert!(!f.upload(Some(FileKind::Outputs), 1, 1));
    assert!(!f.upload(Some(FileKind::Stdout), 2, 1));
    assert!(f.upload(None, 3, 1));
    assert_eq!(f.blob_numbers(), [0, 3]);
}

#[test]
fn an_unused_input_is_collected_and_its_name_is_not_reused() {
    let mut f = fixture();
    assert!(f.upload(None, 0, 1) && f.upload(None, 1, 1));
    f.wait(120_000);
    let object = f.read_blob(user("a"), 0, None).unwrap();
    f.submit(json!({ "inputArchive": sha256(1) })).unwrap();
    f.wait(900_000);
    assert_eq!(f.blob_numbers(), [1]);
    assert_eq!(
        invalid_field(f.submit(json!({ "inputArchive": sha256(0) }))).unwrap(),
        "inputArchive"
    );
    assert!(f.upload(None, 0, 1));
    assert_ne!(f.read_blob(user("a"), 0, None).unwrap(), object);
}

#[test]
fn an_unfinished_upload_does_not_exempt_the_next_from_the_quota() {
    let mut f = fixture();
    let begin = |f: &mut Fixture, size| {
        let upload = Upload {
            requester: user("a"),
            kind: None,
            blob: Blob {
                sha256: sha256(0),
                size,
            },
        };
        f.state
            .handle_files(FileCall::BeginUpload(upload, "c.".into()))
    };
    assert!(matches!(begin(&mut f, 1), Ok(FileReply::Admitted(..))));
    assert!(f.upload(None, 1, 1000));
    assert!(matches!(begin(&mut f, 1000 << 10), Ok(FileReply::Full(_))));
}
