//! The store for the files of jobs. Every scheduler serves transfers itself, and asks the leader
//! only for metadata, so a transfer outlasts a change of leader.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `routes` | the routes for clients and attempts |
//! | `bus_routes`, `peers` | the requests between schedulers |
//! | `store` | uploads, downloads and replication |
//! | `sweep` | deletes garbage, repairs copies and frees space |
//! | `scale_in` | delays the removal of a scheduler until its files are copied |
//! | `backup` | backs up and restores the state together with the files |
//! | `directory`, `s3` | where objects are kept |

pub(super) mod backup;
mod bucket;
mod buffers;
pub(super) mod bus_routes;
mod directory;
mod peers;
mod responses;
pub(super) mod routes;
pub(super) mod scale_in;
mod store;
mod sweep;

pub(super) use peers::Peers;
pub(super) use store::FileStore;
