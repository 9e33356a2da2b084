//! The pages that are the same for every kind.

mod backups;
mod events;
mod logs;
mod members;
pub(crate) mod objectives;
mod overview;
pub(crate) mod reports;
pub(crate) mod resource;
pub(crate) mod resources;
pub(crate) mod runbooks;
mod spec;
mod traffic;
