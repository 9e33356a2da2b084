//! Test helpers that run external programs and make HTTP requests.

use std::io::{Seek, Write};
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// What a command prints; an error carries its standard error.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let ended = command.output().with_context(|| format!("{command:?}"))?;
    let (stdout, stderr) = (&ended.stdout, String::from_utf8_lossy(&ended.stderr));
    let stdout = String::from_utf8_lossy(stdout).into_owned();
    ensure!(ended.status.success(), "{command:?}: {stdout}{stderr}");
    Ok(stdout)
}

/// What a command prints for this standard input.
pub(crate) fn output_for(command: &mut Command, input: &str) -> Result<String> {
    let mut file = tempfile::tempfile()?;
    file.write_all(input.as_bytes())?;
    file.rewind()?;
    output(command.stdin(file))
}

/// Sends Redis commands on one connection. Returns each with its reply, which must not be an error.
pub(crate) fn redis(url: &str, commands: &[impl AsRef<str>]) -> Result<Value> {
    let commands: Vec<&str> = commands.iter().map(AsRef::as_ref).collect();
    let mut client = Command::new("redis-cli");
    let replies = output_for(client.args(["--csv", "-u", url]), &commands.join("\n"))?;
    ensure!(
        replies.lines().count() == commands.len() && !replies.contains("ERROR"),
        "{url} replied {replies}"
    );
    let replies = replies.lines().map(|reply| reply.replace('"', ""));
    Ok(commands.into_iter().zip(replies).collect())
}

/// The response to an HTTP request, which must succeed.
pub(crate) fn curl(arguments: &[&str]) -> Result<String> {
    let options = ["-sS", "--fail-with-body", "--max-time", "10"];
    output(Command::new("curl").args(options).args(arguments))
}

/// The JSON document at a URL.
pub(crate) fn get_json(url: &str) -> Result<Value> {
    Ok(serde_json::from_str(&curl(&[url])?)?)
}

/// Where downloads and builds are kept between runs.
pub(crate) fn cache() -> Result<PathBuf> {
    let home = std::env::var("HOME").context("HOME is not set")?;
    let cache = std::env::var("XDG_CACHE_HOME").unwrap_or_else(|_| format!("{home}/.cache"));
    Ok(PathBuf::from(cache).join("quorate"))
}
