//! Linearizable and stale reads of a RaftCluster member's own state.

use std::time::Duration;

use http::{HeaderMap, HeaderValue};
use quorate_multi_raft::GroupAccess;
use quorate_multi_raft::problems::installing;
use quorate_multi_raft_core::Request;
use quorate_raft_cluster_core::View;
use quorate_server_base::http::admission::{Admitted, ConnectionUsage};
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request, busy, internal};
use quorate_store::{Read, StateError};
use utoipa::ToSchema;

use super::{Api, MAX_AGE, outcome};
use crate::GROUP;

/// The query parameter that selects the consistency.
pub const CONSISTENCY: &str = "consistency";

/// The consistency of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum Consistency {
    /// Sees every write that was acknowledged before the read began.
    #[default]
    Linearizable,
    /// May lag by the response's `Quorate-Max-Age-Ms` (like etcd's serializable read).
    Stale,
}

impl Consistency {
    /// Parses the `consistency` parameter.
    pub fn of(parameters: &Parameters) -> Result<Self, ApiError> {
        match parameters.value(CONSISTENCY) {
            None | Some(b"linearizable") => Ok(Self::Linearizable),
            Some(b"stale") => Ok(Self::Stale),
            Some(_) => Err(bad_request(
                CONSISTENCY,
                "It must be `linearizable` or `stale`.",
            )),
        }
    }
}

/// The result of a read.
pub struct ReadResult<T> {
    /// The value.
    pub value: T,
    /// For a stale read, the header that bounds its staleness.
    pub age: HeaderMap,
}

impl<G: GroupAccess> Api<G> {
    /// A point read from a snapshot at the given consistency. It usually hits memory, so it runs on the calling thread.
    pub(super) async fn read<T>(
        &self,
        usage: &ConnectionUsage,
        consistency: Consistency,
        read: impl FnOnce(&View<'_>) -> Result<T, StateError>,
    ) -> Result<ReadResult<T>, ApiError> {
        let _admitted = self.admit_read(usage).await?;
        let sent = self.read_barrier(consistency).await?;
        let value = self.read_local(read)?;
        Ok(self.with_age(value, sent))
    }

    /// Like [`Api::read`], for a range scan. Scans run on blocking threads and few at a time: one may skip much data, and Raft's
    /// heartbeats and apply loop need the processors too.
    pub(super) async fn scan<T: Send + 'static>(
        &self,
        usage: &ConnectionUsage,
        consistency: Consistency,
        read: impl FnOnce(&View<'_>) -> Result<T, StateError> + Send + 'static,
    ) -> Result<ReadResult<T>, ApiError> {
        let _admitted = self.admit_read(usage).await?;
        let permit = self.scan_permits.clone().acquire_owned();
        let permit = tokio::time::timeout(self.settings.request_timeout(), permit).await;
        let permit = permit.map_err(|_| busy("too many pages are being read"))?;
        let sent = self.read_barrier(consistency).await?;
        let view = self.view()?;
        let task = tokio::task::spawn_blocking(move || {
            // Hold the permit until the scan ends, even if the request is cancelled.
            let _permit = permit;
            read(&View::new(&*view, GROUP))
        });
        let value = task.await.map_err(|error| internal(error.to_string()))?;
        let value = value.map_err(|error| self.failed(error))?;
        Ok(self.with_age(value, sent))
    }

    async fn admit_read(&self, usage: &ConnectionUsage) -> Result<Admitted, ApiError> {
        self.admission
            .admit(usage, &HeaderMap::new(), 0, "body", "a read's")
            .await
    }

    /// Waits until the local state is fresh enough (ReadIndex). For a stale read, returns the time that its age counts from.
    pub(super) async fn read_barrier(
        &self,
        consistency: Consistency,
    ) -> Result<Option<Duration>, ApiError> {
        match consistency {
            Consistency::Linearizable => {
                let (reply, leader) = self.request(Request::Read).await;
                outcome::of_read(reply, leader)?;
                Ok(None)
            }
            Consistency::Stale => {
                let (reply, leader) = self.request(Request::StaleRead).await;
                outcome::of_stale_read(reply, leader)
            }
        }
    }

    fn with_age<T>(&self, value: T, sent: Option<Duration>) -> ReadResult<T> {
        let mut age = HeaderMap::new();
        if let Some(sent) = sent {
            // The clock is read last and rounded up: the bound must hold for what was read before.
            let elapsed = self.group.now().saturating_sub(sent);
            age.insert(MAX_AGE, HeaderValue::from(elapsed.as_millis() as u64 + 1));
        }
        ReadResult { value, age }
    }

    /// Reads from a snapshot of the local state, without a read barrier.
    pub(super) fn read_local<T>(
        &self,
        read: impl FnOnce(&View<'_>) -> Result<T, StateError>,
    ) -> Result<T, ApiError> {
        let view = self.view()?;
        read(&View::new(&*view, GROUP)).map_err(|error| self.failed(error))
    }

    fn view(&self) -> Result<Box<dyn Read>, ApiError> {
        let view = self.group.view().map_err(|error| self.failed(error))?;
        view.ok_or_else(installing)
    }

    pub(super) fn failed(&self, error: StateError) -> ApiError {
        self.replica.errors.report("read_state", &error);
        if matches!(error, StateError::Corrupt(_)) {
            self.group.damaged(error.to_string());
        }
        internal(format!(
            "This member cannot read its state: {error}. Use another member."
        ))
    }
}
