//! Parses events with the columns `PROCESS TYPE F VALUE [ERROR]`: Jepsen's `history.txt` and its
//! log lines.

use anyhow::{Context, Result, ensure};

use super::edn::next_value;
use super::events::{Event, Pairing, text_of};
use super::literals;
use crate::history::History;

/// Whether a text begins with a process and a keyword.
pub(super) fn opens_event(text: &str) -> bool {
    let mut words = text.split_whitespace();
    let is_process = |word: &str| word == ":nemesis" || word.parse::<u64>().is_ok();
    words.next().is_some_and(is_process) && words.next().is_some_and(|it| it.starts_with(':'))
}

/// Reads lines such as `3 :ok :cas [1 2]`.
pub(super) fn read_txt(text: &str) -> Result<History> {
    let mut pairing = Pairing::default();
    let mut is_in_error = false;
    for (index, line) in text.lines().enumerate() {
        // Jepsen prints an error without quotes, so a database's message can span lines.
        if line.trim().is_empty() || is_in_error && !opens_event(line) {
            continue;
        }
        let place = || format!("line {}", index + 1);
        let event = parse(&literals::normalize(line))
            .context("expected `PROCESS TYPE F VALUE`")
            .with_context(place)?;
        is_in_error = !event.error.is_null();
        pairing.add(event).with_context(place)?;
    }
    Ok(pairing.finish())
}

/// Reads lines such as `INFO  jepsen.util - 3 :ok :cas [1 2]`.
pub(super) fn read_log(text: &str) -> Result<History> {
    let mut pairing = Pairing::default();
    for (index, line) in text.lines().enumerate() {
        if !line.trim().is_empty() {
            let added = log_event(line).and_then(|event| pairing.add(event));
            added.with_context(|| format!("line {}", index + 1))?;
        }
    }
    Ok(pairing.finish())
}

fn log_event(line: &str) -> Result<Event> {
    const EXPECTED: &str = "expected `INFO  jepsen.util - PROCESS TYPE F VALUE`";
    let (_, columns) = line.split_once("jepsen.util - ").context(EXPECTED)?;
    let mut event = parse(columns).context(EXPECTED)?;
    if !event.error.is_null() {
        ensure!(event.kind == "fail" || event.kind == "info", EXPECTED);
    } else if event.kind == "fail" && event.f == "cas" && event.value.is_array() {
        // In this format, a cas that fails without an error has read another value.
        (event.kind, event.value) = ("ok".into(), false.into());
    }
    Ok(event)
}

fn parse(mut rest: &str) -> Result<Event> {
    let mut column = || next_value(&mut rest);
    let mut event = Event {
        process: column()?,
        kind: text_of(column()?),
        f: text_of(column()?),
        value: column()?,
        ..Event::default()
    };
    if !rest.trim().is_empty() {
        event.error = rest.trim().into();
    }
    Ok(event)
}
