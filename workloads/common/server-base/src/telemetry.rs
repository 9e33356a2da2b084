//! Logging: one line per event on standard error, as text or JSON.

use std::str::FromStr;

use serde::Serialize;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::util::SubscriberInitExt;

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum LogFormat {
    /// Human-readable text.
    Human,
    /// One JSON object per line.
    Json,
}

/// A log filter in tracing's `EnvFilter` syntax, such as `info` or `info,quorate_multi_raft=debug`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct LogFilter(String);

impl FromStr for LogFilter {
    type Err = tracing_subscriber::filter::ParseError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        EnvFilter::try_new(text).map(|_| Self(text.to_owned()))
    }
}

impl LogFilter {
    fn to_env_filter(&self) -> anyhow::Result<EnvFilter> {
        let filter = EnvFilter::try_new(&self.0)?;
        // Keeps the trace ID in the lines of a filter that has no default level.
        Ok(filter.add_directive("quorate_telemetry::span=error".parse()?))
    }
}

/// Initializes logging. Call it once per process.
pub fn init(format: LogFormat, filter: &LogFilter) -> anyhow::Result<()> {
    let filter = filter.to_env_filter()?;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        // Its report of a failed write would panic, and so end a member whose log is on a full disk.
        .log_internal_errors(false)
        .with_writer(std::io::stderr);
    match format {
        LogFormat::Human => builder
            .with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr()))
            .finish()
            .try_init()?,
        LogFormat::Json => builder.json().flatten_event(true).finish().try_init()?,
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_is_validated_when_parsed() {
        assert!("info,quorate_multi_raft=debug".parse::<LogFilter>().is_ok());
        assert!("info,quorate_multi_raft=loud".parse::<LogFilter>().is_err());
    }
}
