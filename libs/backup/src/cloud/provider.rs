//! The credential provider that `object_store` calls for each request, and its error.

use std::sync::Arc;

use object_store::CredentialProvider;

pub(super) type Provider<T> = Arc<dyn CredentialProvider<Credential = T>>;

pub(super) fn credential_error(error: anyhow::Error) -> object_store::Error {
    object_store::Error::Generic {
        store: "credentials",
        source: format!("{error:#}").into(),
    }
}
