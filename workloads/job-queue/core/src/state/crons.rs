//! Cron jobs. A run and the next run's time are committed together, so no time is used twice. Missed times make one run.

use super::State;
use super::rows::{Cron, RowKey};
use crate::error::{Error, Result};
use crate::scheduler::JobId;
use crate::spec::{ConcurrencyPolicy, CronSpec, check_name};

const MAX_CRONS_PER_TENANT: usize = 1000;

impl State {
    pub(super) fn put_cron(
        &mut self,
        tenant: &str,
        name: &str,
        mut spec: CronSpec,
    ) -> Result<Cron> {
        check_name("name", name)?;
        if spec.job.name.is_empty() {
            spec.job.name = name.into();
        }
        let next_at = spec.next_after(self.now)?;
        self.admit(tenant, spec.job.clone())
            .map_err(|error| error.within("job"))?;
        let key = format!("{tenant}/{name}");
        let old = self.rows.crons.get(&key);
        if old.is_none()
            && self
                .rows
                .crons
                .values()
                .filter(|cron| cron.tenant == tenant)
                .count()
                >= MAX_CRONS_PER_TENANT
        {
            return Err(Error::LimitReached(format!(
                "a tenant may have {MAX_CRONS_PER_TENANT} cron jobs; delete one"
            )));
        }
        let cron = Cron {
            tenant: tenant.into(),
            name: name.into(),
            next_at: old
                .filter(|old| old.spec.schedule == spec.schedule)
                .map_or(Some(next_at), |old| old.next_at),
            last_job: old.and_then(|old| old.last_job),
            spec,
            message: String::new(),
        };
        self.save_cron(key, cron.clone());
        Ok(cron)
    }

    pub(super) fn delete_cron(&mut self, tenant: &str, name: &str) -> Result<Cron> {
        let key = format!("{tenant}/{name}");
        let cron = self
            .rows
            .crons
            .remove(&key)
            .ok_or_else(|| Error::NotFound(format!("cron job {name:?}")))?;
        self.changed_rows.insert(RowKey::Cron(key));
        Ok(cron)
    }

    fn save_cron(&mut self, key: String, cron: Cron) {
        self.changed_rows.insert(RowKey::Cron(key.clone()));
        self.rows.crons.insert(key, cron);
    }

    pub(super) fn run_crons(&mut self) {
        let due = self
            .rows
            .crons
            .iter()
            .filter(|(_, cron)| cron.next_at.is_some_and(|at| at <= self.now));
        for (key, mut cron) in due
            .map(|(key, cron)| (key.clone(), cron.clone()))
            .collect::<Vec<_>>()
        {
            match self.run_cron(&cron) {
                Ok(id) => (cron.last_job, cron.message) = (Some(id), String::new()),
                Err(error) => cron.message = format!("the last run was skipped: {error}"),
            }
            cron.next_at = cron.spec.next_after(self.now).ok();
            self.save_cron(key, cron);
        }
    }

    fn run_cron(&mut self, cron: &Cron) -> Result<JobId> {
        let last = cron.last_job.and_then(|id| self.rows.jobs.get(&id));
        if let Some(last) = last.filter(|job| {
            !job.state.is_finished() && cron.spec.concurrency_policy == ConcurrencyPolicy::Forbid
        }) {
            return Err(Error::Conflict(format!("job {} had not finished", last.id)));
        }
        let job = self.admit(&cron.tenant, cron.spec.job.clone())?;
        let id = self.enqueue(job)?;
        self.audit(
            &cron.tenant,
            &format!("crons/{}", cron.name),
            "submit",
            format!("jobs/{id}"),
        );
        Ok(id)
    }
}
