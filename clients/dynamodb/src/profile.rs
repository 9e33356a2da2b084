//! Reads a profile from AWS's shared `config` and `credentials` files.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use object_store::aws::AwsCredential;

use crate::access_key::access_key;

/// The settings of profiles that sign in or assume a role. The AWS CLI resolves those.
const CLI_SETTINGS: [&str; 4] = ["role_arn", "sso_session", "sso_start_url", "login_session"];

pub enum KeySource {
    Fixed(Arc<AwsCredential>),
    /// A command that prints a key in the format of `credential_process`.
    Program(Vec<String>),
}

pub struct Profile {
    pub source: KeySource,
    pub region: Option<String>,
}

impl Profile {
    pub fn load(name: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let read = |path_variable: &str, file: &str| {
            let in_home = || Some(format!("{}/.aws/{file}", variable("HOME")?));
            let Some(path) = variable(path_variable).or_else(in_home) else {
                return Ok(String::new());
            };
            match std::fs::read_to_string(&path) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
                result => result.with_context(|| format!("cannot read {path}")),
            }
        };
        let config = read("AWS_CONFIG_FILE", "config")?;
        let credentials = read("AWS_SHARED_CREDENTIALS_FILE", "credentials")?;
        // A later section overrides an earlier one.
        let sections = [
            section(&config, &["default"]).filter(|_| name == "default"),
            section(&config, &["profile", name]),
            section(&credentials, &[name]),
        ];
        ensure!(
            sections.iter().any(Option::is_some),
            "there is no AWS profile {name} in the shared config and credentials files"
        );
        let settings = sections.into_iter().flatten().flatten();
        let settings: BTreeMap<_, _> = settings
            .map(|(key, value)| (key.to_ascii_lowercase(), value))
            .collect();
        let get = |key: &str| settings.get(key).copied();
        let program =
            |words: &[&str]| KeySource::Program(words.iter().map(|&it| it.into()).collect());
        let source = if CLI_SETTINGS.iter().any(|key| get(key).is_some()) {
            program(&[
                "aws",
                "configure",
                "export-credentials",
                "--format=process",
                "--profile",
                name,
            ])
        } else if let Some((id, secret)) =
            get("aws_access_key_id").zip(get("aws_secret_access_key"))
        {
            KeySource::Fixed(access_key(id, secret, get("aws_session_token"))?)
        } else if let Some(command) = get("credential_process") {
            program(&["sh", "-c", command])
        } else {
            // The AWS CLI would go on to the machine's metadata service.
            bail!("the AWS profile {name} has no credentials");
        };
        Ok(Self {
            source,
            region: get("region").map(Into::into),
        })
    }
}

/// The settings below the header with these words, without nested ones.
fn section<'a>(file: &'a str, header: &[&str]) -> Option<Vec<(&'a str, &'a str)>> {
    let is_header = |line: &str| {
        let inner = line
            .trim()
            .strip_prefix('[')
            .and_then(|it| it.split_once(']'));
        inner.is_some_and(|(words, _)| words.split_whitespace().eq(header.iter().copied()))
    };
    let mut lines = file.lines().skip_while(|line| !is_header(line));
    lines.next()?;
    let body = lines.take_while(|line| !line.trim_start().starts_with('['));
    let mut settings = Vec::new();
    // A line that is indented further than the previous setting belongs to that one.
    let mut depth = usize::MAX;
    for line in body.filter(|line| !line.trim_start().starts_with(['#', ';'])) {
        let indent = line.len() - line.trim_start().len();
        if let Some((key, value)) = line.split_once('=')
            && indent <= depth
        {
            depth = indent;
            settings.push((key.trim(), value.trim()));
        }
    }
    Some(settings)
}
