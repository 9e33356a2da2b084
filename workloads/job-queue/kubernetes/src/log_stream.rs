//! Decodes the responses of the Pod log API into one log without duplicates.
//!
//! The kubelet sends status 200 before it opens the log, and writes a later error into the body. The log is therefore requested
//! with timestamps: a line without one is an error. An error that follows an unterminated line is treated as output.

use std::io;
use std::pin::pin;

use futures::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};
use jiff::Timestamp;

/// Room for an RFC 3339 timestamp with nanoseconds and a UTC offset.
const MAX_TIMESTAMP_BYTES: u64 = 64;
const MAX_ERROR_BYTES: u64 = 1024;

/// How far the log has been read. The API has no byte offsets, so each response starts at the start of the current log file.
#[derive(Default)]
pub(crate) struct LogCursor {
    /// The timestamp of the first line of the file that `offset` counts from.
    file: Option<Timestamp>,
    /// Bytes of output, without timestamps.
    offset: usize,
    /// The highest timestamp. It is used only after a rotation, because lines of stdout and stderr can be out of order.
    newest: Option<Timestamp>,
}

impl LogCursor {
    /// Reads one response, and passes on the output that no earlier response had.
    pub async fn read(
        &mut self,
        response: impl AsyncBufRead,
        mut output: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        let mut response = pin!(response);
        let (mut file, mut offset) = (None, 0);
        while let Some(timestamp) = read_timestamp(&mut response).await? {
            file = file.or(Some(timestamp));
            if Some(timestamp) > self.newest {
                self.newest = Some(timestamp);
                if self.file != file {
                    (self.file, self.offset) = (file, offset);
                }
            }
            while let chunk @ [_, ..] = response.fill_buf().await? {
                let newline = chunk.iter().position(|byte| *byte == b'\n');
                let length = newline.map_or(chunk.len(), |index| index + 1);
                if self.file == file && offset + length > self.offset {
                    output(&chunk[self.offset - offset..length]);
                    self.offset = offset + length;
                }
                offset += length;
                response.consume_unpin(length);
                if newline.is_some() {
                    break;
                }
            }
        }
        Ok(())
    }
}

/// Reads the timestamp and the space that start a line. Returns `None` at the end of the response.
async fn read_timestamp(
    response: &mut (impl AsyncBufRead + Unpin),
) -> io::Result<Option<Timestamp>> {
    let (mut response, mut text) = (response.take(MAX_TIMESTAMP_BYTES), Vec::new());
    if response.read_until(b' ', &mut text).await? == 0 {
        return Ok(None);
    }
    let word = text.strip_suffix(b" ").unwrap_or_default();
    if let Ok(timestamp) = String::from_utf8_lossy(word).parse() {
        return Ok(Some(timestamp));
    }
    response.set_limit(MAX_ERROR_BYTES);
    response.read_to_end(&mut text).await?;
    Err(io::Error::other(String::from_utf8_lossy(&text)))
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::io::BufReader;

    use super::*;

    fn lines(lines: &[(u32, &str)]) -> String {
        let line =
            |(nanos, text): &(u32, &str)| format!("2026-01-01T00:00:00.{nanos:09}+01:00 {text}");
        lines.iter().map(line).collect()
    }

    /// The log and the errors of successive responses, which must not depend on the size of the chunks.
    fn decode(responses: &[&str]) -> (String, Vec<String>) {
        let [bytewise, whole] = [1, 4096].map(|chunk_size| {
            let (mut cursor, mut log, mut errors) = (LogCursor::default(), Vec::new(), Vec::new());
            for response in responses {
                let response = BufReader::with_capacity(chunk_size, response.as_bytes());
                let read = cursor.read(response, |bytes| log.extend(bytes));
                errors.extend(read.now_or_never().unwrap().err().map(|it| it.to_string()));
            }
            (String::from_utf8(log).unwrap(), errors)
        });
        assert_eq!(bytewise, whole);
        whole
    }

    #[test]
    fn an_error_of_the_kubelet_is_not_output() {
        let error = "failed to try resolving symlinks in path \"0.log\": no such file or directory";
        let interrupted = lines(&[(1, "started\n")]) + error;
        let whole = lines(&[(1, "started\n"), (2, "failed to connect\n")]);
        let (log, errors) = decode(&[error, &interrupted, &whole, error]);
        assert_eq!(log, "started\nfailed to connect\n");
        assert_eq!(errors, [error; 3]);
    }

    #[test]
    fn reading_resumes_after_a_disconnect_at_any_byte() {
        let whole = lines(&[
            (2, "a b\n"),
            (1, "\n"),
            (2, "2026-01-01T00:00:00Z c\n"),
            (3, " d\re"),
        ]);
        for end in 0..=whole.len() {
            let (log, _) = decode(&[&whole[..end], &whole[..end / 2], &whole]);
            assert_eq!(log, "a b\n\n2026-01-01T00:00:00Z c\n d\re", "{end}");
        }
    }

    #[test]
    fn reading_resumes_after_a_rotation() {
        let followed = lines(&[(1, "in the rotated file\n"), (3, "a\n"), (2, "b\n")]);
        let current = lines(&[(3, "a\n"), (2, "b\n"), (5, "c\n"), (4, "d\n")]);
        for end in 0..=current.len() {
            let (log, _) = decode(&[&followed, &current[..end], &current, &lines(&[(6, "e\n")])]);
            assert_eq!(log, "in the rotated file\na\nb\nc\nd\ne\n", "{end}");
        }
    }
}
