//! The bundle with the CAs of two issuers, and how pods mount it.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{Pod, Secret, Volume};

use super::state::{TlsState, VOLUME};
use crate::binding::CA_ENTRY;
use crate::pool::build::projection;
use crate::{DependencyReader, Pool};

/// The CAs of both issuers. They are sorted, so that switching sides restarts no client.
pub(super) fn authorities(
    state: &TlsState,
    reader: &mut DependencyReader<'_>,
) -> Option<[String; 2]> {
    let sides = state.issuers()?;
    let [active, standby] = sides.map(|it| reader.secret_text(&it.secret, CA_ENTRY).ok());
    let mut both = [active?, standby?];
    both.sort();
    Some(both)
}

/// The bundle's Secret. It is not deleted afterwards, because a late client may still mount it.
pub(crate) fn bundle(pool: &Pool, reader: &mut DependencyReader<'_>) -> Option<Secret> {
    let pem = authorities(&pool.tls_state, reader)?.join("\n") + "\n";
    Some(Secret {
        metadata: pool.owner.meta(pool.tls_state.bundle_name(), "certificate"),
        data: Some([(CA_ENTRY.into(), ByteString(pem.into()))].into()),
        ..Secret::default()
    })
}

/// The active certificate with the bundle as its `ca.crt`, while both issuers are trusted.
pub(crate) fn volume(pool: &Pool) -> Option<Volume> {
    let mut files = vec![(pool.tls_state.bundle()?, CA_ENTRY, CA_ENTRY)];
    if !pool.credentials.runs_user_code {
        let secret = pool.tls_state.secret()?;
        files.extend(["tls.crt", "tls.key"].map(|key| (secret.to_owned(), key, key)));
    }
    Some(Volume {
        name: VOLUME.into(),
        projected: Some(projection(files.into_iter())),
        ..Volume::default()
    })
}

/// The Secret with which the operator calls a pod's admin port; `None` for plaintext. Pods differ
/// during a change. `active` is [`TlsState::secret`].
pub fn admin_secret_name<'a>(pod: &'a Pod, active: Option<&'a str>) -> Option<&'a str> {
    let mut volumes = pod.spec.as_ref()?.volumes.iter().flatten();
    let volume = volumes.find(|volume| volume.name == VOLUME)?;
    match &volume.projected {
        Some(files) => Some(&files.sources.as_ref()?.last()?.secret.as_ref()?.name),
        // The pod's own Secret may have been deleted in favour of one with the same CA.
        None => active.or(volume.secret.as_ref()?.secret_name.as_deref()),
    }
}
