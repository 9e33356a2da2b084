//! Kafka proxy: rewrites the broker addresses in Metadata, FindCoordinator and DescribeCluster
//! responses. All other frames, and so all records, are streamed without being decoded.

use std::collections::HashMap;
use std::sync::Mutex;

use anyhow::{Result, ensure};
use bytes::{Buf, Bytes};
use quorate_kafka::apis::{DescribeClusterRequest, FindCoordinatorRequest, MetadataRequest};
use quorate_kafka::{Reader, Request, encode_response, read_response};
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, BufWriter,
};

use super::profile::{LOOPBACK, PortMap};
use super::upstream::Stream;

const REWRITTEN_APIS: [i16; 3] = [
    MetadataRequest::KEY,
    FindCoordinatorRequest::KEY,
    DescribeClusterRequest::KEY,
];
const BUFFER_BYTES: usize = 64 * 1024;
/// The API key, the version and the correlation id. A raw SASL token can be shorter.
const REQUEST_HEAD_BYTES: u32 = 8;
/// The correlation id.
const RESPONSE_HEAD_BYTES: u32 = 4;

/// Relays one connection until the broker closes it.
pub(super) async fn relay(
    client: impl Stream,
    broker: impl Stream,
    ports: PortMap<'_>,
) -> Result<()> {
    let (mut from_client, mut to_client) = split(client);
    let (mut from_broker, mut to_broker) = split(broker);
    // Keyed by correlation id, because a Produce request with acks=0 gets no response.
    let pending = Mutex::new(HashMap::new());
    let requests = async {
        while let Some(frame) = FrameHead::read(&mut from_client, REQUEST_HEAD_BYTES).await? {
            if frame.length >= REQUEST_HEAD_BYTES {
                let mut head = frame.bytes.as_slice();
                let (api, version, correlation) = (head.get_i16(), head.get_i16(), head.get_i32());
                if REWRITTEN_APIS.contains(&api) {
                    pending
                        .lock()
                        .expect("not poisoned")
                        .insert(correlation, (api, version));
                }
            }
            frame.forward(&mut from_client, &mut to_broker).await?;
        }
        anyhow::Ok(to_broker.shutdown().await?)
    };
    let responses = async {
        while let Some(mut frame) = FrameHead::read(&mut from_broker, RESPONSE_HEAD_BYTES).await? {
            let correlation = frame.bytes.first_chunk().copied().map(i32::from_be_bytes);
            let request =
                correlation.and_then(|id| pending.lock().expect("not poisoned").remove(&id));
            let Some((api, version)) = request else {
                frame.forward(&mut from_broker, &mut to_client).await?;
                continue;
            };
            (&mut from_broker)
                .take(frame.remaining())
                .read_to_end(&mut frame.bytes)
                .await?;
            to_client
                .write_all(&rewrite(api, version, frame.bytes.into(), ports)?)
                .await?;
            to_client.flush().await?;
        }
        Ok(())
    };
    tokio::select! {
        Err(error) = requests => Err(error),
        result = responses => result,
    }
}

fn split(
    stream: impl Stream,
) -> (
    impl AsyncBufRead + Unpin + Send,
    impl AsyncWrite + Unpin + Send,
) {
    let (reader, writer) = tokio::io::split(stream);
    (
        BufReader::with_capacity(BUFFER_BYTES, reader),
        BufWriter::new(writer),
    )
}

/// The length and the first bytes of a frame.
struct FrameHead {
    length: u32,
    bytes: Vec<u8>,
}

impl FrameHead {
    /// `None` at the end of the stream.
    async fn read(from: &mut (impl AsyncBufRead + Unpin), max_bytes: u32) -> Result<Option<Self>> {
        if from.fill_buf().await?.is_empty() {
            return Ok(None);
        }
        let length = from.read_u32().await?;
        // As a length, the start of a TLS record would leave both sides waiting for 369 MB.
        ensure!(
            length >> 16 != 0x1603,
            "a Kafka client tried TLS: the local ports are plaintext"
        );
        let mut bytes = vec![0; length.min(max_bytes) as usize];
        from.read_exact(&mut bytes).await?;
        Ok(Some(Self { length, bytes }))
    }

    fn remaining(&self) -> u64 {
        u64::from(self.length) - self.bytes.len() as u64
    }

    /// Writes the whole frame, and flushes it.
    async fn forward(
        self,
        from: &mut (impl AsyncBufRead + Unpin),
        to: &mut (impl AsyncWrite + Unpin),
    ) -> Result<()> {
        to.write_u32(self.length).await?;
        to.write_all(&self.bytes).await?;
        // `copy` also flushes while it waits, so the broker can refuse an invalid length.
        tokio::io::copy(&mut from.take(self.remaining()), to).await?;
        Ok(())
    }
}

fn rewrite(api: i16, version: i16, frame: Bytes, ports: PortMap<'_>) -> Result<Vec<u8>> {
    let localize = |host: &mut String, port: &mut i32| {
        // A response with an error has no host.
        if !host.is_empty() {
            *port = ports(host)?.into();
            *host = LOOPBACK.into();
        }
        anyhow::Ok(())
    };
    match api {
        MetadataRequest::KEY => edit::<MetadataRequest>(frame, version, |response| {
            response
                .brokers
                .iter_mut()
                .try_for_each(|it| localize(&mut it.host, &mut it.port))
        }),
        DescribeClusterRequest::KEY => edit::<DescribeClusterRequest>(frame, version, |response| {
            response
                .brokers
                .iter_mut()
                .try_for_each(|it| localize(&mut it.host, &mut it.port))
        }),
        FindCoordinatorRequest::KEY => edit::<FindCoordinatorRequest>(frame, version, |response| {
            localize(&mut response.host, &mut response.port)?;
            response
                .coordinators
                .iter_mut()
                .try_for_each(|it| localize(&mut it.host, &mut it.port))
        }),
        _ => unreachable!("API {api} is not in REWRITTEN_APIS"),
    }
}

fn edit<R: Request>(
    frame: Bytes,
    version: i16,
    change: impl FnOnce(&mut R::Response) -> Result<()>,
) -> Result<Vec<u8>> {
    ensure!(
        R::VERSIONS.contains(&version),
        "the broker uses version {version} of Kafka API {}: upgrade the quorate command",
        R::KEY
    );
    let max_elements = frame.len();
    let (correlation, mut response) =
        read_response::<R>(&mut Reader::new(frame, max_elements), version)?;
    change(&mut response)?;
    Ok(encode_response::<R>(correlation, version, &response).concat())
}

#[cfg(test)]
mod tests {
    use quorate_kafka::apis::*;
    use quorate_kafka::encode_request;

    use super::*;

    /// In every version, only the response with the request's correlation id is rewritten.
    async fn check<R: Request + Default>(response: impl Fn(String, i32) -> R::Response) {
        for version in R::VERSIONS {
            let frame = |id, host: &str, port| {
                encode_response::<R>(id, version, &response(host.into(), port)).concat()
            };
            let ((mut client, near), (far, mut broker)) =
                (tokio::io::duplex(4096), tokio::io::duplex(3));
            let empty_sasl_token = vec![0; 4];
            let request = encode_request(2, version, "", &R::default()).concat();
            let requests = [empty_sasl_token.clone(), request].concat();
            let unchanged = [empty_sasl_token, frame(1, "b-0", 9092)].concat();
            let peers = async {
                client.write_all(&requests).await.unwrap();
                client.shutdown().await.unwrap();
                let mut received = Vec::new();
                broker.read_to_end(&mut received).await.unwrap();
                assert_eq!(received, requests);
                broker.write_all(&unchanged).await.unwrap();
                broker.write_all(&frame(2, "b-0", 9092)).await.unwrap();
                drop(broker);
            };
            tokio::join!(relay(near, far, &|_| Ok(7)), peers).0.unwrap();
            let mut received = Vec::new();
            client.read_to_end(&mut received).await.unwrap();
            assert_eq!(received, [unchanged, frame(2, LOOPBACK, 7)].concat());
        }
    }

    #[tokio::test]
    async fn broker_addresses_are_rewritten() {
        check::<MetadataRequest>(|host, port| MetadataResponse {
            brokers: vec![MetadataBroker {
                host,
                port,
                ..Default::default()
            }],
            ..Default::default()
        })
        .await;
        check::<DescribeClusterRequest>(|host, port| DescribeClusterResponse {
            brokers: vec![ClusterBroker {
                host,
                port,
                ..Default::default()
            }],
            ..Default::default()
        })
        .await;
        check::<FindCoordinatorRequest>(|host, port| FindCoordinatorResponse {
            host: host.clone(),
            port,
            coordinators: vec![
                Coordinator {
                    host,
                    port,
                    ..Default::default()
                },
                Coordinator::default(),
            ],
            ..Default::default()
        })
        .await;
    }

    /// Later versions carry broker addresses too (KIP-951, KIP-853). So may Produce from version
    /// 10, but in a tagged field that our brokers do not write.
    #[test]
    fn no_other_supported_api_has_addresses() {
        assert!(*FetchRequest::VERSIONS.end() < 16);
        assert!(*DescribeQuorumRequest::VERSIONS.end() < 2);
    }
}
