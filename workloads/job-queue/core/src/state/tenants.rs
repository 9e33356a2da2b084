//! Follows the tenants in the policy: audits their settings, and keeps the objects of a removed
//! tenant from a new one of the same name.
//!
//! A removal deletes nothing. When the name is reused, the objects move to the owner
//! `NAME.removed-N`. That is not a valid tenant name, so only the administrator sees them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_wire::job_queue::{Policy, Tenant};

use super::State;
use super::rows::{RowKey, TenantSettings};
use crate::api::{Caller, Verb};
use crate::job::Outcome;
use crate::scheduler::Millis;
use crate::storage::Journal;

/// How far a new leader's policy file may lag behind that of the previous leader.
const MAX_POLICY_LAG: Millis = 300_000;
const RECONCILE_INTERVAL: Millis = 10_000;
const REMOVED_INFIX: &str = ".removed-";
const ACTOR: &str = "spec";

impl State {
    /// Compares the policy with the stored settings. `previous` is the policy that it replaced.
    pub(super) fn reconcile_tenants(&mut self, previous: Option<&Policy>) {
        self.reconcile_tenants_at = self.now + RECONCILE_INTERVAL;
        let policy = self.policy.clone();
        let stored = self
            .rows
            .tenant_settings
            .keys()
            .chain(self.rows.tenants.keys());
        let mut absent: BTreeSet<_> = stored
            .filter(|name| !name.contains(REMOVED_INFIX))
            .cloned()
            .collect();
        for tenant in &policy.tenants {
            absent.remove(&tenant.share.name);
            self.update_tenant(&tenant.share.name, audited_settings(tenant));
        }
        for name in absent {
            let mut settings = self
                .rows
                .tenant_settings
                .get(&name)
                .cloned()
                .unwrap_or_default();
            let was_present = previous.is_some_and(|policy| policy.tenant(&name).is_some());
            if !settings.is_removed
                && (was_present || settings.added_at + MAX_POLICY_LAG <= self.now)
            {
                settings.is_removed = true;
                self.save_tenant_settings(&name, settings);
                self.audit(&name, ACTOR, "delete", format!("tenants/{name}"));
            }
        }
    }

    fn update_tenant(&mut self, name: &str, values: BTreeMap<String, String>) {
        let mut settings = TenantSettings {
            added_at: self.now,
            ..TenantSettings::default()
        };
        match self.rows.tenant_settings.get(name).cloned() {
            None => {}
            Some(old) if old.is_removed => {
                self.retire_tenant(name);
                let row = self.tenant_row(name);
                settings.usage_start = row.usage_records.end;
                settings.audit_start = row.audit_records.end;
            }
            Some(old) if old.values == values => return,
            Some(old) => {
                for path in BTreeSet::from_iter(old.values.keys().chain(values.keys())) {
                    let [from, to] = [&old.values, &values]
                        .map(|it| it.get(path).map_or("none", String::as_str));
                    if from != to {
                        let action = format!("update: {from} -> {to}");
                        self.audit(name, ACTOR, &action, format!("tenants/{name}/{path}"));
                    }
                }
                settings = old;
            }
        }
        self.save_tenant_settings(name, TenantSettings { values, ..settings });
    }

    fn save_tenant_settings(&mut self, name: &str, settings: TenantSettings) {
        self.changed_rows
            .insert(RowKey::TenantSettings(name.into()));
        self.rows.tenant_settings.insert(name.into(), settings);
    }

    fn retire_tenant(&mut self, name: &str) {
        let owner = (1..=u64::MAX)
            .map(|number| format!("{name}{REMOVED_INFIX}{number}"))
            .find(|owner| !self.rows.tenants.contains_key(owner))
            .expect("some number is unused");
        let totals = std::mem::take(&mut self.tenant_row(name).queues);
        self.tenant_row(&owner).queues = totals;
        self.retire_files(name);
        let (rows, changed) = (&mut self.rows, &mut self.changed_rows);
        let charges = move_rows(&mut rows.charges, name, &owner, |_| {});
        changed.extend(charges.into_iter().map(RowKey::Charges));
        let deliveries = move_rows(&mut rows.deliveries, name, &owner, |it| {
            it.tenant.clone_from(&owner)
        });
        changed.extend(deliveries.into_iter().map(RowKey::Delivery));
        let crons = move_rows(&mut rows.crons, name, &owner, |it| {
            (it.tenant, it.next_at) = (owner.clone(), None)
        });
        changed.extend(crons.into_iter().map(RowKey::Cron));
        if let Some(archive) = rows.archives.remove(name) {
            rows.archives.insert(owner.clone(), archive);
            changed.extend([name.into(), owner.clone()].map(RowKey::Archive));
        }
        self.retire_jobs(name, &owner);
    }

    /// Unfinished jobs are cancelled, because they could reach the new tenant's Secrets.
    fn retire_jobs(&mut self, name: &str, owner: &str) {
        let jobs = self.rows.jobs.values().filter(|job| job.tenant == name);
        let jobs: Vec<_> = jobs.map(|job| job.id).collect();
        for id in &jobs {
            self.update(*id, |job| job.tenant = owner.into());
        }
        let workflows = self
            .rows
            .workflows
            .iter()
            .filter(|(_, it)| it.tenant == name);
        for (id, mut workflow) in Vec::from_iter(workflows.map(|(id, it)| (*id, it.clone()))) {
            workflow.tenant = owner.into();
            self.set_workflow(id, Some(workflow));
            // A finished workflow refuses this.
            _ = self.change_workflow(id, Verb::Cancel);
        }
        for id in jobs {
            // Running Pods of other clients are theirs to stop.
            let job = self.job(id);
            if job.task.is_none() && !(job.is_external() && job.lease.is_some()) {
                self.abort(id, Outcome::Cancelled);
            }
        }
    }

    pub(super) fn record_start(&self, caller: &Caller, journal: Journal) -> u64 {
        let Caller::Tenant(name) = caller else {
            return 0;
        };
        self.rows
            .tenant_settings
            .get(name)
            .map_or(0, |settings| match journal {
                Journal::Usage => settings.usage_start,
                Journal::Audit => settings.audit_start,
            })
    }
}

/// Moves the rows below `FROM/` to `TO/`. Returns their old and new keys.
fn move_rows<T>(
    rows: &mut BTreeMap<String, T>,
    from: &str,
    to: &str,
    change: impl Fn(&mut T),
) -> Vec<String> {
    let moved: Vec<_> = rows
        .extract_if(format!("{from}/")..format!("{from}0"), |_, _| true)
        .collect();
    let mut keys = Vec::new();
    for (old, mut row) in moved {
        let new = old.replacen(from, to, 1);
        change(&mut row);
        rows.insert(new.clone(), row);
        keys.extend([old, new]);
    }
    keys
}

fn audited_settings(tenant: &Tenant) -> BTreeMap<String, String> {
    let mut values = BTreeMap::from([
        (
            "namespace".to_owned(),
            tenant.namespace.clone().unwrap_or_default(),
        ),
        ("secrets".to_owned(), tenant.secrets.join(" ")),
        ("volumes".to_owned(), tenant.volumes.join(" ")),
    ]);
    let queues = tenant
        .queues
        .iter()
        .map(|queue| (format!("queues/{}/", queue.name), queue));
    for (path, share) in queues.chain([(String::new(), &tenant.share)]) {
        values.insert(format!("{path}weight"), share.weight.to_string());
        for (field, amounts) in [
            ("quota", &share.quota),
            ("borrowingLimit", &share.borrowing_limit),
        ] {
            values.insert(
                format!("{path}{field}"),
                amounts.to_string().replace(',', " "),
            );
        }
    }
    values.retain(|_, value| !value.is_empty());
    values
}
