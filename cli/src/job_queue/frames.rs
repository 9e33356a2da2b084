//! Reads the stored end of a job's log as frames.

use std::io::{BufRead, Cursor};

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::Method;
use http_body_util::BodyExt;
use quorate_kind_clients::job_queue::client::{Client, Response};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Stream {
    Stdout,
    Stderr,
}

impl Stream {
    pub fn name(self) -> &'static str {
        match self {
            Self::Stdout => "stdout",
            Self::Stderr => "stderr",
        }
    }
}

/// One stream of one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(super) struct Source {
    pub attempt: u32,
    pub rank: u32,
    pub stream: Stream,
}

impl Source {
    /// Whether the log was stored without its sources, as at feature level 1.
    pub fn is_merged(self) -> bool {
        self.attempt == 0
    }
}

/// Consecutive bytes of one source.
#[derive(Debug, Deserialize)]
pub(super) struct Frame {
    #[serde(flatten)]
    pub source: Source,
    /// The position of `data` in its stream.
    pub offset: u64,
    #[serde(deserialize_with = "decode_base64")]
    pub data: Vec<u8>,
    /// The position after `data` in the log.
    pub end: u64,
}

fn decode_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    BASE64_STANDARD
        .decode(String::deserialize(deserializer)?)
        .map_err(serde::de::Error::custom)
}

/// One response of the log route.
pub(super) struct FrameReader {
    response: Response,
    chunk: Cursor<Vec<u8>>,
    /// Whether the response has ended without an error.
    pub is_complete: bool,
}

impl FrameReader {
    pub async fn open(client: &Client, id: u64, offset: u64, follows: bool) -> Result<Self> {
        let path = format!("jobs/{id}/logs?follow={follows}&offset={offset}&format=frames");
        Ok(Self {
            response: client.send(Method::GET, &path, &Value::Null, None).await?,
            chunk: Cursor::default(),
            is_complete: false,
        })
    }

    /// `None` when the response ends or breaks off.
    pub async fn next(&mut self) -> Result<Option<Frame>> {
        let mut line = Vec::new();
        loop {
            self.chunk.read_until(b'\n', &mut line)?;
            if line.ends_with(b"\n") {
                return serde_json::from_slice(&line).context("cannot read a frame of the log");
            }
            let data: Vec<u8> = match self.response.frame().await {
                Some(Ok(frame)) => frame.into_data().unwrap_or_default().into(),
                end => {
                    self.is_complete = end.is_none();
                    return Ok(None);
                }
            };
            self.chunk = Cursor::new(data);
        }
    }
}
