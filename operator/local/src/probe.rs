//! Probes: their settings, execution and thresholds. Part of `quorate up`, which runs pods as local processes.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;
use std::time::Duration;

use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::header::HOST;
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::{Container, HTTPHeader, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use tokio::net::TcpStream;

/// The check that a probe makes.
#[derive(Clone, Debug, PartialEq)]
enum Handler {
    HttpGet {
        port: u16,
        path: String,
        headers: Vec<HTTPHeader>,
    },
    TcpSocket(u16),
    Exec {
        program: String,
        args: Vec<String>,
        env: BTreeMap<String, String>,
    },
}

/// One probe, with Kubernetes' defaults filled in.
#[derive(Clone, Debug)]
pub(crate) struct ProbeSpec {
    handler: Handler,
    pub initial_delay: Duration,
    pub period: Duration,
    pub timeout: Duration,
    pub failure_threshold: u32,
    pub success_threshold: u32,
}

impl ProbeSpec {
    /// Reads a container's probe. A command gets `env`, and `expand` is applied to its words.
    pub fn read(
        probe: &Probe,
        container: &Container,
        env: &BTreeMap<String, String>,
        expand: &dyn Fn(&str) -> String,
    ) -> Result<Self, String> {
        let port = |port| {
            port_of(port, container).ok_or_else(|| format!("the probe's port {port:?} is unknown"))
        };
        let command = probe.exec.as_ref().and_then(|it| it.command.as_deref());
        let handler = match (&probe.http_get, &probe.tcp_socket, command) {
            (Some(http), None, None) if http.scheme.as_deref() != Some("HTTPS") => Handler::HttpGet {
                port: port(&http.port)?,
                path: format!("/{}", http.path.as_deref().unwrap_or("/").trim_start_matches('/')),
                headers: http.http_headers.clone().unwrap_or_default(),
            },
            (None, Some(tcp), None) => Handler::TcpSocket(port(&tcp.port)?),
            (None, None, Some([program, args @ ..])) => Handler::Exec {
                program: expand(program),
                args: args.iter().map(|arg| expand(arg)).collect(),
                env: env.clone(),
            },
            _ => return Err("under `quorate up`, a probe needs one of httpGet (without HTTPS), tcpSocket and exec".into()),
        };
        let positive = |value: Option<i32>, default: u32| {
            value
                .and_then(|v| u32::try_from(v).ok())
                .filter(|v| *v > 0)
                .unwrap_or(default)
        };
        let seconds =
            |value: Option<i32>, default: u32| Duration::from_secs(positive(value, default).into());
        Ok(Self {
            handler,
            initial_delay: Duration::from_secs(positive(probe.initial_delay_seconds, 0).into()),
            period: seconds(probe.period_seconds, 10),
            timeout: seconds(probe.timeout_seconds, 1),
            failure_threshold: positive(probe.failure_threshold, 3),
            success_threshold: positive(probe.success_threshold, 1),
        })
    }
}

/// A container's port by number or name.
pub(crate) fn port_of(port: &IntOrString, container: &Container) -> Option<u16> {
    let number = match port {
        IntOrString::Int(number) => *number,
        IntOrString::String(name) => {
            let ports = container.ports.as_deref().unwrap_or_default();
            ports
                .iter()
                .find(|port| port.name.as_deref() == Some(name))?
                .container_port
        }
    };
    u16::try_from(number).ok()
}

/// A probe's state. It changes only when consecutive results reach the threshold.
#[derive(Clone, Debug)]
pub(crate) struct ProbeState {
    healthy: bool,
    opposite_results: u32,
    to_healthy: u32,
    to_unhealthy: u32,
}

impl ProbeState {
    pub fn new(spec: &ProbeSpec, healthy: bool) -> Self {
        Self {
            healthy,
            opposite_results: 0,
            to_healthy: spec.success_threshold,
            to_unhealthy: spec.failure_threshold,
        }
    }

    /// Records a result and returns whether the process is healthy.
    pub fn record(&mut self, success: bool) -> bool {
        if success == self.healthy {
            self.opposite_results = 0;
        } else {
            self.opposite_results += 1;
            if self.opposite_results
                >= if success {
                    self.to_healthy
                } else {
                    self.to_unhealthy
                }
            {
                self.healthy = success;
                self.opposite_results = 0;
            }
        }
        self.healthy
    }
}

/// Probes once, and returns whether that succeeded within the timeout.
pub(crate) async fn run_probe(address: Ipv4Addr, spec: &ProbeSpec) -> bool {
    let probe = async {
        match &spec.handler {
            Handler::HttpGet {
                port,
                path,
                headers,
            } => http_status((address, *port).into(), path, headers)
                .await
                .is_some_and(|status| (200..400).contains(&status)),
            Handler::TcpSocket(port) => TcpStream::connect((address, *port)).await.is_ok(),
            Handler::Exec { program, args, env } => tokio::process::Command::new(program)
                .args(args)
                .env_clear()
                .envs(env)
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .kill_on_drop(true)
                .status()
                .await
                .is_ok_and(|status| status.success()),
        }
    };
    tokio::time::timeout(spec.timeout, probe).await == Ok(true)
}

async fn http_status(target: SocketAddr, path: &str, headers: &[HTTPHeader]) -> Option<u16> {
    let stream = TcpStream::connect(target).await.ok()?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .ok()?;
    let mut request = hyper::Request::get(path);
    for header in headers {
        request = request.header(&header.name, &header.value);
    }
    if !request.headers_ref()?.contains_key(HOST) {
        request = request.header(HOST, target.to_string());
    }
    let request = request.body(Empty::<Bytes>::new()).ok()?;
    // One task drives both, so a timeout cancels everything. A connection that closes after the
    // response may finish before the response is read.
    let mut response = std::pin::pin!(sender.send_request(request));
    let response = tokio::select! {
        response = &mut response => response,
        _ = connection => response.await,
    };
    Some(response.ok()?.status().as_u16())
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::api::core::v1::{ContainerPort, HTTPGetAction};

    fn get_root(port: u16) -> Handler {
        Handler::HttpGet {
            port,
            path: "/".into(),
            headers: Vec::new(),
        }
    }

    fn spec() -> ProbeSpec {
        let container = Container {
            ports: Some(vec![ContainerPort {
                name: Some("health".into()),
                container_port: 7073,
                ..Default::default()
            }]),
            ..Default::default()
        };
        let http = HTTPGetAction {
            port: IntOrString::String("health".into()),
            ..Default::default()
        };
        let probe = Probe {
            http_get: Some(http),
            failure_threshold: Some(2),
            success_threshold: Some(3),
            ..Default::default()
        };
        ProbeSpec::read(&probe, &container, &BTreeMap::new(), &str::to_owned).unwrap()
    }

    #[test]
    fn defaults_and_named_ports_match_kubernetes() {
        let spec = spec();
        assert_eq!(spec.handler, get_root(7073));
        assert_eq!(
            (spec.period, spec.timeout),
            (Duration::from_secs(10), Duration::from_secs(1))
        );
        assert!(
            ProbeSpec::read(
                &Probe::default(),
                &Container::default(),
                &BTreeMap::new(),
                &str::to_owned
            )
            .is_err()
        );
    }

    #[tokio::test]
    async fn an_answer_counts_even_when_the_connection_is_closed_with_it() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0))
            .await
            .unwrap();
        let spec = ProbeSpec {
            handler: get_root(listener.local_addr().unwrap().port()),
            ..spec()
        };
        for (status, passes) in [
            ("200 OK", true),
            ("503 No", false),
            ("399 X", true),
            ("400 X", false),
        ]
        .repeat(20)
        {
            let success = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                let request = stream.read(&mut [0; 1024]).await.unwrap();
                assert!(request > 0);
                stream
                    .write_all(
                        format!(
                            "HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"
                        )
                        .as_bytes(),
                    )
                    .await
                    .unwrap();
            };
            let (passed, ()) = tokio::join!(run_probe(Ipv4Addr::LOCALHOST, &spec), success);
            assert_eq!(passed, passes, "{status}");
        }
        drop(listener);
        assert!(!run_probe(Ipv4Addr::LOCALHOST, &spec).await);
    }

    #[test]
    fn a_verdict_changes_only_after_its_threshold() {
        let mut verdict = ProbeState::new(&spec(), false);
        let results = [
            true, true, false, true, true, true, false, true, false, false,
        ];
        let states: Vec<_> = results
            .iter()
            .map(|success| verdict.record(*success))
            .collect();
        assert_eq!(
            states,
            [
                false, false, false, false, false, true, true, true, true, false
            ]
        );
    }
}
