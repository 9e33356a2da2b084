//! Linearizable and stale reads of this member's own state.

use std::time::Duration;

use http::{HeaderMap, HeaderValue};
use quorate_group::GroupAccess;
use quorate_group::problems::installing;
use quorate_group_core::Request;
use quorate_node::http::admission::{Admitted, Held};
use quorate_node::http::parameters::Parameters;
use quorate_node::http::problem::{Refusal, bad_request, busy, internal};
use quorate_raft_cluster_core::View;
use quorate_store::{Read, StateError};

use super::{Api, MAX_AGE, outcome};
use crate::GROUP;

/// The query parameter that selects the consistency.
pub const CONSISTENCY: &str = "consistency";

/// The consistency of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// Sees every write that was acknowledged before the read began.
    #[default]
    Linearizable,
    /// May lag by the response's `Quorate-Max-Age-Ms` (like etcd's serializable read).
    Stale,
}

impl Consistency {
    /// Parses the `consistency` parameter.
    pub fn of(parameters: &Parameters) -> Result<Self, Refusal> {
        match parameters.word(CONSISTENCY) {
            None | Some(b"linearizable") => Ok(Self::Linearizable),
            Some(b"stale") => Ok(Self::Stale),
            Some(_) => Err(bad_request(CONSISTENCY, "It is `linearizable` or `stale`.")),
        }
    }
}

/// The result of a read.
pub struct Seen<T> {
    /// The value.
    pub value: T,
    /// For a stale read, the header that bounds its staleness.
    pub age: HeaderMap,
}

impl<G: GroupAccess> Api<G> {
    /// A point read from a snapshot at the given consistency. It usually hits memory, so it runs on the calling thread.
    pub(super) async fn read<T>(
        &self,
        held: &Held,
        consistency: Consistency,
        read: impl FnOnce(&View<'_>) -> Result<T, StateError>,
    ) -> Result<Seen<T>, Refusal> {
        let _admitted = self.admit_read(held)?;
        let sent = self.confirm(consistency).await?;
        let value = self.look(read)?;
        Ok(self.seen(value, sent))
    }

    /// Like [`Api::read`], for a range scan. Scans run on blocking threads and few at a time: one may skip much data, and Raft's
    /// heartbeats and apply loop need the processors too.
    pub(super) async fn walk<T: Send + 'static>(
        &self,
        held: &Held,
        consistency: Consistency,
        read: impl FnOnce(&View<'_>) -> Result<T, StateError> + Send + 'static,
    ) -> Result<Seen<T>, Refusal> {
        let _admitted = self.admit_read(held)?;
        let turn = self.walks.clone().acquire_owned();
        let turn = tokio::time::timeout(self.settings.request_timeout(), turn).await;
        let turn = turn.map_err(|_| busy("too many pages are being read"))?;
        let sent = self.confirm(consistency).await?;
        let view = self.view()?;
        let walked = tokio::task::spawn_blocking(move || {
            // Hold the permit until the scan ends, even if the request is cancelled.
            let _turn = turn;
            read(&View::new(&*view, GROUP))
        });
        let value = walked.await.map_err(|error| internal(error.to_string()))?;
        let value = value.map_err(|error| self.failed(error))?;
        Ok(self.seen(value, sent))
    }

    fn admit_read(&self, held: &Held) -> Result<Admitted, Refusal> {
        self.admission
            .admit(held, &HeaderMap::new(), 0, "body", "a read's")
    }

    /// Waits until the local state is fresh enough (ReadIndex). For a stale read, returns the time that its age counts from.
    async fn confirm(&self, consistency: Consistency) -> Result<Option<Duration>, Refusal> {
        match consistency {
            Consistency::Linearizable => {
                let (reply, leader) = self.ask(Request::Read).await;
                outcome::of_read(reply, leader)?;
                Ok(None)
            }
            Consistency::Stale => {
                let (reply, leader) = self.ask(Request::StaleRead).await;
                outcome::of_stale_read(reply, leader)
            }
        }
    }

    fn seen<T>(&self, value: T, sent: Option<Duration>) -> Seen<T> {
        let mut age = HeaderMap::new();
        if let Some(sent) = sent {
            // The clock is read last and rounded up: the bound must hold for what was read before.
            let elapsed = self.group.now().saturating_sub(sent);
            age.insert(MAX_AGE, HeaderValue::from(elapsed.as_millis() as u64 + 1));
        }
        Seen { value, age }
    }

    /// Reads from a snapshot of the local state, without a read barrier.
    pub(super) fn look<T>(
        &self,
        read: impl FnOnce(&View<'_>) -> Result<T, StateError>,
    ) -> Result<T, Refusal> {
        let view = self.view()?;
        read(&View::new(&*view, GROUP)).map_err(|error| self.failed(error))
    }

    fn view(&self) -> Result<Box<dyn Read>, Refusal> {
        let view = self.group.view().map_err(|error| self.failed(error))?;
        view.ok_or_else(installing)
    }

    fn failed(&self, error: StateError) -> Refusal {
        tracing::error!(%error, "the state cannot be read");
        if matches!(error, StateError::Corrupt(_)) {
            self.group.damaged(error.to_string());
        }
        internal(format!(
            "This member cannot read its state: {error}. Use another member."
        ))
    }
}
