//! Adds `Content-MD5` to uploads, because a bucket with Object Lock refuses those without a checksum.
//!
//! `object_store` offers only the newer `x-amz-checksum-*` headers, which not every S3-compatible store accepts.

use anyhow::Result;
use aws_lc_rs::digest::{self, SHA256};
use base64::prelude::{BASE64_STANDARD, Engine};
use http_body_util::BodyExt;
use md5::{Digest, Md5};
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::HttpRequest;

#[derive(Debug)]
pub(super) struct ContentMd5 {
    pub provider: AwsCredentialProvider,
    pub region: String,
}

impl ContentMd5 {
    /// Adds the header and signs the request again, so that the signature covers it.
    pub async fn add_to(&self, request: &mut HttpRequest) -> Result<()> {
        let (mut md5, mut sha256) = (Md5::new(), digest::Context::new(&SHA256));
        let mut body = request.body().clone();
        while let Some(frame) = body.frame().await {
            if let Some(data) = frame?.data_ref() {
                md5.update(data);
                sha256.update(data);
            }
            // This thread also serves the member's clients.
            tokio::task::yield_now().await;
        }
        let value = BASE64_STANDARD.encode(md5.finalize()).parse()?;
        request.headers_mut().insert("content-md5", value);
        let credential = self.provider.get_credential().await?;
        let authorizer = AwsAuthorizer::new(&credential, "s3", &self.region);
        Ok(authorizer.try_authorize(request, Some(sha256.finish().as_ref()))?)
    }
}
