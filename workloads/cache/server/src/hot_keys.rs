//! Live reload of the hot key threshold from the file that the operator writes.

use quorate_node::live_file::LiveFile;

use crate::data::Door;

/// Applies each change of the file. A value from CONFIG SET holds until the next change.
pub async fn watch(mut file: LiveFile, door: Door) {
    loop {
        let said = file.next().await;
        match said.and_then(|text| read(&text)) {
            Ok(requests) => {
                let told = door.run(move |desk| desk.set_hot_key_requests(requests));
                // An error means that the data thread has ended.
                let _ = told.await;
            }
            Err(error) => {
                let file = file.path().display();
                tracing::warn!(%file, %error, "hot-key-requests-file does not contain a number; keeping the previous threshold");
            }
        }
    }
}

fn read(text: &str) -> Result<u32, String> {
    let text = text.trim();
    text.parse().map_err(|error| format!("`{text}`: {error}"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use prometheus::Registry;
    use quorate_node::health::Heartbeat;
    use quorate_resp::Request;
    use tokio::net::TcpListener;
    use tokio::time::sleep;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::data::{Answer, Limits, Metrics, Options, open, start};

    #[tokio::test]
    async fn the_member_goes_by_what_the_file_says() {
        let (door, errands) = open();
        let options = Options {
            place: None,
            errands,
            engine: quorate_cache_core::Settings::default(),
            limits: Limits {
                clients: 1,
                key: 64,
                value: 64,
                request: 1024,
                output: 1024,
            },
            resident: None,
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
        let watched = tokio::spawn(watch(LiveFile::new(file.clone()), door.clone()));
        for expected in ["7", "9"] {
            loop {
                let request = Request::of(["CONFIG", "GET", "hot-key-requests"]);
                let said = door.run(move |desk| desk.ask(&request)).await.unwrap();
                let Answer::List(said) = said else {
                    panic!("{said:?}");
                };
                if said[1] == Answer::Value(expected.into()) {
                    break;
                }
                sleep(Duration::from_millis(50)).await;
            }
            std::fs::write(&file, "9").unwrap();
        }
        std::fs::remove_file(&file).unwrap();
        assert!(read("many").is_err());
        watched.abort();
        drop((door, watched.await));
        stop.cancel();
        running.ended().await.unwrap();
    }
}
