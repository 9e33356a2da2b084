//! Prints xtask's messages to standard output, and ignores a broken pipe (`cargo xtask ... | head`).

use std::fmt::Display;
use std::io::{ErrorKind, Write};

use anyhow::Result;

/// Prints a line.
pub fn say(line: impl Display) -> Result<()> {
    say_to(std::io::stdout(), line)
}

fn say_to(mut out: impl Write, line: impl Display) -> Result<()> {
    match writeln!(out, "{line}") {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        done => Ok(done?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct FailingWriter(ErrorKind);

    impl Write for FailingWriter {
        fn write(&mut self, _: &[u8]) -> std::io::Result<usize> {
            Err(self.0.into())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_broken_pipe_is_ignored_but_a_full_disk_is_an_error() {
        assert!(say_to(FailingWriter(ErrorKind::BrokenPipe), "x").is_ok());
        assert!(say_to(FailingWriter(ErrorKind::StorageFull), "x").is_err());
    }
}
