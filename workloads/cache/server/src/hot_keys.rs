//! Reloads the Cache's hot key threshold (requests per second) from the file that the operator writes.

use quorate_server_base::watched_file::WatchedFile;

use crate::data::DataHandle;

/// Applies each change of the file. A value from CONFIG SET holds until the next change.
pub async fn watch(mut file: WatchedFile, handle: DataHandle) {
    loop {
        let content = file.next().await;
        match content.and_then(|text| parse(&text)) {
            Ok(requests) => {
                let applied = handle.run(move |context| context.set_hot_key_requests(requests));
                // An error means that the data thread has ended.
                let _ = applied.await;
            }
            Err(error) => {
                let file = file.path().display();
                tracing::warn!(%file, %error, "hot-key-requests-file does not contain a number; keeping the previous threshold");
            }
        }
    }
}

fn parse(text: &str) -> Result<u32, String> {
    let text = text.trim();
    text.parse().map_err(|error| format!("`{text}`: {error}"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_resp::Request;
    use quorate_server_base::health::Heartbeat;
    use quorate_server_base::metrics::Registry;
    use tokio::net::TcpListener;
    use tokio::time::sleep;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::data::{Limits, Metrics, Options, RespValue, job_channel, start};

    #[tokio::test]
    async fn the_threshold_follows_the_file() {
        let (handle, jobs) = job_channel();
        let options = Options {
            client_memory: crate::data::private_memory(),
            snapshots: None,
            cluster: None,
            jobs,
            engine: quorate_cache_core::Settings::default(),
            limits: Limits {
                clients: 1,
                key: 64,
                value: 64,
                request: 1024,
                output: 1024,
            },
            rss: None,
            acl: None,
            overlap: Default::default(),
            backends: Default::default(),
            tls: None,
            heartbeat: Heartbeat::default(),
            metrics: Metrics::new(&Registry::new()).unwrap(),
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stop = CancellationToken::new();
        let running = start(listener, options, stop.clone()).unwrap();
        let file = format!("quorate-hot-keys-{}", std::process::id());
        let file = std::env::temp_dir().join(file);
        std::fs::write(&file, "7\n").unwrap();
        let watched = tokio::spawn(watch(WatchedFile::new(file.clone()), handle.clone()));
        for expected in ["7", "9"] {
            loop {
                let request = Request::of(["CONFIG", "GET", "hot-key-requests"]);
                let content = handle
                    .run(move |context| context.execute(&request))
                    .await
                    .unwrap();
                let RespValue::Array(content) = content else {
                    panic!("{content:?}");
                };
                if content[1] == RespValue::Bulk(expected.into()) {
                    break;
                }
                sleep(Duration::from_millis(50)).await;
            }
            std::fs::write(&file, "9").unwrap();
        }
        std::fs::remove_file(&file).unwrap();
        assert!(parse("many").is_err());
        watched.abort();
        drop((handle, watched.await));
        stop.cancel();
        running.join().await.unwrap();
    }
}
