//! Carries the keys of a standalone member without persistence to the pods that replace it.
//!
//! The old and the new pod have the same name, so they never run together. The old one uploads a
//! snapshot to a temporary staging pod, and the new ones download it before they serve. Members
//! only dial, so a standalone one opens no port for this.
//!
//! No acknowledged write is lost: writes pause with the snapshot's last chunk, and the member
//! reports the upload only once the staging pod has synced it. An old member that restarts
//! downloads first, so a later upload always continues the staged one.

mod client;
mod connection;
mod download;
pub mod server;
mod upload;

pub use client::StagingClient;
pub use download::{download_to_memory, download_to_volume};
pub use upload::{UploadStatus, upload_on_request};
