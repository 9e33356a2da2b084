//! Tracks which watches fail, so that the resources that depend on them can report it.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::{Duration, Instant};

use futures::stream::{self, BoxStream, StreamExt};
use kube::runtime::watcher::{self, Config, Event};
use kube::{Api, Resource};
use quorate_engine::HostError;
use serde::de::DeserializeOwned;

/// A watch that resumes yields nothing until an object changes. It counts as healthy once a retry
/// has run this long without an error.
const RECOVERY_TIME: Duration = Duration::from_secs(5);

/// The state of each watch, by the plural of its objects.
#[derive(Clone, Debug, Default)]
pub(crate) struct WatchHealth(Arc<Mutex<BTreeMap<String, State>>>);

#[derive(Debug, Default)]
struct State {
    is_synced: bool,
    error: Option<String>,
    /// When the first attempt after `error` began.
    retried: Option<Instant>,
}

impl State {
    fn update<K>(&mut self, polled: &Poll<Option<watcher::Result<Event<K>>>>, now: Instant) {
        match polled {
            Poll::Ready(Some(Err(error))) => {
                self.error = Some(error.to_string());
                self.retried = None;
            }
            Poll::Ready(Some(Ok(Event::InitDone | Event::Apply(_) | Event::Delete(_)))) => {
                self.is_synced = true;
                self.error = None;
            }
            Poll::Ready(_) | Poll::Pending => self.retried = self.retried.or(Some(now)),
        }
    }

    fn error(&self, now: Instant) -> Option<&String> {
        let has_recovered = self.retried.is_some_and(|at| now >= at + RECOVERY_TIME);
        self.error.as_ref().filter(|_| !has_recovered)
    }
}

impl WatchHealth {
    /// Starts a watch. Add the backoff outside, so that the next poll marks the start of a retry.
    pub fn watch<K>(
        &self,
        api: Api<K>,
        config: Config,
    ) -> BoxStream<'static, watcher::Result<Event<K>>>
    where
        K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
    {
        let plural = api.resource_url().rsplit('/').next();
        let plural = plural.expect("a URL has a segment").to_owned();
        self.watch_as(plural, api, config)
    }

    /// Like [`Self::watch`], for a second watch of the same objects, which needs another name.
    pub fn watch_as<K>(
        &self,
        name: String,
        api: Api<K>,
        config: Config,
    ) -> BoxStream<'static, watcher::Result<Event<K>>>
    where
        K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
    {
        let health = self.clone();
        let mut events = watcher::watcher(api, config).boxed();
        stream::poll_fn(move |context| {
            let polled = events.poll_next_unpin(context);
            let mut states = health.states();
            let state = states.entry(name.clone()).or_default();
            state.update(&polled, Instant::now());
            polled
        })
        .boxed()
    }

    /// Fails with the error of the first of these watches that fails.
    pub fn check<'a>(&self, plurals: impl IntoIterator<Item = &'a str>) -> Result<(), HostError> {
        let states = self.states();
        let now = Instant::now();
        for plural in plurals {
            if let Some(error) = states.get(plural).and_then(|it| it.error(now)) {
                let message = format!("cannot watch {plural}: {error}");
                return Err(HostError::Unavailable(message));
            }
        }
        Ok(())
    }

    /// Fails unless each of these watches has completed a list.
    pub fn check_synced<'a>(
        &self,
        plurals: impl IntoIterator<Item = &'a str>,
    ) -> Result<(), HostError> {
        let is_synced = |plural: &str| self.states().get(plural).is_some_and(|it| it.is_synced);
        let unsynced: Vec<_> = plurals.into_iter().filter(|it| !is_synced(it)).collect();
        if unsynced.is_empty() {
            return Ok(());
        }
        let message = format!("{} are not listed yet", unsynced.join(", "));
        self.check(unsynced)?;
        Err(HostError::Unavailable(message))
    }

    fn states(&self) -> MutexGuard<'_, BTreeMap<String, State>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watch_fails_until_a_retry_lasts_or_yields_an_object() {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let failure = Poll::Ready(Some(Err(watcher::Error::NoResourceVersion)));
        let mut state = State::default();
        state.update::<()>(&failure, at(0));
        assert!(state.error(at(60)).is_some(), "it waits for its retry");
        state.update::<()>(&Poll::Pending, at(60));
        assert!(state.error(at(61)).is_some());
        assert!(state.error(at(65)).is_none());

        state.update::<()>(&failure, at(70));
        state.update::<()>(&Poll::Ready(Some(Ok(Event::Init))), at(71));
        assert!(state.error(at(71)).is_some() && !state.is_synced);
        state.update::<()>(&Poll::Ready(Some(Ok(Event::InitDone))), at(71));
        assert!(state.error(at(71)).is_none() && state.is_synced);
    }
}
