//! Pod logs: rotation, tail and follow. Part of `quorate up`, which runs pods as local processes.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::state_dir::StateDir;

/// A log is rotated at this size. One rotated file is kept.
const MAX_BYTES: u64 = 16 << 20;
/// The size of a termination message taken from the log, as in Kubernetes.
const TERMINATION_MESSAGE_BYTES: u64 = 2048;
const CHUNK_BYTES: usize = 64 << 10;
const FOLLOW_INTERVAL: Duration = Duration::from_millis(200);

/// Selects a part of a pod's log.
#[derive(Clone, Debug, Default)]
pub struct LogOptions {
    /// The default is the main container, which is the only one of a local pod.
    pub container: Option<String>,
    /// At most this many of the last lines.
    pub tail: Option<usize>,
    /// Only lines from this time on.
    pub since: Option<Timestamp>,
    /// The output of the process before the last restart.
    pub previous: bool,
    /// Keeps streaming new lines.
    pub follow: bool,
}

/// Records and returns the offset at which the output of a new process begins.
pub(crate) fn record_start(log: &Path) -> u64 {
    let start = fs::metadata(log).map_or(0, |log| log.len());
    let previous = previous_run(log).map_or(0, |run| run.end);
    // Only `logs --previous` needs the record, so a full disk must not stop the member.
    let _ = fs::write(starts_path(log), format!("{previous} {start}"));
    start
}

fn previous_run(log: &Path) -> Option<Range<u64>> {
    let starts = fs::read_to_string(starts_path(log)).ok()?;
    let (start, end) = starts.split_once(' ')?;
    Some(start.parse().ok()?..end.parse().ok()?).filter(|run| run.end > 0)
}

fn starts_path(log: &Path) -> PathBuf {
    log.with_extension("starts")
}

/// Rotates an oversized log by copy and truncate. The member keeps its descriptor, because it must be able to write while no `up`
/// runs. It appends, so it continues at the new start of the file.
pub(crate) fn rotate(log: &Path) -> io::Result<()> {
    if fs::metadata(log).is_ok_and(|meta| meta.len() > MAX_BYTES) {
        fs::copy(log, rotated_path(log))?;
        OpenOptions::new().write(true).truncate(true).open(log)?;
        let _ = fs::remove_file(starts_path(log));
    }
    Ok(())
}

fn rotated_path(log: &Path) -> PathBuf {
    let mut name = log.as_os_str().to_owned();
    name.push(".1");
    name.into()
}

/// The last output of the process that started at offset `began`; empty if unreadable.
pub(crate) fn termination_message(log: &Path, began: u64) -> String {
    let read = || -> io::Result<Vec<u8>> {
        let mut file = File::open(log)?;
        let end = file.metadata()?.len();
        // After a rotation the whole file is newer.
        let began = if began > end { 0 } else { began };
        file.seek(SeekFrom::Start(
            began.max(end.saturating_sub(TERMINATION_MESSAGE_BYTES)),
        ))?;
        let mut output = Vec::new();
        file.take(TERMINATION_MESSAGE_BYTES)
            .read_to_end(&mut output)?;
        Ok(output)
    };
    String::from_utf8_lossy(&read().unwrap_or_default()).into_owned()
}

/// Streams a pod's log in chunks. With `follow`, it continues until the stream is dropped.
///
/// # Errors
/// `NotFound` if the pod has not started, or has no previous process.
pub fn stream_log(
    dir: &StateDir,
    namespace: &str,
    pod: &str,
    options: &LogOptions,
) -> io::Result<ReceiverStream<io::Result<Vec<u8>>>> {
    open(&dir.log(namespace, pod), options).map(ReceiverStream::new)
}

fn open(log: &Path, options: &LogOptions) -> io::Result<mpsc::Receiver<io::Result<Vec<u8>>>> {
    let missing = |cause| io::Error::new(io::ErrorKind::NotFound, cause);
    if !log.try_exists()? {
        return Err(missing("the pod has not started"));
    }
    let mut file = File::open(log)?;
    let mut range = 0..file.metadata()?.len();
    if options.previous {
        let run = previous_run(log).filter(|run| run.end <= range.end);
        range = run.ok_or_else(|| missing("no previous process is recorded in the pod's log"))?;
    }
    range.start = range
        .start
        .max(start_of_tail(&mut file, range.end, options.tail)?);
    if let Some(since) = options.since {
        range.start = start_since(&mut file, &range, since)?;
    }
    let end = (options.previous || !options.follow).then_some(range.end);
    let (to, chunks) = mpsc::channel(4);
    tokio::spawn(async move {
        if let Err(error) = send(file, range.start, end, &to).await {
            let _ = to.send(Err(error)).await;
        }
    });
    Ok(chunks)
}

/// The offset after the last line that is known to be older than `since`. A panic has no
/// timestamp, and may be much newer than the line before it.
fn start_since(file: &mut File, range: &Range<u64>, since: Timestamp) -> io::Result<u64> {
    if file.metadata()?.modified()? < std::time::SystemTime::from(since) {
        return Ok(range.end);
    }
    let mut start = file.seek(SeekFrom::Start(range.start))?;
    let mut at = start;
    for line in BufReader::new(file.take(range.end.saturating_sub(at))).split(b'\n') {
        let line = line?;
        at += line.len() as u64 + 1;
        match line_time(&line) {
            Some(time) if time >= since => break,
            Some(_) => start = at.min(range.end),
            None => {}
        }
    }
    Ok(start)
}

/// The timestamp with which a member begins a line, as text or as JSON.
fn line_time(line: &[u8]) -> Option<Timestamp> {
    let line = line.strip_prefix(br#"{"timestamp":""#).unwrap_or(line);
    let time = line.split(|byte| matches!(byte, b' ' | b'"')).next()?;
    str::from_utf8(time).ok()?.parse().ok()
}

/// Without an `end`, it follows the file.
async fn send(
    mut file: File,
    mut at: u64,
    end: Option<u64>,
    to: &mpsc::Sender<io::Result<Vec<u8>>>,
) -> io::Result<()> {
    let follow = end.is_none();
    loop {
        if file.metadata()?.len() < at {
            // The log was rotated: restart at the beginning.
            at = 0;
        }
        file.seek(SeekFrom::Start(at))?;
        let mut chunk = Vec::new();
        let left = end.unwrap_or(u64::MAX).saturating_sub(at);
        (&file)
            .take(left.min(CHUNK_BYTES as u64))
            .read_to_end(&mut chunk)?;
        at += chunk.len() as u64;
        let is_at_end = chunk.is_empty();
        if !is_at_end && to.send(Ok(chunk)).await.is_err() {
            return Ok(());
        }
        match (is_at_end, follow) {
            (true, false) => return Ok(()),
            (true, true) => tokio::select! {
                () = tokio::time::sleep(FOLLOW_INTERVAL) => {}
                () = to.closed() => return Ok(()),
            },
            (false, _) => {}
        }
    }
}

/// Where the last `lines` lines of the first `length` bytes begin.
fn start_of_tail(file: &mut File, length: u64, lines: Option<usize>) -> io::Result<u64> {
    let Some(lines) = lines else { return Ok(0) };
    if lines == 0 {
        return Ok(length);
    }
    let mut end = length;
    let mut wanted = lines;
    let mut last = true;
    while end > 0 {
        let from = end.saturating_sub(CHUNK_BYTES as u64);
        let mut chunk = vec![0; (end - from) as usize];
        file.seek(SeekFrom::Start(from))?;
        file.read_exact(&mut chunk)?;
        for (at, _) in chunk
            .iter()
            .enumerate()
            .rev()
            .filter(|(_, byte)| **byte == b'\n')
        {
            let position = from + at as u64 + 1;
            // The final newline does not start another line.
            if std::mem::take(&mut last) && position == length {
                continue;
            }
            wanted = wanted.saturating_sub(1);
            if wanted == 0 {
                return Ok(position);
            }
        }
        end = from;
    }
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    async fn read(log: &Path, tail: Option<usize>) -> String {
        read_with(
            log,
            LogOptions {
                tail,
                ..LogOptions::default()
            },
        )
        .await
    }

    async fn read_with(log: &Path, options: LogOptions) -> String {
        let mut from = open(log, &options).unwrap();
        let mut text = Vec::new();
        while let Some(chunk) = from.recv().await {
            text.extend(chunk.unwrap());
        }
        String::from_utf8(text).unwrap()
    }

    #[tokio::test]
    async fn since_and_previous_select_lines() {
        let temp = tempfile::tempdir().unwrap();
        let log = temp.path().join("a.log");
        let runs = [
            "2020-01-01T00:00:01.5Z a\n",
            "{\"timestamp\":\"2020-01-01T00:00:03Z\"}\n",
            "panic\n",
        ];
        let previous = LogOptions {
            previous: true,
            ..LogOptions::default()
        };
        for count in 1..=3 {
            record_start(&log);
            fs::write(&log, runs[..count].concat()).unwrap();
            assert_eq!(open(&log, &previous).is_ok(), count > 1);
        }
        assert_eq!(read_with(&log, previous).await, runs[1]);
        for (time, skipped) in [
            ("2020-01-01T00:00:02Z", 1),
            ("2021-01-01T00:00:00Z", 2),
            ("2999-01-01T00:00:00Z", 3),
        ] {
            let options = LogOptions {
                since: time.parse().ok(),
                ..LogOptions::default()
            };
            assert_eq!(read_with(&log, options).await, runs[skipped..].concat());
        }
    }

    #[tokio::test]
    async fn tail_returns_the_last_lines() {
        let temp = tempfile::tempdir().unwrap();
        let log = temp.path().join("a.log");
        for (content, tail, expected) in [
            ("1\n2\n3\n", Some(2), "2\n3\n"),
            ("1\n2\n3", Some(2), "2\n3"),
            ("1\n2\n", Some(9), "1\n2\n"),
            ("1\n2\n", None, "1\n2\n"),
            ("", Some(1), ""),
            ("1\n2\n", Some(0), ""),
            ("\n\n", Some(1), "\n"),
        ] {
            fs::write(&log, content).unwrap();
            assert_eq!(read(&log, tail).await, expected, "{content:?} {tail:?}");
        }
        let long: String = (0..50_000).map(|line| format!("{line}\n")).collect();
        fs::write(&log, &long).unwrap();
        assert_eq!(
            read(&log, Some(20_000)).await,
            long[long.find("\n30000\n").unwrap() + 1..]
        );
    }

    #[test]
    fn termination_message_is_from_the_latest_process() {
        let temp = tempfile::tempdir().unwrap();
        let log = temp.path().join("a.log");
        fs::write(&log, "before\nnow\n").unwrap();
        assert_eq!(termination_message(&log, 7), "now\n");
        assert_eq!(termination_message(&log, 99), "before\nnow\n", "it was cut");
        fs::write(&log, "x".repeat(5000) + "end").unwrap();
        let output = termination_message(&log, 0);
        assert!(output.len() == 2048 && output.ends_with("xend"));
        assert_eq!(termination_message(&temp.path().join("none"), 0), "");
    }

    #[tokio::test]
    async fn follow_continues_after_rotation() {
        let temp = tempfile::tempdir().unwrap();
        let log = temp.path().join("a.log");
        let mut writer = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&log)
            .unwrap();
        writer
            .write_all(&vec![b'x'; MAX_BYTES as usize + 1])
            .unwrap();
        let options = LogOptions {
            follow: true,
            ..LogOptions::default()
        };
        let mut from = open(&log, &options).unwrap();
        let mut seen = 0;
        while seen < MAX_BYTES as usize + 1 {
            seen += from.recv().await.unwrap().unwrap().len();
        }
        rotate(&log).unwrap();
        writer.write_all(b"new").unwrap();
        assert_eq!(from.recv().await.unwrap().unwrap(), b"new");
        assert_eq!(
            fs::metadata(rotated_path(&log)).unwrap().len(),
            MAX_BYTES + 1
        );
    }
}
