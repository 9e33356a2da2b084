//! Tests of `quorate up` and the other CLI commands, with a fake server in each pod: supervision, adoption of running processes,
//! and addresses. The `processes` tests use the real servers.
#![allow(clippy::unwrap_used)]

mod commands;
mod delete;
mod detach;
mod failures;
mod fixture;
mod folders;
mod insecure;
mod keys;
mod kubeconfig;
mod kubectl;
mod logs;
mod manifests;
mod supervision;
