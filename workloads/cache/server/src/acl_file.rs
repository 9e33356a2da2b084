//! Reloads the Cache's ACL users when their mounted Secret changes.

use quorate_server_base::watched_file::WatchedFile;

use crate::data::DataHandle;

/// Applies each change of the file. An invalid file changes nothing.
pub async fn watch(mut file: WatchedFile, handle: DataHandle) {
    loop {
        let content = file.next().await;
        let loaded = handle.run(move |context| context.load_acl(&content?)).await;
        match loaded {
            Ok(Ok(())) => tracing::info!("loaded the ACL users"),
            Ok(Err(error)) => {
                tracing::warn!(%error, "the ACL file is invalid; keeping the previous users")
            }
            Err(_) => return,
        }
    }
}
