//! Follows the archive, and checks that listings find each committed job wherever it is.

use std::collections::BTreeMap;

use quorate_job_queue_core::api::{Caller, Filter, Request};
use quorate_job_queue_core::job::{Job, JobState};
use quorate_job_queue_core::state::State;
use serde_json::Value;

use super::committed::{Jobs, number};
use super::oracle::Oracle;
use crate::counters::Counters;

#[derive(Default)]
pub(super) struct Archive {
    /// The partition of each archived job.
    jobs: BTreeMap<u64, u64>,
}

impl Archive {
    pub fn contains(&self, id: u64) -> bool {
        self.jobs.contains_key(&id)
    }

    pub fn job_count(&self) -> usize {
        self.jobs.len()
    }

    /// Returns the ID of a job whose record is deleted.
    pub fn on_write(
        &mut self,
        key: &str,
        json: Option<&[u8]>,
        jobs: &mut Jobs,
        counters: &mut Counters,
    ) -> Option<u64> {
        let id = key.strip_prefix("archive/job/")?;
        let id = u64::from_str_radix(id, 16).expect("the key ends in an ID");
        let Some(json) = json else {
            return self.jobs.remove(&id).map(|_| id);
        };
        let mut record: Value = serde_json::from_slice(json).expect("the record is JSON");
        let mut job: Job = serde_json::from_value(record["job"].take()).expect("the job decodes");
        // A record is written again when its log is deleted, which `retention` checks.
        if let Some(known) = jobs.get_mut(&id).filter(|_| job.log.is_empty()) {
            known.log.start = job.log.start;
            if self.contains(id) {
                // The partition, and not the record, names the tenant.
                job.tenant.clone_from(&known.tenant);
            }
        }
        assert!(
            job.state.is_finished() && jobs.get(&id).is_some_and(|it| **it == job),
            "archive: job {id} is unfinished, or differs from its last row"
        );
        let earlier = self.jobs.insert(id, number(&record, "partition"));
        counters.add_if("jobs archived", earlier.is_none());
        None
    }

    /// Follows the row that gives a partition its tenant.
    pub fn on_owner(&self, tenant: &str, json: &[u8], jobs: &mut Jobs) {
        let row: Value = serde_json::from_slice(json).expect("the row is JSON");
        let partition = number(&row, "partition");
        for (id, _) in self.jobs.iter().filter(|(_, it)| **it == partition) {
            jobs.get_mut(id).expect("the job exists").tenant = tenant.into();
        }
    }
}

impl Oracle {
    /// `state` must be at the committed version.
    pub fn check_listings(&self, state: &State, counters: &mut Counters) {
        for (tenant, wanted) in [(None, None), (Some("b"), Some(JobState::Succeeded))] {
            let filter = Filter {
                state: wanted,
                limit: 20,
                ..Filter::default()
            };
            let expected = self.jobs.values().rev().filter(|job| {
                tenant.is_none_or(|it| it == job.tenant) && wanted.is_none_or(|it| it == job.state)
            });
            let expected = Vec::from_iter(expected.take(filter.limit).map(|job| job.id));
            let caller = Caller::Admin(tenant.map(str::to_owned));
            let search = state.search(&caller, &Request::ListJobs(filter));
            let result = search.expect("it is a listing").run();
            let (page, _) = result.expect("the archive is readable");
            let items = page["items"].as_array().expect("the page has items");
            let listed = Vec::from_iter(items.iter().map(|item| number(item, "id")));
            assert_eq!(listed, expected, "archive: the listing for {tenant:?}");
            counters.add("listings checked");
        }
    }
}
