//! An in-memory FUSE file system that simulates power loss. It tracks written and synced data separately, so that a test can
//! drop every byte that no fsync covered.
//!
//! It models file contents and lengths. Directory operations (create, rename, unlink) are durable at once, which is more
//! forgiving than a real disk. The simulator's file system covers those.
//!
//! A folder can also be given a [`Fault`]: frozen, slow, full or broken.

mod fault;
mod mount;
mod shared;
mod tree;

pub use fault::Fault;
pub use mount::CrashFs;
pub use tree::Crash;
