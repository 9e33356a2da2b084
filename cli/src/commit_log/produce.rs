//! `quorate kafka produce`: writes each line of standard input once, even if brokers fail.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, stdin};

use anyhow::{Context, Result};
use quorate_kafka::partition_for;
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::producer::{Entry, Producer};

/// The input buffer size, which bounds how many lines are sent together.
const INPUT_BUFFER_BYTES: usize = 256 << 10;

/// Produces all lines of standard input, and returns their number.
pub fn produce(client: &mut Client, topic: &str, separator: Option<&str>) -> Result<u64> {
    let mut writer = Producer::open(client, topic)?;
    let mut input = BufReader::with_capacity(INPUT_BUFFER_BYTES, stdin().lock());
    let (mut written, mut turn) = (0, 0);
    loop {
        let lines = lines(&mut input)?;
        if lines.is_empty() {
            return Ok(written);
        }
        let partitions = writer.partitions();
        let mut parts = BTreeMap::<usize, Vec<Entry<'_>>>::new();
        for line in &lines {
            let (key, value) = split(line, separator)?;
            // Keyless records stick to one partition, for fewer and larger batches.
            let partition = key.map_or(turn % partitions, |key| partition_for(key, partitions));
            parts.entry(partition).or_default().push((key, Some(value)));
        }
        turn += 1;
        for (partition, records) in parts {
            writer.write(partition, &records)?;
        }
        written += lines.len() as u64;
    }
}

/// Reads one line, and any further complete lines that are buffered. Empty at the end of input.
fn lines(input: &mut BufReader<impl Read>) -> Result<Vec<Vec<u8>>> {
    let mut lines = Vec::new();
    loop {
        let mut line = Vec::new();
        if input.read_until(b'\n', &mut line)? == 0 {
            return Ok(lines);
        }
        if line.ends_with(b"\n") {
            line.pop();
        }
        lines.push(line);
        // Do not block for more input.
        if !input.buffer().contains(&b'\n') {
            return Ok(lines);
        }
    }
}

fn split<'l>(line: &'l [u8], separator: Option<&str>) -> Result<(Option<&'l [u8]>, &'l [u8])> {
    let Some(separator) = separator.map(str::as_bytes).filter(|one| !one.is_empty()) else {
        return Ok((None, line));
    };
    let mut windows = line.windows(separator.len());
    let position = windows.position(|position| position == separator);
    let position = position.with_context(|| {
        let line = String::from_utf8_lossy(line);
        format!("a line has no key separator: {line}")
    })?;
    Ok((Some(&line[..position]), &line[position + separator.len()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffered_lines_are_batched_and_a_line_without_a_key_is_rejected() {
        let mut input = BufReader::with_capacity(8, &b"a:b\nc:d\ne::f\ng"[..]);
        let batches =
            std::iter::from_fn(|| Some(lines(&mut input).unwrap()).filter(|one| !one.is_empty()));
        let batches: Vec<_> = batches.collect();
        let lengths: Vec<_> = batches.iter().map(Vec::len).collect();
        assert_eq!(lengths, [2, 1, 1]);
        let of = |line: &'static str| split(line.as_bytes(), Some(":"));
        assert_eq!(of("e::f").unwrap(), (Some(&b"e"[..]), &b":f"[..]));
        assert!(of("g").unwrap_err().to_string().ends_with("g"));
        assert_eq!(split(b"a:b", None).unwrap(), (None, &b"a:b"[..]));
    }
}
