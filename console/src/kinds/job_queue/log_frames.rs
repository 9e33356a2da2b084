//! Turns the frames of a job's log into one text, with a line before each attempt.

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::kinds::shared::data::Base64;

#[derive(Deserialize)]
struct Frame {
    /// 0 if the release that stored it did not record it.
    attempt: u32,
    data: Base64,
    /// The offset after `data` in the job's log.
    end: usize,
}

/// `body` has a frame on each line. The log of a first attempt alone gets no heading.
pub(super) fn merge_frames(body: &[u8]) -> Result<String> {
    let frames = serde_json::Deserializer::from_slice(body).into_iter();
    let frames: Result<Vec<Frame>, _> = frames.collect();
    let frames = frames.context("the log has an unexpected format")?;
    let was_retried = frames.iter().any(|frame| frame.attempt > 1);
    let mut log = Vec::new();
    let mut attempt = 0;
    let mut end = 0;
    for frame in frames {
        if was_retried && frame.attempt != attempt {
            attempt = frame.attempt;
            add_note(&mut log, &format!("── Attempt {attempt} ──"));
        }
        if frame.end > end + frame.data.0.len() {
            add_note(&mut log, "[output was dropped]");
        }
        end = frame.end;
        log.extend(frame.data.0);
    }
    // A frame may end inside a character.
    Ok(String::from_utf8_lossy(&log).into_owned())
}

/// Adds a bold line, which also ends any colour that the job has left on.
fn add_note(log: &mut Vec<u8>, note: &str) {
    if log.last().is_some_and(|byte| *byte != b'\n') {
        log.push(b'\n');
    }
    log.extend(format!("\x1b[0m\x1b[1m{note}\x1b[0m\n").into_bytes());
}

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_STANDARD, Engine};
    use serde_json::json;

    use super::*;

    fn merged(frames: &[(u32, &[u8], usize)]) -> String {
        let lines = frames.iter().map(|(attempt, data, end)| {
            let data = BASE64_STANDARD.encode(data);
            json!({ "attempt": attempt, "data": data, "end": end }).to_string() + "\n"
        });
        let log = merge_frames(String::from_iter(lines).as_bytes()).unwrap();
        log.replace("\x1b[0m", "").replace("\x1b[1m", "")
    }

    #[test]
    fn each_attempt_of_a_retried_job_starts_with_a_heading() {
        assert_eq!(merged(&[(1, b"\xc3", 1), (1, b"\xa9", 2)]), "é");
        assert_eq!(
            merged(&[(1, b"a", 1), (1, b"b", 2), (2, b"c\n", 4)]),
            "── Attempt 1 ──\nab\n── Attempt 2 ──\nc\n"
        );
    }

    #[test]
    fn a_gap_is_marked() {
        assert_eq!(
            merged(&[(1, b"a\n", 2), (1, b"b", 40)]),
            "a\n[output was dropped]\nb"
        );
    }
}
