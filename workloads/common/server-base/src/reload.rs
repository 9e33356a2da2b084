//! Reloads mounted files when they change.

use std::time::Duration;

use anyhow::Result;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Loads a value now, and again whenever its source changes. After an error the last good value stays.
pub fn reload<S, T>(
    read: impl Fn() -> Result<S> + Send + 'static,
    mut parse: impl FnMut(&S) -> Result<T> + Send + 'static,
) -> Result<watch::Receiver<T>>
where
    S: PartialEq + Send + 'static,
    T: Send + Sync + 'static,
{
    let mut source = read()?;
    let (sender, receiver) = watch::channel(parse(&source)?);
    let mut poll = move || {
        let latest = read()?;
        if latest != source {
            source = latest;
            sender.send_replace(parse(&source)?);
        }
        anyhow::Ok(())
    };
    tokio::spawn(async move {
        while let Ok((result, again)) = spawn_blocking(move || (poll(), poll)).await {
            if let Err(error) = result {
                tracing::warn!("the previous content stays in use: {error:#}");
            }
            poll = again;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
    Ok(receiver)
}
