//! Prints a job's output, across failovers.
//!
//! The log is live but may have gaps. The files of an attempt are complete but exist only after it
//! has ended. So a stream is printed from the log up to its first gap, and then from its file.
//! Notes go to standard error.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal, Write};
use std::ops::RangeInclusive;

use anyhow::{Result, ensure};
use quorate_kind_clients::job_queue::client::{Client, is_workflow};
use quorate_kind_clients::job_queue::show::cell;
use quorate_net_client::http::{RETRY_DELAY, status_of};
use serde_json::Value;

use super::args::LogsArgs;
use super::frames::{Frame, FrameReader, Source, Stream};
use super::selection::stored_files;

/// What is printed, and where.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// The log alone, on standard output.
    Tail,
    /// One complete stream, on standard output.
    Only(Stream),
    /// Both complete streams, each on its own.
    Attached,
}

/// Runs `quorate jobs logs`.
pub(super) async fn logs(client: &Client, args: &LogsArgs) -> Result<()> {
    let (selection, document) = (&args.selection, client.find(args.selection.id).await?);
    ensure!(
        !args.follow || !is_workflow(&document),
        "--follow needs a job; `{1} jobs get {0}` lists those of workflow {0}",
        selection.id,
        crate::invocation::command()
    );
    let mode = match (args.stdout, args.stderr) {
        (false, false) => Mode::Tail,
        (true, false) => Mode::Only(Stream::Stdout),
        (false, true) => Mode::Only(Stream::Stderr),
        (true, true) => Mode::Attached,
    };
    let mut has_gaps = false;
    for selected in selection.jobs(&document)? {
        let job = client.get(&format!("jobs/{}", selected.id)).await?;
        let mut printer = LogPrinter::new(client, selected.id, job, mode);
        if mode != Mode::Tail || selection.attempt.is_some() {
            printer.attempts =
                selection.attempt_of(&printer.job)..=selection.attempt.unwrap_or(u32::MAX);
        }
        printer.rank = selection.rank;
        printer.names_job = is_workflow(&document);
        match printer.run(args.follow).await {
            Err(error) if is_broken_pipe(&error) => return Ok(()),
            other => other?,
        }
        has_gaps |= printer.has_gaps;
    }
    ensure!(mode == Mode::Tail || !has_gaps, "the output is incomplete");
    if has_gaps {
        eprintln!("--stdout and --stderr print the complete output of a finished attempt.");
    }
    Ok(())
}

/// Copies a job's standard output and standard error to this process's until the job has finished.
pub(super) async fn attach(client: &Client, id: u64, job: &Value) -> Result<()> {
    match LogPrinter::new(client, id, job.clone(), Mode::Attached)
        .run(true)
        .await
    {
        Err(error) if is_broken_pipe(&error) => Ok(()),
        other => other,
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<io::Error>()
        .is_some_and(|it| it.kind() == io::ErrorKind::BrokenPipe)
}

struct LogPrinter<'a> {
    client: &'a Client,
    id: u64,
    job: Value,
    mode: Mode,
    attempts: RangeInclusive<u32>,
    rank: Option<u32>,
    names_job: bool,
    /// The offset up to which each source is printed.
    printed: BTreeMap<Source, u64>,
    /// The sources that wait for their file after a gap.
    held: BTreeSet<Source>,
    /// The attempt and rank of the last output.
    process: Option<(u32, u32)>,
    is_mid_line: bool,
    has_gaps: bool,
}

impl<'a> LogPrinter<'a> {
    fn new(client: &'a Client, id: u64, job: Value, mode: Mode) -> Self {
        Self {
            client,
            id,
            job,
            mode,
            attempts: 0..=u32::MAX,
            rank: None,
            names_job: false,
            printed: BTreeMap::new(),
            held: BTreeSet::new(),
            process: None,
            is_mid_line: false,
            has_gaps: false,
        }
    }

    async fn run(&mut self, follows: bool) -> Result<()> {
        let (mut offset, mut attempt) = (0, 1);
        loop {
            let is_live = follows && self.job["finishedAt"].is_null();
            let mut reader = FrameReader::open(self.client, self.id, offset, is_live).await?;
            while let Some(frame) = reader.next().await? {
                if frame.source.attempt > attempt {
                    attempt = frame.source.attempt;
                    self.refresh().await?;
                    self.complete_attempts_before(attempt).await?;
                }
                self.on_frame(&frame, is_live)?;
                offset = frame.end;
            }
            if reader.is_complete && !is_live {
                break;
            }
            self.refresh().await?;
            if !self.job["finishedAt"].is_null() && self.job["logBytes"].as_u64() <= Some(offset) {
                break;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        self.complete_attempts_before(u32::MAX).await?;
        let has_files = self.mode != Mode::Tail
            && stored_files(&self.job)?
                .iter()
                .any(|it| it.stdout.is_some() || it.stderr.is_some());
        if offset == 0 && self.job["logBytes"] != 0 && !has_files {
            self.has_gaps = true;
            self.note("the log is no longer stored");
        }
        self.end_line();
        Ok(())
    }

    async fn refresh(&mut self) -> Result<()> {
        self.job = self.client.get(&format!("jobs/{}", self.id)).await?;
        Ok(())
    }

    fn selects(&self, source: Source) -> bool {
        self.attempts.contains(&source.attempt)
            && self.rank.is_none_or(|rank| rank == source.rank)
            && !matches!(self.mode, Mode::Only(stream) if stream != source.stream)
    }

    fn position(&self, source: Source) -> u64 {
        self.printed.get(&source).copied().unwrap_or(0)
    }

    fn on_frame(&mut self, frame: &Frame, is_live: bool) -> Result<()> {
        let source = frame.source;
        if source.is_merged() {
            ensure!(
                *self.attempts.start() == 0
                    && self.rank.is_none()
                    && !matches!(self.mode, Mode::Only(_)),
                "job {} ran before the JobQueue was upgraded, so its log has no streams, attempts or ranks",
                self.id
            );
            return Ok(self.print_frame(frame)?);
        }
        if !self.selects(source) {
            return Ok(());
        }
        // A terminal would otherwise show nothing more for as long as the attempt runs.
        let prefers_live = || self.mode == Mode::Tail || is_live && self.is_terminal(source);
        if frame.offset <= self.position(source) || !self.held.contains(&source) && prefers_live() {
            self.print_frame(frame)?;
        } else if self.held.insert(source) && is_live && io::stderr().is_terminal() {
            // In a file, this note could split a line of the job's standard error.
            self.note(&format!(
                "the rest of {} follows when the attempt ends",
                source.stream.name()
            ));
        }
        Ok(())
    }

    /// Prints what is missing from the streams of earlier attempts.
    async fn complete_attempts_before(&mut self, limit: u32) -> Result<()> {
        if self.mode == Mode::Tail {
            return Ok(());
        }
        let (client, id) = (self.client, self.id);
        for files in stored_files(&self.job)? {
            let (attempt, rank) = (files.attempt, files.rank);
            for (stream, blob) in [
                (Stream::Stdout, files.stdout),
                (Stream::Stderr, files.stderr),
            ] {
                let source = Source {
                    attempt,
                    rank,
                    stream,
                };
                let Some(blob) = blob.filter(|_| attempt < limit && self.selects(source)) else {
                    continue;
                };
                let path = format!("jobs/{id}/{}?attempt={attempt}&rank={rank}", stream.name());
                let missing = self.position(source)..blob.size;
                match client
                    .download(&path, missing, |bytes| self.write(source, bytes))
                    .await
                {
                    // It was evicted or lost.
                    Err(error) if matches!(status_of(&error), Some(404 | 409 | 410)) => {
                        self.has_gaps = true;
                        self.note(&error.to_string());
                    }
                    other => other?,
                }
            }
        }
        // If a file is missing or was cut short, the log still has the end of its stream.
        while !self.held.is_empty() {
            let mut reader = FrameReader::open(client, id, 0, false).await?;
            while let Some(frame) = reader.next().await? {
                if self.held.contains(&frame.source) {
                    self.print_frame(&frame)?;
                }
            }
            if reader.is_complete {
                self.held.clear();
            }
        }
        Ok(())
    }

    /// Prints the part of a frame that is new, and reports a gap before it.
    fn print_frame(&mut self, frame: &Frame) -> io::Result<()> {
        let (source, position) = (frame.source, self.position(frame.source));
        if frame.offset > position {
            let name = if source.is_merged() {
                "output"
            } else {
                source.stream.name()
            };
            self.note(&format!(
                "the log lacks {} bytes of {name} here",
                frame.offset - position
            ));
            self.printed.insert(source, frame.offset);
            self.has_gaps = true;
        }
        let repeated = position.saturating_sub(frame.offset) as usize;
        self.write(source, frame.data.get(repeated..).unwrap_or_default())
    }

    fn uses_stderr(&self, source: Source) -> bool {
        self.mode == Mode::Attached && source.stream == Stream::Stderr
    }

    fn is_terminal(&self, source: Source) -> bool {
        if self.uses_stderr(source) {
            io::stderr().is_terminal()
        } else {
            io::stdout().is_terminal()
        }
    }

    fn write(&mut self, source: Source, bytes: &[u8]) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        let process = (source.attempt, source.rank);
        if self.process.replace(process) != Some(process) {
            self.print_heading(source);
        }
        *self.printed.entry(source).or_default() += bytes.len() as u64;
        self.is_mid_line = !bytes.ends_with(b"\n");
        if self.uses_stderr(source) {
            return io::stderr().write_all(bytes);
        }
        io::stdout().write_all(bytes)?;
        io::stdout().flush()
    }

    /// Names the process whose output follows, unless it is the only one.
    fn print_heading(&mut self, source: Source) {
        let (job, mut parts) = (&self.job, Vec::new());
        if self.names_job {
            parts.push(format!("job {}, task {}", self.id, cell(&job["name"])));
            parts.extend(
                job["item"]
                    .is_string()
                    .then(|| format!("item {}", cell(&job["item"]))),
            );
        }
        if !source.is_merged() && job["attempt"].as_u64() > Some(1) {
            parts.push(format!("attempt {}", source.attempt));
        }
        if !source.is_merged() && job["replicas"].as_u64() > Some(1) {
            parts.push(format!("rank {}", source.rank));
        }
        if !parts.is_empty() {
            self.note(&parts.join(", "));
        }
    }

    fn end_line(&mut self) {
        if std::mem::take(&mut self.is_mid_line) {
            _ = writeln!(io::stderr());
        }
    }

    fn note(&mut self, text: &str) {
        self.end_line();
        _ = writeln!(io::stderr(), "[{text}]");
    }
}
