//! The client of a CommitLog with one broker, for the release fixtures.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use anyhow::{Result, ensure};
use quorate_kafka::apis::{ConfigEntry, CreateTopicsRequest, NewTopic};
use quorate_kafka::{ErrorCode, Reader, Request, encode_request, read_response};

use super::addresses;
use crate::Up;
use crate::command::{output, output_for};
use crate::fixture_case::DEADLINE;

const MAX_RESPONSE_ELEMENTS: usize = 1000;

/// The broker that leads every partition and coordinates every transaction.
pub(crate) struct SingleBroker {
    pub address: String,
}

impl SingleBroker {
    pub(crate) fn of(up: &Up, commit_log: &str) -> Result<Self> {
        let address = addresses(&up.endpoints("commitlog", commit_log)?)?;
        Ok(Self { address })
    }

    pub(crate) fn request<R: Request>(&self, version: i16, request: &R) -> Result<R::Response> {
        let mut stream = TcpStream::connect(&self.address)?;
        stream.set_read_timeout(Some(DEADLINE))?;
        stream.write_all(&encode_request(0, version, "fixture", request).concat())?;
        let mut length = [0; 4];
        stream.read_exact(&mut length)?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        stream.read_exact(&mut frame)?;
        let mut reader = Reader::new(frame.into(), MAX_RESPONSE_ELEMENTS);
        Ok(read_response::<R>(&mut reader, version)?.1)
    }

    /// Creates a topic with one partition, whose records never expire.
    pub(crate) fn create_topic(&self, name: &str) -> Result<()> {
        let retention = ConfigEntry {
            name: "retention.ms".into(),
            value: Some("-1".into()),
        };
        let request = CreateTopicsRequest {
            topics: vec![NewTopic {
                name: name.into(),
                partitions: 1,
                replicas: 1,
                assignments: Vec::new(),
                settings: vec![retention],
            }],
            ..Default::default()
        };
        let error = self.request(5, &request)?.topics[0].error;
        ensure!(error == ErrorCode::NONE, "cannot create {name}: {error}");
        Ok(())
    }

    /// Writes a record for each line.
    pub(crate) fn produce(&self, topic: &str, lines: &str) -> Result<()> {
        output_for(self.kcat(topic).arg("-P"), lines).map(drop)
    }

    /// The values in a topic, at an `isolation.level`.
    pub(crate) fn consume(&self, topic: &str, isolation: &str) -> Result<Vec<String>> {
        let isolation = format!("-Xisolation.level={isolation}");
        let values = output(self.kcat(topic).args(["-Ceq", &isolation]))?;
        Ok(values.lines().map(String::from).collect())
    }

    fn kcat(&self, topic: &str) -> Command {
        let mut kcat = Command::new("kcat");
        kcat.args(["-b", &self.address, "-t", topic, "-p0"]);
        kcat
    }
}
