//! The environment and limits with which a rank starts.

use std::collections::BTreeMap;

use quorate_wire::job_queue::{CPU, MAX_GPUS, MEMORY};

use super::State;
use crate::job::{Job, Rank};
use crate::proto::Launch;
use crate::spec::input_variable;

impl State {
    pub(super) fn environment(&self, job: &Job, rank: u32) -> BTreeMap<String, String> {
        let task = job.task.as_ref();
        let own = [
            ("JOB_ID", Some(job.id.to_string())),
            ("ATTEMPT", Some(job.attempt.to_string())),
            ("RANK", Some(rank.to_string())),
            ("REPLICAS", Some(job.spec.replicas().to_string())),
            ("CHECKPOINT", job.checkpoint.clone()),
            ("WORKFLOW_ID", task.map(|task| task.workflow.to_string())),
            ("ITEM", task.and_then(|task| task.item.clone())),
        ];
        let mut env = job.spec.env.clone();
        env.extend(
            own.into_iter()
                .filter_map(|(name, value)| Some((format!("QUORATE_{name}"), value?))),
        );
        if let Some(task) = task {
            env.extend(
                task.depends_on
                    .iter()
                    .map(|name| (input_variable(name), self.task_output(task.workflow, name))),
            );
        }
        env
    }

    pub(super) fn launch(&self, job: &Job, number: u32, rank: &Rank) -> Launch {
        let mut env = self.environment(job, number);
        let devices = (0..MAX_GPUS)
            .filter(|device| rank.gpus >> device & 1 == 1)
            .map(|device| device.to_string());
        env.insert(
            "CUDA_VISIBLE_DEVICES".into(),
            devices.collect::<Vec<_>>().join(","),
        );
        let ranks = job.lease.iter().flat_map(|lease| &lease.ranks);
        let hosts = ranks.map(|rank| {
            self.rows
                .workers
                .get(&rank.node)
                .map_or("", |worker| &worker.address)
        });
        env.insert("QUORATE_HOSTS".into(), hosts.collect::<Vec<_>>().join(","));
        let resources = &job.spec.resources;
        Launch {
            command: job.spec.command.clone(),
            env,
            cpu_millis: resources.get(CPU),
            memory_bytes: resources.get(MEMORY),
        }
    }
}
