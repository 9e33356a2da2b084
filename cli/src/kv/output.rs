//! The output of `quorate kv`.

use std::io::{ErrorKind, Write, stdout};

use anyhow::Result;
use quorate_kind_clients::kv::decode;
use serde_json::Value;

pub(super) fn pair(entry: &Value) -> Result<String> {
    Ok(format!(
        "{}\t{}",
        printable(&decode(&entry["key"])?),
        printable(&decode(&entry["value"])?)
    ))
}

/// Escapes what would break a line or control a terminal.
fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character.is_control() || character == '\\' {
                true => text.extend(character.escape_default()),
                false => text.push(character),
            }
        }
        text += &chunk.invalid().escape_ascii().to_string();
    }
    text
}

/// The reader of the output has gone, as after `| head`. It ends the command without an error.
#[derive(Debug)]
pub(super) struct OutputClosed;

impl std::fmt::Display for OutputClosed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("standard output is closed")
    }
}

pub(super) fn emit(bytes: impl AsRef<[u8]>) -> Result<()> {
    match stdout()
        .write_all(bytes.as_ref())
        .and_then(|()| stdout().flush())
    {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => {
            Err(anyhow::Error::msg(OutputClosed))
        }
        result => Ok(result?),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_output_keeps_one_entry_on_one_line() {
        assert_eq!(
            super::printable(b"\"\xc3\xa9\"\t\n\\\x1b\xff"),
            r#""é"\t\n\\\u{1b}\xff"#
        );
    }
}
