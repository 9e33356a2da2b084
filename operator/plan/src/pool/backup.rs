//! Starts scheduled and requested backup operations, one at a time, and follows them.
//!
//! An operation is recorded in the status before any member gets its request, so a restarted operator continues it.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::core::ObjectMeta;
use quorate_api::{BackupEntry, BackupOperation, BackupStatus, DataReset};
use quorate_wire::{
    BACKUP_REQUEST, BackupDestination, BackupPart, BackupProgress, BackupRequest, BackupSummary,
    MemberRequest, Role, SUSPECT_MARK, is_backup_name, is_suspect_backup,
};

use super::backup_source::{BackupSource, SourceState};
use super::observed_members::{Member, ObservedMembers};
use super::spec::Pool;
use super::step::Step;
use crate::reason::Reason;
use crate::{Action, Event, Observed};

/// Annotation of a resource: `create ID` or `verify BACKUP ID`. Each new value starts one operation.
pub const BACKUP: &str = "quorate.dev/backup";
/// The pause after a scheduled backup failed.
pub(crate) const RETRY_DELAY: SignedDuration = SignedDuration::from_secs(60);
/// How long a member that runs no operation may take to accept one.
const ACCEPT_TIMEOUT: SignedDuration = SignedDuration::from_secs(120);

/// The backups of one resource, as observed.
pub(crate) struct Backups<'a> {
    first: &'a Pool,
    /// The pools that hold data, with their sizes.
    pools: Vec<(i32, ObservedMembers<'a>)>,
    /// Those pools, the best source first.
    sources: Vec<BackupSource>,
    /// Whether any one member has all data. Otherwise a whole pool has.
    is_group: bool,
    held: Vec<String>,
    /// See [`Observed::backup_errors`].
    request_errors: &'a BTreeMap<String, String>,
    now: Timestamp,
}

impl<'a> Backups<'a> {
    /// `None` if the spec has neither backups nor a restore.
    pub fn of(
        pools: &'a [Pool],
        is_group: bool,
        sources: impl FnOnce(&[&ObservedMembers<'_>]) -> Vec<BackupSource>,
        observed: &'a Observed,
        now: Timestamp,
    ) -> Option<Self> {
        let first = pools.first().filter(|pool| pool.backup.is_enabled())?;
        let members = |pool: &Pool| {
            ObservedMembers::of(
                pool.set.clone(),
                pool.owner.label_uid(),
                pool.owner.cluster_id(),
                observed,
                now,
            )
        };
        let pools = pools
            .iter()
            .filter(|pool| pool.backup.is_enabled())
            .map(|pool| (pool.members, members(pool)));
        let pools: Vec<_> = pools.collect();
        let members: Vec<_> = pools.iter().map(|(_, members)| members).collect();
        Some(Self {
            first,
            sources: sources(&members),
            pools,
            is_group,
            held: Vec::new(),
            request_errors: &observed.backup_errors,
            now,
        })
    }

    /// Protects the backups from before a loss of data. New ones are suspect, so that the members
    /// keep the good ones. Holding also covers the data between two losses.
    pub fn after_reset(mut self, reset: Option<&DataReset>) -> Self {
        let Some(reset) = reset else { return self };
        self.held.clone_from(&reset.held_backups);
        for source in &mut self.sources {
            if source.state == SourceState::Current {
                source.state = SourceState::Suspect(format!(
                    "it lacks the data from before the reset of {}",
                    reset.id
                ));
            }
        }
        self
    }

    /// Warns once if a member has restored a backup without comparing its settings.
    fn report_unchecked_restore(&self, status: &mut BackupStatus) -> Option<Event> {
        let fields: Vec<_> = self.first.backup.config.settings.keys().cloned().collect();
        if fields.is_empty() || status.restore_warning.is_some() {
            return None;
        }
        let members = self.pools.iter().flat_map(|(_, pool)| pool.statuses());
        let name = members
            .filter_map(|member| member.backup.as_ref())
            .find_map(|it| it.restored.as_ref().filter(|_| !it.compared_settings))?;
        let message = format!(
            "backup {name} records no settings, or the members are too old to compare them. Data \
             may expire or be dropped unless these fields are as in the original: {}",
            fields.join(", ")
        );
        status.restore_warning = Some(message.clone());
        Some(Event {
            warning: true,
            reason: Reason::RESTORE_UNCHECKED,
            message,
        })
    }

    /// Updates the status, and returns the requests and events.
    pub fn advance(&self, meta: &ObjectMeta, has_served: bool, status: &mut BackupStatus) -> Step {
        let refusal = &self.first.backup.restore_refusal;
        if std::mem::replace(&mut status.restore_refusal, refusal.clone()) != *refusal
            && let Some(message) = refusal.clone()
        {
            return Step {
                events: vec![Event {
                    warning: true,
                    reason: Reason::RESTORE_REFUSED,
                    message,
                }],
                ..Step::default()
            };
        }
        let config = &self.first.backup.config;
        if let Some(source) = &config.restore {
            if has_served {
                let mut members = self.pools.iter().flat_map(|(_, pool)| pool.statuses());
                let restored = members.find_map(|member| member.backup.as_ref()?.restored.clone());
                status.restored_from = restored.or_else(|| Some(source.name.clone()));
            }
            return Step {
                events: Vec::from_iter(self.report_unchecked_restore(status)),
                ..Step::default()
            };
        }
        let Some(destination) = &config.destination else {
            return Step::default();
        };
        let mut operations = status.requested.iter_mut().chain(&mut status.scheduled);
        let Some(operation) = operations.find(|it| it.completion_time.is_none()) else {
            self.start_next(meta, destination, status);
            return Step::default();
        };
        let result = match self.poll(operation, destination) {
            Ok(Progress::Running(actions)) => return Step::with_actions(actions),
            Ok(Progress::NeedsNewSource) => {
                // Within the same second the name would repeat, and mix the parts of two sources.
                if operation.start_time.0.as_second() != self.now.as_second() {
                    status.requested.take_if(|it| it.completion_time.is_none());
                    status.scheduled.take_if(|it| it.completion_time.is_none());
                    self.start_next(meta, destination, status);
                }
                return Step::default();
            }
            Ok(Progress::Done(backups)) => Ok(backups),
            Err(error) => Err(error),
        };
        (operation.completion_time, operation.error) = (Some(Time(self.now)), result.clone().err());
        let mut events = vec![event(operation)];
        let reports: Vec<_> = self.reports(operation).collect();
        if let Ok(backups) = result {
            status.backups = backups
                .iter()
                .map(|it| entry(it, &status.backups))
                .collect();
            if !is_verification(operation) {
                status.last_success_time = Some(operation.start_time.clone());
                status.previous_error = None;
                status.retention_error = reports.iter().find_map(|it| it.retention_error.clone());
                events.extend(status.retention_error.clone().map(|message| Event {
                    warning: true,
                    reason: Reason::BACKUP_RETENTION_FAILED,
                    message,
                }));
            }
        }
        if is_verification(operation)
            && let Some(report) = reports.first()
            && let Some(backup) = status
                .backups
                .iter_mut()
                .find(|it| it.name == operation.name)
        {
            backup.failed_verification = report.error.is_some();
        }
        Step {
            events,
            ..Step::default()
        }
    }

    fn start_next(
        &self,
        meta: &ObjectMeta,
        destination: &BackupDestination,
        status: &mut BackupStatus,
    ) {
        // Names have whole seconds.
        if status
            .requested
            .iter()
            .chain(&status.scheduled)
            .any(|it| it.start_time.0.as_second() == self.now.as_second())
        {
            return;
        }
        let (members, state) = self
            .best_source()
            .unwrap_or((Vec::new(), &SourceState::Current));
        let (mark, warning, error) = match state {
            SourceState::Current => ("", None, None),
            SourceState::Suspect(why) => (SUSPECT_MARK, Some(why), None),
            SourceState::Unusable(why) => ("", None, Some(why)),
        };
        let operation = |request: String| BackupOperation {
            request,
            name: format!(
                "{}-{}{mark}{}",
                self.first.owner.name(),
                self.now.strftime("%Y%m%d-%H%M%S"),
                destination.suffix
            ),
            members: members.clone(),
            start_time: Time(self.now),
            completion_time: None,
            error: error.map(|why| format!("no ready source is known to hold the data: {why}")),
            warning: warning.cloned(),
        };
        let request = meta
            .annotations
            .as_ref()
            .and_then(|annotations| annotations.get(BACKUP));
        if let Some(request) = request.filter(|request| {
            status
                .requested
                .as_ref()
                .is_none_or(|last| last.request != **request)
        }) {
            let mut operation = operation(request.clone());
            match request.split_whitespace().collect::<Vec<_>>()[..] {
                ["create", ..] => {}
                ["verify", name, ..] if is_backup_name(name) => {
                    operation.name = name.into();
                    operation.members.truncate(1);
                    (operation.error, operation.warning) = (None, None);
                }
                _ => {
                    operation.error = Some(format!(
                        "the annotation {BACKUP} must be `create ID` or `verify BACKUP ID`"
                    ))
                }
            }
            status.requested = Some(operation);
            return;
        }
        let failed_at = status
            .scheduled
            .as_ref()
            .filter(|last| last.error.is_some())
            .and_then(|last| last.completion_time.as_ref());
        let is_due = self
            .first
            .backup
            .config
            .due
            .is_some_and(|due| due <= self.now.as_second());
        if is_due
            && failed_at.is_none_or(|at| self.now >= at.0 + RETRY_DELAY)
            && !members.is_empty()
        {
            if let Some(last) = &status.scheduled {
                status.previous_error.clone_from(&last.error);
            }
            status.scheduled = Some(operation("create".into()));
        }
    }

    /// The pods to back up: those that the kind names, a follower of a group if there is one, or the
    /// best pool whose members are all ready.
    fn best_source(&self) -> Option<(Vec<String>, &SourceState)> {
        let is_ready = |member: &Member<'_>| {
            member
                .status
                .is_some_and(|status| status.ready && status.backup.is_some())
        };
        let leads = |member: &&Member<'_>| {
            member
                .status
                .is_some_and(|status| status.groups.iter().any(|group| group.role == Role::Leader))
        };
        self.sources.iter().find_map(|source| {
            let (size, pool) = &self.pools[source.pool];
            let ready = pool.members.values().filter(|member| is_ready(member));
            let name = |member: &Member<'_>| pool.pod_name(member.ordinal);
            if let Some(writers) = &source.writers {
                let writers = writers.iter().map(|ordinal| pool.member(*ordinal));
                let names = writers.map(|member| is_ready(&member).then(|| name(&member)));
                return Some((names.collect::<Option<_>>()?, &source.state));
            }
            if self.is_group {
                return Some((vec![name(ready.min_by_key(leads)?)], &source.state));
            }
            (*size > 0 && (0..*size).all(|at| is_ready(&pool.member(at))))
                .then(|| (ready.map(name).collect(), &source.state))
        })
    }

    /// Whether a source is worse than when it was chosen, for example because it has lost its volume since.
    fn has_fallen_behind(&self, pod: &str, operation: &BackupOperation) -> bool {
        let source = self
            .sources
            .iter()
            .find(|it| self.pools[it.pool].1.ordinal(pod).is_some());
        !is_verification(operation)
            && source.is_some_and(|source| match source.state {
                SourceState::Current => false,
                SourceState::Suspect(_) => operation.warning.is_none(),
                SourceState::Unusable(_) => true,
            })
    }

    /// The reports of the members that have finished an operation.
    fn reports(&self, operation: &BackupOperation) -> impl Iterator<Item = &'a BackupProgress> {
        let id = request_id(operation);
        let statuses = self.pools.iter().flat_map(|(_, pool)| pool.statuses());
        statuses
            .filter_map(|status| status.backup.as_ref())
            .filter(move |it| it.request == id && !it.running)
    }

    fn poll(
        &self,
        operation: &BackupOperation,
        destination: &BackupDestination,
    ) -> Result<Progress<'a>, String> {
        operation.error.clone().map_or(Ok(()), Err)?;
        if operation.members.is_empty() {
            if self.best_source().is_some() {
                return Ok(Progress::NeedsNewSource);
            }
            // With every pod Ready, only a missed poll or an election can hide the source.
            let mut pools = self.pools.iter();
            let are_ready =
                pools.any(|(size, pool)| (0..*size).all(|at| pool.member(at).is_ready()));
            if are_ready && self.now <= operation.start_time.0 + ACCEPT_TIMEOUT {
                return Ok(Progress::Running(Vec::new()));
            }
            return Err(
                "too few members are ready to take it; wait until the resource is Ready".into(),
            );
        }
        let id = request_id(operation);
        let (mut actions, mut is_running, mut backups) = (Vec::new(), false, None);
        for (index, pod) in operation.members.iter().enumerate() {
            let member = self
                .pools
                .iter()
                .find_map(|(_, pool)| Some(pool.member(pool.ordinal(pod)?)))
                .unwrap_or_default();
            match member.status.and_then(|status| status.backup.as_ref()) {
                // One status poll can time out on a busy member.
                None if member.status.is_none() && member.is_ready() => is_running = true,
                None => {
                    let cause = member.status_error.map(|error| format!(": {error}"));
                    let cause = cause.unwrap_or_default();
                    return Err(format!("{pod} became unavailable{cause}"));
                }
                Some(progress) if progress.running => is_running = true,
                Some(progress) if progress.request == id => {
                    progress
                        .error
                        .as_ref()
                        .map_or(Ok(()), |error| Err(format!("{pod}: {error}")))?;
                    // Only the members that finish last see the backup complete.
                    let is_listed = is_verification(operation)
                        || progress
                            .backups
                            .iter()
                            .any(|backup| backup.name == operation.name);
                    backups = backups.or(is_listed.then_some(&progress.backups[..]));
                }
                Some(_) if self.now > operation.start_time.0 + ACCEPT_TIMEOUT => {
                    return Err(match self.request_errors.get(pod) {
                        Some(error) => format!("the request to {pod} failed: {error}"),
                        None => format!("{pod} restarted, or the operator did not run in time"),
                    });
                }
                Some(_) if self.has_fallen_behind(pod, operation) => {
                    return Ok(Progress::NeedsNewSource);
                }
                Some(_) => {
                    let part = (!is_verification(operation)).then_some(BackupPart {
                        index,
                        count: operation.members.len(),
                    });
                    let body = BackupRequest {
                        id: id.clone(),
                        destination: destination.clone(),
                        name: operation.name.clone(),
                        part,
                        held: self.held.clone(),
                    };
                    actions.extend(Action::admin_request(
                        pod,
                        &member,
                        MemberRequest::new(BACKUP_REQUEST, "backup", &body),
                    ));
                    is_running = true;
                }
            }
        }
        match is_running {
            true => Ok(Progress::Running(actions)),
            false => backups.map(Progress::Done).ok_or_else(|| {
                "the store does not list it as complete; partitions may have been moving".into()
            }),
        }
    }
}

enum Progress<'a> {
    Running(Vec<Action>),
    NeedsNewSource,
    Done(&'a [BackupSummary]),
}

fn is_verification(operation: &BackupOperation) -> bool {
    operation.request.trim_start().starts_with("verify")
}

fn request_id(operation: &BackupOperation) -> String {
    format!("{}@{}", operation.name, operation.start_time.0.as_second())
}

fn entry(backup: &BackupSummary, previous: &[BackupEntry]) -> BackupEntry {
    // A member of release 3 does not record a failed verification.
    let has_failed = previous
        .iter()
        .any(|it| it.name == backup.name && it.failed_verification);
    BackupEntry {
        name: backup.name.clone(),
        time: Time(Timestamp::from_second(backup.time).unwrap_or_default()),
        bytes: backup.bytes.try_into().unwrap_or(i64::MAX),
        suspect: is_suspect_backup(&backup.name),
        failed_verification: backup.failed_verification || has_failed,
    }
}

fn event(operation: &BackupOperation) -> Event {
    let (reason, outcome) = match (&operation.error, is_verification(operation)) {
        (None, false) => match &operation.warning {
            None => (Reason::BACKUP_COMPLETED, "was written and verified".into()),
            Some(why) => (
                Reason::BACKUP_SUSPECT,
                format!("was written and verified, but {why}"),
            ),
        },
        (None, true) => (Reason::BACKUP_VERIFIED, "is intact".into()),
        (Some(error), false) => (Reason::BACKUP_FAILED, format!("failed: {error}")),
        (Some(error), true) => (
            Reason::BACKUP_VERIFICATION_FAILED,
            format!("failed verification: {error}"),
        ),
    };
    Event {
        warning: operation.error.is_some() || operation.warning.is_some(),
        reason,
        message: format!("backup {} {outcome}", operation.name),
    }
}
