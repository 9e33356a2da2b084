//! The calls with which schedulers authorise file transfers, and the key that signs attempt tokens.

use std::collections::BTreeMap;
use std::fmt;

use aws_lc_rs::hmac;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
pub use quorate_job_queue_formats::files::*;
use serde::{Deserialize, Serialize};

use crate::proto::ProcessId;
use crate::spec::is_default;

/// The sender of a file request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Requester {
    /// An authenticated tenant, or the administrator with the tenant that it selects.
    User(Option<String>),
    /// The holder of a token that is not verified yet.
    Attempt(AttemptToken),
}

/// An upload, as the client describes it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Upload {
    /// The sender.
    pub requester: Requester,
    /// The content.
    pub blob: Blob,
    /// What it is to the sending attempt. `None` for an input archive.
    pub kind: Option<FileKind>,
}

/// How an upload competes for space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
pub enum UploadClass {
    /// A log, or files that the job did not declare.
    BestEffort,
    /// Declared outputs, or a large input archive.
    Required,
    /// A small input archive. It may use a reserve, so that scripts run while the store is full.
    SmallInput,
}

/// A blob's name in the store: `CLUSTER.TENANT.SHA256.GENERATION`.
///
/// A name is not reused once its row is deleted, so a sweep cannot race with a new upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// The name.
    pub name: String,
    /// The content.
    pub blob: Blob,
}

impl Object {
    /// `None` unless the name has the right form, which makes it safe as a file name.
    pub fn parse(name: &str, size: u64) -> Option<Self> {
        let sha256 = name
            .rsplit('.')
            .nth(1)
            .filter(|text| is_sha256(text))?
            .into();
        let is_safe = name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
        is_safe.then(|| Self {
            name: name.into(),
            blob: Blob { sha256, size },
        })
    }
}

/// A call from any scheduler to the leader. Each is safe to repeat.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FileCall {
    /// Verifies a token. The reply is [`FileReply::Attempt`].
    Authenticate(AttemptToken),
    /// The reply is [`FileReply::Inputs`].
    ListInputs(AttemptToken),
    /// Sets [`AttemptFiles::note`].
    SetNote(AttemptToken, String),
    /// Names the object before it is written, with the prefix of this cluster. The reply is
    /// [`FileReply::Admitted`].
    BeginUpload(Upload, String),
    /// Records that the object of this name is durable.
    CommitUpload(Upload, String),
    /// The reply is [`FileReply::Object`].
    FindBlob {
        requester: Requester,
        sha256: String,
        job: Option<u64>,
    },
    /// The reply is [`FileReply::Object`].
    FindJobFile {
        requester: Requester,
        job: u64,
        kind: FileKind,
        attempt: Option<u32>,
        rank: u32,
    },
    /// Frees `bytes` on a full volume, for an upload of `size` bytes.
    Evict {
        bytes: u64,
        size: u64,
        class: UploadClass,
    },
    /// The reply is [`FileReply::Objects`].
    ListObjects { from: String },
}

/// The reply to a [`FileCall`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileReply {
    /// The call has taken effect.
    Done,
    /// The token is wrong, or its attempt has ended.
    InvalidToken,
    /// There is no space, for this reason.
    Full(String),
    /// The token's tenant and workflow.
    Attempt(String, Option<u64>),
    /// The attempt's inputs.
    Inputs(InputList),
    /// The object to write.
    Admitted(Object, UploadClass),
    /// The object to read.
    Object(Object),
    /// A page of the objects that the store must keep.
    Objects {
        /// Names, with their sizes if they are committed.
        objects: Vec<(String, Option<u64>)>,
        /// The start of the next page.
        next: Option<String>,
    },
}

/// The row of a blob. Its key is `TENANT/SHA256`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct BlobRow {
    /// Absent until the upload is committed.
    pub size: Option<u64>,
    /// The prefix of the cluster that wrote it, which is another one after a restore.
    pub prefix: String,
    pub generation: u64,
    /// Until this time, it is kept even without a reference.
    pub pinned_until: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    pub archived: ArchivedReferences,
}

/// The references of archived jobs and workflows to a blob.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ArchivedReferences {
    pub logs: usize,
    pub results: usize,
    /// The latest revision of those jobs.
    pub revision: u64,
}

/// One of the [`ArchivedReferences`], in the record that holds it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct BlobReference {
    pub sha256: String,
    /// A blob that was evicted and uploaded again has another, and does not count the reference.
    pub generation: u64,
    pub is_result: bool,
}

/// What the leader derives from the blob rows.
#[derive(Debug, Default)]
pub(crate) struct FileIndex {
    /// The bytes that count against each tenant's limit.
    pub bytes: BTreeMap<String, u64>,
    pub collected_at: u64,
    /// The references that have left the archive since then.
    pub released_references: usize,
    /// The time of the last eviction and the evictable bytes that it left, by tenant.
    pub last_eviction: BTreeMap<Option<String>, (u64, u64)>,
}

impl ProcessId {
    /// The process that a token claims to belong to.
    pub(crate) fn of(token: &AttemptToken) -> Self {
        Self {
            job: token.job,
            attempt: token.attempt,
            rank: token.rank,
        }
    }
}

/// The key that signs attempt tokens.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TokenKey(pub [u8; 32]);

impl TokenKey {
    /// The MAC covers the lease's start, because job IDs repeat after a restore.
    pub fn sign(&self, id: ProcessId, started_at: u64) -> String {
        let mac = hmac::sign(&self.key(), Self::message(id, started_at).as_bytes());
        let mac = BASE64_URL_SAFE_NO_PAD.encode(mac);
        format!("{TOKEN_PREFIX}{}.{}.{}.{mac}", id.job, id.attempt, id.rank)
    }

    pub fn verifies(&self, token: &AttemptToken, started_at: u64) -> bool {
        let message = Self::message(ProcessId::of(token), started_at);
        let mac = BASE64_URL_SAFE_NO_PAD.decode(&token.mac);
        mac.is_ok_and(|mac| hmac::verify(&self.key(), message.as_bytes(), &mac).is_ok())
    }

    fn key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }

    fn message(id: ProcessId, started_at: u64) -> String {
        format!("{}.{}.{}.{started_at}", id.job, id.attempt, id.rank)
    }
}

impl fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenKey")
    }
}
