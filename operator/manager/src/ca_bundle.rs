//! Keeps a CA that cert-manager replaced in the clients' bundle, because members serve its certificate until the kubelet updates
//! their Secret. The old CA is kept in memory: reading it back from the ConfigMap would also preserve an edit.

use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Secret;

/// Far longer than the kubelet needs, but a CA that was withdrawn must not stay trusted until it expires.
const OVERLAP: Duration = Duration::from_secs(3600);

/// The recent values of a Secret's `ca.crt`.
#[derive(Default)]
pub(crate) struct CaBundle {
    current: Option<Vec<u8>>,
    /// Each with the time of its replacement.
    replaced: Vec<(Vec<u8>, Instant)>,
}

impl CaBundle {
    /// Records the Secret's `ca.crt`, and appends the recently replaced ones to it.
    pub fn with_replaced(&mut self, mut secret: Secret, now: Instant) -> Secret {
        if let Some(pem) = secret.data.as_mut().and_then(|data| data.get_mut("ca.crt")) {
            self.replaced
                .extend(self.current.replace(pem.0.clone()).map(|old| (old, now)));
            self.replaced
                .retain(|(old, at)| *old != pem.0 && now < *at + OVERLAP);
            for (old, _) in &self.replaced {
                pem.0.push(b'\n');
                pem.0.extend(old);
            }
        }
        secret
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;

    use super::*;

    #[test]
    fn a_replaced_ca_stays_for_an_hour() {
        let (mut bundle, start) = (CaBundle::default(), Instant::now());
        let secret = |pem: &str| Secret {
            data: Some([("ca.crt".into(), ByteString(pem.into()))].into()),
            ..Secret::default()
        };
        for (minute, pem, expected) in [
            (0, "a", "a"),
            (1, "a", "a"),
            (100, "b", "b\na"),
            (159, "b", "b\na"),
            (160, "b", "b"),
        ] {
            let now = start + Duration::from_mins(minute);
            assert_eq!(bundle.with_replaced(secret(pem), now), secret(expected));
        }
    }
}
