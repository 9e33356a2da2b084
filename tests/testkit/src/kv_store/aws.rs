//! Runs AWS clients against a KvStore.

use std::process::Command;

use anyhow::Result;

use crate::command::output;
use crate::python::python_path;

/// The access key ID and the secret key of an [`aws_command`].
pub const AWS_KEY: (&str, &str) = ("tester", "dummy-secret");

/// A command whose AWS SDK uses only this endpoint, and none of the user's credentials or proxies.
pub fn aws_command(program: &str, dynamodb_url: &str) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        let upper = name.to_string_lossy().to_uppercase();
        if upper.starts_with("AWS_") || upper.ends_with("_PROXY") {
            command.env_remove(name);
        }
    }
    command.envs([
        ("AWS_ENDPOINT_URL", dynamodb_url),
        ("AWS_ACCESS_KEY_ID", AWS_KEY.0),
        ("AWS_SECRET_ACCESS_KEY", AWS_KEY.1),
        ("AWS_REGION", "us-east-1"),
        ("AWS_DEFAULT_REGION", "us-east-1"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_CONFIG_FILE", "/dev/null"),
        ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"),
    ]);
    command
}

/// The `PYTHONPATH` with which `python3` finds boto3. The first call installs it from PyPI.
pub fn boto3_path() -> Result<String> {
    python_path("boto3-1.45.16", &["boto3==1.45.16", "botocore==1.45.16"])
}

/// Checks that boto3 creates a table, puts items and queries them. The table is then deleted.
pub fn check_with_boto3(dynamodb_url: &str) -> Result<()> {
    let mut python = aws_command("python3", dynamodb_url);
    python.env("PYTHONPATH", boto3_path()?);
    output(python.args(["-c", include_str!("boto3_check.py"), dynamodb_url])).map(drop)
}

/// [`check_with_boto3`] with the endpoint and the key that this `quorate connect` command supplies.
pub fn check_with_boto3_through(mut connect: Command) -> Result<()> {
    let python = r#"exec python3 -c "$0" "$AWS_ENDPOINT_URL_DYNAMODB""#;
    connect.args(["--", "sh", "-c", python, include_str!("boto3_check.py")]);
    connect.env("PYTHONPATH", boto3_path()?).envs([
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_CONFIG_FILE", "/dev/null"),
        ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"),
        ("no_proxy", "*"),
    ]);
    output(&mut connect).map(drop)
}
