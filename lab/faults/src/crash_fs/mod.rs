//! A file system that simulates power loss: a layer of the fault-injecting FUSE file system. It keeps an undo log per file,
//! so that the lab or a test can drop every byte that no fsync covered.
//!
//! It models file contents and lengths. Directory operations (create, rename, unlink) are durable at once, which is more
//! forgiving than a real disk. The simulator's file system covers those.
//!
//! A folder can also be given a [`FolderFault`]: I/O hangs, is slow, runs out of space or returns `EIO`.

mod fault;
mod layer;
mod mount;
mod undo;

pub use fault::FolderFault;
pub use mount::CrashFs;
pub use undo::Crash;
