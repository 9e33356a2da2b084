//! The Secrets of the operator simulation, and the two issuers of managed certificates. Nothing is
//! encrypted: `tls.crt` holds the name of the CA that signed it, and `ca.crt` one name per line.

use std::collections::BTreeMap;
use std::convert::Infallible;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use quorate_engine::{HostError, IssuedSecret, renewed_secret};
use quorate_plan::ManagedCertificate;
use serde_json::{Value, json};

/// The start of the names of the operator's own CAs. Each new Secret gets another CA.
pub(super) const OPERATOR_CA: &str = "operator-";

/// How long cert-manager takes to issue a certificate, in milliseconds.
const ISSUE_DELAY: i64 = 2500;

/// Text by key or file name.
pub(super) type Files = BTreeMap<String, String>;

#[derive(Clone)]
struct Stored {
    secret: Secret,
    json: Value,
    /// What the operator reads instead, and until when. It polls a user's Secret.
    cached: Option<(i64, Value)>,
}

#[derive(Clone, Default)]
pub(super) struct Secrets {
    stored: BTreeMap<String, Stored>,
    /// The cert-manager Certificates, with the time from which each has its Secret.
    certificates: BTreeMap<String, (i64, Value)>,
    /// Increases whenever a Secret or a ConfigMap reads differently.
    pub version: u64,
}

impl Secrets {
    pub fn get(&self, name: &str) -> Option<&Secret> {
        Some(&self.stored.get(name)?.secret)
    }

    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.stored.keys()
    }

    pub fn files(&self, name: &str) -> Option<Files> {
        let data = self.get(name)?.data.iter().flatten();
        let text = |bytes: &ByteString| String::from_utf8_lossy(&bytes.0).into_owned();
        Some(data.map(|(key, it)| (key.clone(), text(it))).collect())
    }

    /// A Secret as the operator reads it.
    pub fn read(&self, name: &str) -> Option<&Value> {
        let stored = self.stored.get(name)?;
        Some(stored.cached.as_ref().map_or(&stored.json, |(_, old)| old))
    }

    pub fn certificate(&self, name: &str) -> Option<&Value> {
        Some(&self.certificates.get(name)?.1)
    }

    /// Creates or replaces a Secret, and returns the stored object.
    pub fn write(&mut self, mut secret: Secret) -> Value {
        self.version += 1;
        let metadata = &mut secret.metadata;
        let uid = format!("secret-{}", self.version);
        metadata.uid.get_or_insert(uid);
        metadata.resource_version = Some(self.version.to_string());
        let name = metadata.name.clone().expect("a Secret has a name");
        let json = json!(secret);
        let stored = Stored {
            secret,
            json: json.clone(),
            cached: None,
        };
        self.stored.insert(name, stored);
        json
    }

    /// Creates a user's Secret unless it exists.
    pub fn create(&mut self, name: &str, data: impl IntoIterator<Item = (String, Vec<u8>)>) {
        if self.get(name).is_none() {
            self.write(new_secret(name, data));
        }
    }

    /// Replaces every value of a Secret. The operator sees that from `polled_at` on.
    pub fn edit(&mut self, name: &str, text: &str, polled_at: i64) {
        let old = self.stored.remove(name).expect("the Secret exists");
        let mut secret = old.secret;
        for value in secret.data.iter_mut().flat_map(BTreeMap::values_mut) {
            *value = ByteString(text.into());
        }
        self.write(secret);
        let stored = self.stored.get_mut(name).expect("it was just written");
        stored.cached = old.cached.or(Some((polled_at, old.json)));
    }

    /// Deletes a Secret or a Certificate, if it has this UID.
    pub fn delete(&mut self, kind: &str, name: &str, uid: &str) -> Option<()> {
        self.version += 1;
        let has_uid = |object: &&Value| object["metadata"]["uid"] == uid;
        if kind == "Certificate" {
            self.certificate(name).filter(has_uid)?;
            self.certificates.remove(name).map(drop)
        } else {
            self.read(name).filter(has_uid)?;
            self.stored.remove(name).map(drop)
        }
    }

    /// Deletes the Secrets that a deleted resource owned, as the garbage collector does.
    pub fn delete_owned(&mut self) {
        self.version += 1;
        self.stored.retain(|_, it| {
            let owners = it.secret.metadata.owner_references.as_ref();
            owners.is_none_or(Vec::is_empty)
        });
    }

    /// Whether [`Self::issue`] would write nothing.
    pub fn is_issued(&self, certificate: &ManagedCertificate) -> bool {
        match certificate.cert_manager_certificate() {
            Some(wanted) => self
                .certificate(&certificate.name)
                .is_some_and(|live| live["spec"] == wanted["spec"]),
            None => self.get(&certificate.name).is_some(),
        }
    }

    /// Creates a certificate's Secret, or asks cert-manager for it.
    pub fn issue(
        &mut self,
        certificate: &ManagedCertificate,
        now: Timestamp,
    ) -> Result<Option<IssuedSecret>, HostError> {
        let (name, is_issued) = (&certificate.name, self.is_issued(certificate));
        if let Some(mut wanted) = certificate.cert_manager_certificate() {
            if !is_issued {
                self.version += 1;
                wanted["metadata"]["uid"] = json!(format!("certificate-{}", self.version));
                let due = now.as_millisecond() + ISSUE_DELAY;
                self.certificates.insert(name.clone(), (due, wanted));
            }
            return Ok(self.get(name).map(|secret| IssuedSecret {
                secret: secret.clone(),
                next_change: None,
            }));
        }
        let ca = format!("{OPERATOR_CA}{}", self.version);
        let issued = renewed_secret(certificate, self.get(name), now, |live, request, now| {
            let data = live.cloned().unwrap_or_else(|| signed_by(&ca));
            Ok::<_, Infallible>((data, now + request.lifetime_seconds / 2))
        })?;
        if !is_issued {
            self.write(issued.secret.clone());
        }
        Ok(Some(issued))
    }

    /// Runs cert-manager, and the operator's polls.
    pub fn step(&mut self, now: i64) {
        for stored in self.stored.values_mut() {
            let expired = stored.cached.take_if(|(until, _)| *until <= now);
            self.version += u64::from(expired.is_some());
        }
        let due = self.certificates.iter().filter(|(_, (at, _))| *at <= now);
        let issued = due.filter_map(|(name, (_, certificate))| {
            let ca = certificate["spec"]["issuerRef"]["name"].as_str()?;
            if self.files(name).is_some_and(|it| it["tls.crt"] == ca) {
                return None;
            }
            let mut secret = new_secret(name, signed_by(ca));
            let annotation = ("cert-manager.io/certificate-name".into(), name.clone());
            secret.metadata.annotations = Some([annotation].into());
            Some(secret)
        });
        for secret in Vec::from_iter(issued) {
            self.write(secret);
        }
    }
}

/// The data of a TLS Secret.
pub(super) fn signed_by(ca: &str) -> BTreeMap<String, Vec<u8>> {
    let keys = ["ca.crt", "tls.crt", "tls.key"];
    keys.map(|key| (key.into(), ca.into())).into()
}

fn new_secret(name: &str, data: impl IntoIterator<Item = (String, Vec<u8>)>) -> Secret {
    let data = data.into_iter().map(|(key, it)| (key, ByteString(it)));
    Secret {
        metadata: ObjectMeta {
            name: Some(name.into()),
            ..ObjectMeta::default()
        },
        data: Some(data.collect()),
        ..Secret::default()
    }
}
