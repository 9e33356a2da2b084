//! Authorises file transfers, and records which attempt stored which blob.

mod blobs;
mod eviction;

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::State;
use super::rows::RowKey;
use crate::api::Caller;
use crate::error::{Error, Result, require};
use crate::files::{
    AttemptFiles, AttemptToken, Blob, DependencyOutputs, FileCall, FileKind, FileReply,
    INPUTS_FOLDER, InputList, MAX_NOTE_BYTES, Object, Requester, TokenKey, Upload, UploadClass,
    is_sha256,
};
use crate::job::{Job, JobState};
use crate::proto::ProcessId;
use crate::scheduler::JobId;
use crate::spec::JobSpec;
pub(super) use blobs::split_key;

/// The records of earlier attempts that a job keeps, one for each rank.
const MAX_PAST_RECORDS: usize = 16;
const SMALL_INPUT_BYTES: u64 = 1 << 20;

impl State {
    /// Stores these random bytes as the key of attempt tokens, unless there is one.
    pub fn ensure_token_key(&mut self, random: &[u8; 32]) {
        if self.rows.token_key.is_none() {
            self.rows.token_key = Some(TokenKey(*random));
            self.changed_rows.insert(RowKey::TokenKey);
        }
    }

    /// The token of a rank of the running attempt. `None` without a lease or a key.
    pub(super) fn attempt_token(&self, job: &Job, rank: u32) -> Option<String> {
        let id = ProcessId {
            job: job.id,
            attempt: job.attempt,
            rank,
        };
        Some(
            self.rows
                .token_key
                .as_ref()?
                .sign(id, job.lease.as_ref()?.started_at),
        )
    }

    /// Whether the job has anything to fetch before it starts.
    pub(super) fn has_inputs(&self, job: &Job) -> bool {
        job.spec.input_archive.is_some()
            || self.dependencies_with_outputs(job).next().is_some()
            || self
                .text_inputs(job)
                .iter()
                .any(|input| !input.is_in_environment)
    }

    pub(super) fn check_input_archive(&self, tenant: &str, spec: &JobSpec) -> Result<()> {
        require(
            spec.input_archive
                .as_ref()
                .is_none_or(|sha256| self.stored_object(tenant, sha256).is_some()),
            "inputArchive",
            "no file has this SHA-256; upload it with PUT /api/v1/files/SHA256 first",
        )
    }

    /// Handles a call. The reply may be sent only after the next batch is committed.
    pub fn handle_files(&mut self, call: FileCall) -> Result<FileReply> {
        if token_of(&call).is_some_and(|token| !self.is_valid_token(token)) {
            return Ok(FileReply::InvalidToken);
        }
        Ok(match call {
            FileCall::Authenticate(token) => {
                let job = self.job(token.job);
                FileReply::Attempt(
                    job.tenant.clone(),
                    job.task.as_ref().map(|task| task.workflow),
                )
            }
            FileCall::ListInputs(token) => FileReply::Inputs(self.input_list(self.job(token.job))?),
            FileCall::SetNote(token, note) => {
                let note =
                    note[..note.floor_char_boundary(MAX_NOTE_BYTES)].replace(char::is_control, " ");
                self.update_attempt_files(ProcessId::of(&token), |files| files.note = Some(note));
                FileReply::Done
            }
            FileCall::BeginUpload(upload, prefix) => {
                let (tenant, class) = self.check_upload(&upload)?;
                self.begin_blob(&tenant, upload.blob, class, prefix)
            }
            FileCall::CommitUpload(upload, name) => self.commit_upload(upload, &name)?,
            FileCall::FindBlob {
                requester,
                sha256,
                job,
            } => FileReply::Object(self.find_blob(&requester, &sha256, job)?),
            FileCall::FindJobFile {
                requester,
                job,
                kind,
                attempt,
                rank,
            } => {
                let job = self.readable_job(&requester, job)?;
                FileReply::Object(self.find_job_file(
                    &job,
                    kind,
                    attempt.unwrap_or(job.attempt),
                    rank,
                )?)
            }
            FileCall::Evict { bytes, size, class } => {
                if self.evict_blobs(None, bytes, size, class) {
                    FileReply::Done
                } else {
                    FileReply::Full(format!(
                        "the volume for files is full: it needs {bytes} more bytes; enlarge it, or set spec.files"
                    ))
                }
            }
            FileCall::ListObjects { from } => self.list_objects(from),
        })
    }

    fn is_valid_token(&self, token: &AttemptToken) -> bool {
        let id = ProcessId::of(token);
        let lease = self
            .live_rank(id)
            .and_then(|_| self.job(id.job).lease.as_ref());
        lease
            .zip(self.rows.token_key.as_ref())
            .is_some_and(|(lease, key)| key.verifies(token, lease.started_at))
    }

    fn file_owner<'a>(&'a self, requester: &'a Requester) -> Result<&'a str> {
        match requester {
            Requester::Attempt(token) => Ok(&self.job(token.job).tenant),
            Requester::User(Some(tenant)) if self.policy.tenant(tenant).is_some() => Ok(tenant),
            Requester::User(_) => Err(Error::invalid("tenant", "must name the owner of the file")),
        }
    }

    fn check_upload(&self, upload: &Upload) -> Result<(String, UploadClass)> {
        require(
            is_sha256(&upload.blob.sha256),
            "sha256",
            "must be 64 lower-case hexadecimal digits",
        )?;
        let job = match &upload.requester {
            Requester::Attempt(token) => Some(self.job(token.job)),
            Requester::User(_) => None,
        };
        let class = match (upload.kind, job) {
            (Some(_), None) => return Err(Error::invalid("as", "needs an attempt's token")),
            (Some(FileKind::Outputs), Some(job)) if declares_outputs(job) => UploadClass::Required,
            (Some(_), Some(_)) => UploadClass::BestEffort,
            (None, Some(job)) if job.task.is_none() => {
                return Err(Error::Forbidden(
                    "an attempt may upload inputs only for tasks of its workflow".into(),
                ));
            }
            (None, _) if upload.blob.size <= SMALL_INPUT_BYTES => UploadClass::SmallInput,
            (None, _) => UploadClass::Required,
        };
        Ok((self.file_owner(&upload.requester)?.into(), class))
    }

    fn commit_upload(&mut self, upload: Upload, name: &str) -> Result<FileReply> {
        let (tenant, class) = self.check_upload(&upload)?;
        let reply = self.commit_blob(&tenant, &upload, name, class)?;
        if let (FileReply::Done, Requester::Attempt(token), Some(kind)) =
            (&reply, upload.requester, upload.kind)
        {
            self.update_attempt_files(ProcessId::of(&token), |files| match kind {
                FileKind::Outputs => files.outputs = Some(upload.blob),
                FileKind::Stdout => files.stdout = Some(upload.blob),
                FileKind::Stderr => files.stderr = Some(upload.blob),
            });
        }
        Ok(reply)
    }

    fn update_attempt_files(&mut self, id: ProcessId, change: impl FnOnce(&mut AttemptFiles)) {
        let ProcessId { job, attempt, rank } = id;
        self.update(job, |job| {
            let records = &mut job.files;
            let found = records.binary_search_by_key(&(attempt, rank), |it| (it.attempt, it.rank));
            let index = found.unwrap_or_else(|index| {
                records.insert(
                    index,
                    AttemptFiles {
                        attempt,
                        rank,
                        ..AttemptFiles::default()
                    },
                );
                index
            });
            change(&mut records[index]);
            let past = records.partition_point(|it| it.attempt < attempt);
            records.drain(..past.saturating_sub(MAX_PAST_RECORDS));
        });
    }

    /// An attempt may read the files of its own job and of its dependencies.
    fn readable_job(&self, requester: &Requester, id: JobId) -> Result<Cow<'_, Job>> {
        let own = match requester {
            Requester::User(tenant) => return self.visible_job(&Caller::Admin(tenant.clone()), id),
            Requester::Attempt(token) => self.job(token.job),
        };
        let is_dependency = |job: &Job| {
            if let Some(item) = self
                .followed_item(own)
                .filter(|it| it.spec.name == job.spec.name)
            {
                return item.id == job.id;
            }
            let tasks = own.task.as_ref().zip(job.task.as_ref());
            tasks.is_some_and(|(own, task)| {
                own.workflow == task.workflow && own.depends_on.contains(&job.spec.name)
            })
        };
        let job = self.rows.jobs.get(&id).map(Box::as_ref);
        job.filter(|job| id == own.id || is_dependency(job))
            .map(Cow::Borrowed)
            .ok_or_else(|| {
                Error::Forbidden(
                    "an attempt may read only its own files and those of its dependencies".into(),
                )
            })
    }

    fn find_blob(&self, requester: &Requester, sha256: &str, job: Option<JobId>) -> Result<Object> {
        let missing = || Error::NotFound("a file with this SHA-256".into());
        let id = match (job, requester) {
            (Some(id), _) => id,
            (None, Requester::Attempt(token)) => token.job,
            (None, Requester::User(_)) => {
                return self
                    .stored_object(self.file_owner(requester)?, sha256)
                    .ok_or_else(missing);
            }
        };
        let job = self.readable_job(requester, id)?;
        if job.spec.input_archive.as_deref() != Some(sha256)
            && !job.blobs().any(|blob| blob.sha256 == sha256)
        {
            return Err(missing());
        }
        self.object_of(&job, sha256, "files")
    }

    fn find_job_file(&self, job: &Job, kind: FileKind, attempt: u32, rank: u32) -> Result<Object> {
        let files = job
            .files
            .iter()
            .find(|it| (it.attempt, it.rank) == (attempt, rank));
        let blob = files.and_then(|files| match kind {
            FileKind::Outputs => files.outputs.as_ref(),
            FileKind::Stdout => files.stdout.as_ref(),
            FileKind::Stderr => files.stderr.as_ref(),
        });
        let Some(blob) = blob else {
            let cause = match files.and_then(|files| files.note.as_deref()) {
                Some(note) => note,
                None if attempt == job.attempt && job.lease.is_some() => "it is still running",
                None => "none was stored",
            };
            return Err(Error::NotFound(format!(
                "the {kind} file of job {}, attempt {attempt}, rank {rank} ({cause})",
                job.id
            )));
        };
        self.object_of(job, &blob.sha256, &kind.to_string())
    }

    fn object_of(&self, job: &Job, sha256: &str, what: &str) -> Result<Object> {
        self.stored_object(&job.tenant, sha256).ok_or_else(|| {
            Error::Conflict(format!(
                "the store has deleted the {what} of job {} to make room for newer files",
                job.id
            ))
        })
    }

    /// The first job of each dependency that declares outputs, with all jobs of its task.
    fn dependencies_with_outputs<'a>(
        &'a self,
        job: &'a Job,
    ) -> impl Iterator<Item = (&'a Job, &'a BTreeSet<JobId>)> {
        job.task.iter().flat_map(move |task| {
            task.depends_on.iter().filter_map(move |name| {
                let jobs = &self.graphs[&task.workflow].tasks.get(name)?.jobs;
                Some((self.job(*jobs.first()?), jobs)).filter(|(first, _)| declares_outputs(first))
            })
        })
    }

    fn input_list(&self, job: &Job) -> Result<InputList> {
        let mut list = InputList::default();
        if let Some(sha256) = &job.spec.input_archive {
            list.archive = Some(self.object_of(job, sha256, "input files")?.blob);
        }
        for (first, jobs) in self.dependencies_with_outputs(job) {
            let folder = format!("{INPUTS_FOLDER}/{}", first.spec.name);
            if let Some(item) = self.followed_item(job).filter(|it| jobs.contains(&it.id)) {
                let archives = item
                    .declared_archives()
                    .filter(|_| item.state == JobState::Succeeded);
                list.dependencies.push(DependencyOutputs {
                    job: item.id,
                    folder,
                    archives: archives.cloned().collect(),
                });
                continue;
            }
            // The folder exists even if no job has succeeded.
            list.dependencies.push(DependencyOutputs {
                job: first.id,
                folder: folder.clone(),
                archives: Vec::new(),
            });
            let jobs = jobs.iter().map(|id| self.job(*id)).enumerate();
            for (index, source) in jobs.filter(|(_, it)| it.state == JobState::Succeeded) {
                let is_item = source.task.as_ref().is_some_and(|task| task.item.is_some());
                list.dependencies.push(DependencyOutputs {
                    job: source.id,
                    folder: if is_item {
                        format!("{folder}/{index}")
                    } else {
                        folder.clone()
                    },
                    archives: source.declared_archives().cloned().collect(),
                });
            }
        }
        let inputs = self.text_inputs(job).into_iter();
        list.texts = inputs
            .filter(|input| !input.is_in_environment)
            .map(|input| (input.task.to_owned(), self.input_text(job, input.task)))
            .collect();
        Ok(list)
    }
}

impl Job {
    /// The digests of the blobs that it refers to, and whether each is an input or a result.
    pub(super) fn blob_references(&self) -> impl Iterator<Item = (&str, bool)> {
        let results = self
            .declared_archives()
            .filter(|_| matches!(self.state, JobState::Running | JobState::Succeeded))
            .map(|blob| &blob.sha256)
            .chain(&self.spec.input_archive)
            .map(|sha256| (sha256.as_str(), true));
        results.chain(self.blobs().map(|blob| (blob.sha256.as_str(), false)))
    }

    /// Everything that its attempts have stored.
    fn blobs(&self) -> impl Iterator<Item = &Blob> {
        self.files
            .iter()
            .flat_map(|files| [&files.outputs, &files.stdout, &files.stderr])
            .flatten()
    }

    /// The declared outputs of the latest attempt. The first rank comes last, so its files win.
    fn declared_archives(&self) -> impl Iterator<Item = &Blob> {
        let latest = self
            .files
            .iter()
            .rev()
            .take_while(|files| files.attempt == self.attempt && declares_outputs(self));
        latest.filter_map(|files| files.outputs.as_ref())
    }
}

fn declares_outputs(job: &Job) -> bool {
    job.spec
        .outputs
        .as_ref()
        .is_some_and(|patterns| !patterns.is_empty())
}

fn token_of(call: &FileCall) -> Option<&AttemptToken> {
    let requester = match call {
        FileCall::Authenticate(token)
        | FileCall::ListInputs(token)
        | FileCall::SetNote(token, _) => return Some(token),
        FileCall::BeginUpload(upload, _) | FileCall::CommitUpload(upload, _) => &upload.requester,
        FileCall::FindBlob { requester, .. } | FileCall::FindJobFile { requester, .. } => requester,
        FileCall::Evict { .. } | FileCall::ListObjects { .. } => return None,
    };
    match requester {
        Requester::Attempt(token) => Some(token),
        Requester::User(_) => None,
    }
}
