//! What the `quorate` command and the console do to a resource of any kind, on either host: read
//! its status, plan a change, control a rollout and request a backup. Nothing here prints.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod backup;
pub mod plan;
pub mod rollout;
pub mod secrets;
pub mod status;
