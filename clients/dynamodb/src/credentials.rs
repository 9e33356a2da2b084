//! The access key that signs requests: a fixed one, or one that a program renews.

use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use object_store::aws::AwsCredential;
use serde::Deserialize;
use tokio::sync::Mutex;

use crate::access_key::access_key;
use crate::profile::{KeySource, Profile};

/// Covers a request's time in transit, and a clock that differs from AWS's.
const RENEWAL_MARGIN: SignedDuration = SignedDuration::from_mins(5);
const DEFAULT_REGION: &str = "us-east-1";

/// A source of access keys, and a region.
pub struct Credentials {
    source: KeySource,
    /// The last key of a program, and when to ask it again.
    cached: Mutex<Option<(Arc<AwsCredential>, Timestamp)>>,
    pub(crate) region: String,
}

/// The output of a `credential_process`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ProcessOutput {
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    expiration: Option<Timestamp>,
}

impl Credentials {
    /// A key for an endpoint that accepts any region.
    pub fn new(key_id: &str, secret_key: &str) -> Self {
        let key = AwsCredential {
            key_id: key_id.into(),
            secret_key: secret_key.into(),
            token: None,
        };
        Self::of(KeySource::Fixed(key.into()), None)
    }

    /// Uses the first of `profile`, AWS's key variables and `AWS_PROFILE`. Without any, the key suits
    /// an endpoint that checks none: a user's default profile is not sent to just any endpoint.
    pub fn from_environment(profile: Option<&str>) -> Result<Self> {
        Self::read(profile, |name| {
            std::env::var(name).ok().filter(|it| !it.is_empty())
        })
    }

    fn read(profile: Option<&str>, variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let key_id = variable("AWS_ACCESS_KEY_ID");
        let region = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"));
        let in_environment = variable("AWS_PROFILE").filter(|_| key_id.is_none());
        if let Some(name) = profile.or(in_environment.as_deref()) {
            let profile = Profile::load(name, &variable)?;
            return Ok(Self::of(profile.source, region.or(profile.region)));
        }
        let key = match key_id {
            Some(id) => access_key(
                &id,
                &variable("AWS_SECRET_ACCESS_KEY").context("AWS_SECRET_ACCESS_KEY is not set")?,
                variable("AWS_SESSION_TOKEN").as_deref(),
            )?,
            None => access_key("unused", "unused", None)?,
        };
        Ok(Self::of(KeySource::Fixed(key), region))
    }

    fn of(source: KeySource, region: Option<String>) -> Self {
        Self {
            source,
            cached: Mutex::default(),
            region: region.unwrap_or_else(|| DEFAULT_REGION.into()),
        }
    }

    /// A key that is valid now. Concurrent requests wait for one run of the program.
    pub(crate) async fn key(&self) -> Result<Arc<AwsCredential>> {
        ensure!(
            !self.region.contains(char::is_control),
            "the AWS region contains a control character"
        );
        let command = match &self.source {
            KeySource::Fixed(key) => return Ok(key.clone()),
            KeySource::Program(command) => command,
        };
        let mut cached = self.cached.lock().await;
        if let Some((key, renew_at)) = &*cached
            && Timestamp::now() < *renew_at
        {
            return Ok(key.clone());
        }
        let output = run(command)
            .await
            .context("cannot get the profile's credentials")?;
        let token = output.session_token.as_deref();
        let key = access_key(&output.access_key_id, &output.secret_access_key, token)?;
        let renew_at = output.expiration.map_or(Timestamp::MAX, |end| {
            // A program may keep returning a key that ends within the margin.
            let remaining = end.duration_since(Timestamp::now());
            end - RENEWAL_MARGIN.min(remaining / 2)
        });
        *cached = Some((key.clone(), renew_at));
        Ok(key)
    }
}

async fn run(command: &[String]) -> Result<ProcessOutput> {
    let (program, arguments) = command.split_first().expect("a command has a program");
    // It keeps the terminal, where it may ask for a one-time password or explain a failure.
    let child = tokio::process::Command::new(program)
        .args(arguments)
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn();
    let child = child.with_context(|| format!("cannot run {program}"))?;
    let output = child.wait_with_output().await?;
    ensure!(
        output.status.success(),
        "its program ended with {}",
        output.status
    );
    // The parser's error may quote a secret.
    let parsed = serde_json::from_slice(&output.stdout).ok();
    parsed.context("its program must print JSON with AccessKeyId and SecretAccessKey")
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = r#"
[default]
region = us-west-2
# A comment.
[profile static]
region=eu-north-1
s3 =
  region = nested
[profile sso]
sso_session = company
[profile empty]
[profile program]
credential_process = echo run >>FOLDER/runs; cat FOLDER/key.json
"#;
    const CREDENTIALS: &str = "
[default]
aws_access_key_id = of-default
aws_secret_access_key = secret
[static]
aws_access_key_id = of-static
aws_secret_access_key = secret
";

    fn home() -> tempfile::TempDir {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join(".aws");
        std::fs::create_dir(&folder).unwrap();
        let config = CONFIG.replace("FOLDER", home.path().to_str().unwrap());
        std::fs::write(folder.join("config"), config).unwrap();
        std::fs::write(folder.join("credentials"), CREDENTIALS).unwrap();
        home
    }

    fn read(
        home: &tempfile::TempDir,
        flag: Option<&str>,
        set: &[(&str, &str)],
    ) -> Result<Credentials> {
        Credentials::read(flag, |name| match name {
            "HOME" => Some(home.path().display().to_string()),
            _ => Some(set.iter().find(|it| it.0 == name)?.1.into()),
        })
    }

    #[tokio::test]
    async fn the_flag_precedes_the_key_variables_and_no_profile_is_a_default() {
        let home = home();
        let all = [
            ("AWS_PROFILE", "static"),
            ("AWS_ACCESS_KEY_ID", "of-variable"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
        ];
        for (flag, set, expected) in [
            (None, &all[..0], "unused us-east-1"),
            (None, &all[..1], "of-static eu-north-1"),
            (None, &all, "of-variable us-east-1"),
            (Some("default"), &all, "of-default us-west-2"),
        ] {
            let credentials = read(&home, flag, set).unwrap();
            let id = credentials.key().await.unwrap().key_id.clone();
            assert_eq!(format!("{id} {}", credentials.region), expected);
        }
        let source = read(&home, Some("sso"), &[]).unwrap().source;
        assert!(matches!(source, KeySource::Program(command) if command[0] == "aws"));
        for (name, expected) in [("empty", "has no credentials"), ("other", "no AWS profile")] {
            let error = read(&home, Some(name), &[]).err().unwrap().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[tokio::test]
    async fn a_program_runs_again_only_when_its_key_ends() {
        let home = home();
        let credentials = read(&home, Some("program"), &[]).unwrap();
        for (id, year, expected) in [("a", 2000, "a"), ("b", 3000, "b"), ("c", 3000, "b")] {
            let key = serde_json::json!({
                "Version": 1, "AccessKeyId": id, "SecretAccessKey": "secret",
                "Expiration": format!("{year}-01-01T00:00:00+00:00"),
            });
            std::fs::write(home.path().join("key.json"), key.to_string()).unwrap();
            assert_eq!(credentials.key().await.unwrap().key_id, expected);
        }
        let runs = std::fs::read_to_string(home.path().join("runs")).unwrap();
        assert_eq!(runs.lines().count(), 2);
    }
}
