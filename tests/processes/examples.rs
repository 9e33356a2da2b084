//! Test fixture: runs the example of each stateful kind under `quorate up`.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_testkit::Up;
use serde_json::Value;

use crate::local_host::DEADLINE;
use crate::test_lock::{lock_machine, quorate};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// One member of a kind's example.
pub struct Target {
    pub app: &'static str,
    pub host: String,
    /// The URL of its HTTP API.
    pub url: String,
    /// The names and numbers of its ports.
    pub ports: Vec<(&'static str, i32)>,
    /// A bearer token, if the example has tenants.
    pub token: Option<String>,
}

/// Starts a kind's example, such as that of `kv-store`, and waits until it is Ready.
pub fn start_example(app: &str, folder: &Path) -> Result<Up> {
    let example = format!("{ROOT}/examples/{app}.yaml");
    let up = Up::start(&quorate(), &folder.join("state"), &["-f", &example])?;
    up.wait_ready(&app.replace('-', ""), "demo", DEADLINE)?;
    Ok(up)
}

/// Starts the example of each kind in turn, and runs `test` in a temporary folder.
/// `QUORATE_OPENAPI_KIND`, such as `kv-store`, selects one kind.
pub fn for_each_kind(mut test: impl FnMut(&Target, &Path) -> Result<()>) -> Result<()> {
    let _lock = lock_machine();
    let mut kinds = Vec::from_iter(quorate_plan::stateful_kinds());
    if let Ok(app) = std::env::var("QUORATE_OPENAPI_KIND") {
        kinds.retain(|kind| app == kind.kind_names().app);
        ensure!(!kinds.is_empty(), "no kind is named {app}");
    }
    for kind in kinds {
        let (names, folder) = (kind.kind_names(), tempfile::tempdir()?);
        let (app, resource) = (names.app, names.app.replace('-', ""));
        let up = start_example(app, folder.path())?;

        let port = |name| names.ports.iter().find(|port| port.name == name);
        let port = port("http").or(port("client")).context("no HTTP port")?;
        let endpoint = up.endpoints(&resource, "demo")?.remove(0);
        let host = endpoint.rsplit([':', '/']).nth(1).context("no host")?;
        let url = format!("http://{host}:{}", port.number);
        let secret = up.get("secret", &format!("demo-{}-tenant-default", names.tag));
        let token = secret.ok().as_ref().map(token).transpose()?;
        test(
            &Target {
                app,
                host: host.into(),
                url,
                ports: names.ports.iter().map(|it| (it.name, it.number)).collect(),
                token,
            },
            folder.path(),
        )
        .context(app)?;
        up.ensure_no_restarts()?;
    }
    Ok(())
}

fn token(secret: &Value) -> Result<String> {
    let encoded = secret["data"]["token"].as_str().context("no token")?;
    Ok(String::from_utf8(BASE64_STANDARD.decode(encoded)?)?)
}
