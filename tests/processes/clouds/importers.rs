//! Tests that the importers use the system's CAs, a proxy and an AWS profile.

use anyhow::Result;
use serde_json::json;

use crate::local_host::{DEADLINE, LocalHost};

#[test]
#[ignore = "uses mocks: make soak PART=recovery/clouds"]
fn an_import_reaches_its_source_through_a_proxy() -> Result<()> {
    let host = LocalHost::start("KvStore")?;
    host.apply_document(json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache", "metadata": { "name": "demo" }, "spec": {} }))?;
    host.create(json!({ "dynamodb": {} }))?;
    host.up.wait_ready("Cache", "demo", DEADLINE)?;
    let issued = rcgen::generate_simple_self_signed(["source.test".to_owned()])?;
    for (file, content) in [
        ("source.crt", issued.cert.pem()),
        ("source.key", issued.signing_key.serialize_pem()),
        ("proxy.py", include_str!("proxy.py").into()),
        (
            "profiles",
            "[old]\naws_access_key_id = of-profile\naws_secret_access_key = secret".into(),
        ),
    ] {
        std::fs::write(host.folder.path().join(file), content)?;
    }
    let variables =
        "AWS_SHARED_CREDENTIALS_FILE=profiles AWS_CONFIG_FILE=none AWS_EC2_METADATA_DISABLED=true";
    let kv = "kv import --of kvstore/demo --profile old --read-capacity 10 --from";
    let cache = "cache import demo --from";
    for (ca, command, source, expected) in [
        (
            "source.crt",
            kv,
            "https://source.test",
            "of-profile reached / of source.test",
        ),
        (
            "source.crt",
            kv,
            "http://source.test",
            "of-profile reached http://source.test/ of",
        ),
        (
            "source.crt",
            cache,
            "rediss://source.test:6380",
            "reached source.test:6380",
        ),
        ("none", kv, "https://source.test", "UnknownIssuer"),
    ] {
        // A bundle in the user's environment would replace the system's CAs.
        let line = format!(
            "env --unset=AWS_CA_BUNDLE {variables} SSL_CERT_FILE={ca} python3 proxy.py quorate {command} {source}"
        );
        host.fails(&line, expected)?;
    }
    Ok(())
}
