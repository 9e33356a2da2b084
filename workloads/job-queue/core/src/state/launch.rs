//! The environment and limits with which a rank starts.

use std::collections::BTreeMap;

use quorate_wire::job_queue::{CPU, MAX_GPUS, MEMORY};

use super::State;
use crate::job::{Job, Rank};
use crate::proto::{Launch, Outputs, SecretKey};
use crate::spec::input_variable;

impl State {
    pub(super) fn environment(&self, job: &Job, rank: u32) -> BTreeMap<String, String> {
        let own = [
            ("JOB_ID", Some(job.id.to_string())),
            ("ATTEMPT", Some(job.attempt.to_string())),
            ("RANK", Some(rank.to_string())),
            ("REPLICAS", Some(job.spec.replicas().to_string())),
            ("CHECKPOINT", job.checkpoint.clone()),
        ];
        let mut env = job.spec.env.clone();
        env.extend(
            own.into_iter()
                .filter_map(|(name, value)| Some((format!("QUORATE_{name}"), value?))),
        );
        env.extend(self.task_environment(job));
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
        let secret_env = job.spec.secret_env.clone().into_iter();
        let inputs = self
            .text_inputs(job)
            .into_iter()
            .filter(|input| input.is_in_environment);
        Launch {
            command: job.spec.command.clone(),
            env,
            cpu_millis: resources.get(CPU),
            memory_bytes: resources.get(MEMORY),
            working_dir: job.spec.working_dir.clone().unwrap_or_default(),
            token: self.attempt_token(job, number).unwrap_or_default(),
            has_inputs: self.has_inputs(job),
            outputs: job.spec.outputs.clone().map(|globs| Outputs { globs }),
            secret_env: secret_env
                .map(|(name, it)| {
                    (
                        name,
                        SecretKey {
                            secret: it.secret,
                            key: it.key,
                        },
                    )
                })
                .collect(),
            secrets: job.spec.secret_names().into_iter().cloned().collect(),
            volumes: job.spec.volumes.clone(),
            max_output_bytes: self.max_output_bytes(job) as u64,
            input_variables: inputs
                .map(|input| (input.task.to_owned(), input_variable(input.task)))
                .collect(),
        }
    }
}
