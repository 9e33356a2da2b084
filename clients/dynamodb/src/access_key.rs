//! An AWS access key from the environment, a profile or a program.

use std::sync::Arc;

use anyhow::{Result, ensure};
use object_store::aws::AwsCredential;

/// Checks a key, because the signer panics on a value that cannot be in a header.
pub fn access_key(id: &str, secret: &str, token: Option<&str>) -> Result<Arc<AwsCredential>> {
    ensure!(
        !id.contains(char::is_control) && !token.is_some_and(|it| it.contains(char::is_control)),
        "the AWS access key or session token contains a control character"
    );
    Ok(Arc::new(AwsCredential {
        key_id: id.into(),
        secret_key: secret.into(),
        token: token.map(Into::into),
    }))
}
