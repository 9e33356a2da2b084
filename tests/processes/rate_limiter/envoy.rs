//! Tests a RateLimiter with a real Envoy and its rate limit filter, in front of a real upstream.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_testkit::rate_limiter::{envoy, envoy_tools};
use quorate_testkit::{Credentials, Up, condition};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{DEADLINE, KIND, remaining, sh, write_manifest};
use crate::test_lock::{lock_machine, quorate};

const CONFIGURATION: &str = include_str!("testdata/envoy.yaml");
const SHOP: &str = "http://127.78.4.1:10000/shop.txt";

/// Parses a header value with http_sfv as a list of strings with parameters, and prints it.
const PARSE: &str = "import sys, http_sfv
parsed = http_sfv.List()
parsed.parse(sys.argv[1].encode())
print([(item.value, dict(item.params)) for item in parsed])";

/// Stopped when dropped.
struct Running(Child);

impl Running {
    fn start(command: &mut Command) -> Result<Self> {
        let program = command.get_program().to_owned();
        let child = command.stdin(Stdio::null()).stderr(Stdio::null()).spawn();
        let child = child.with_context(|| format!("cannot run {}", program.display()))?;
        Ok(Self(child))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn python(folder: &str, program: &str, argument: &str) -> Result<String> {
    let mut python = Command::new("python3");
    let python = python.env("PYTHONPATH", folder);
    let output = python.args(["-c", program, argument]).output()?;
    let printed = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program}: {printed}");
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// The status and headers of the response to this user's request.
fn get_as_user(user: &str) -> Result<(String, Vec<(String, String)>)> {
    get(SHOP, user)
}

/// The status and the headers of a response. The shell expands `user`.
fn get(url: &str, user: &str) -> Result<(String, Vec<(String, String)>)> {
    let printed = sh(&format!(r#"curl -sS -i -H "x-user: {user}" {url}"#))?;
    let mut lines = printed.lines().map(str::trim);
    let status = lines.next().and_then(|line| line.split(' ').nth(1));
    let status = status.context("no status")?.to_owned();
    let headers = lines.map_while(|line| line.split_once(": "));
    let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned()));
    Ok((status, headers.collect()))
}

/// Starts Envoy with the configuration in the RateLimiter's page. Only its addresses and the CA's path are changed.
fn start(folder: &Path, up: &Up, password: &str) -> Result<(String, [Running; 2])> {
    let limiter = format!("address: {}", up.members()?[0].address);
    let ca = up.credentials(KIND, "demo")?.ca_file.context("no CA")?;
    let page = std::fs::read_to_string("../docs/kinds/rate-limiter/compatibility.md")?;
    let mut blocks = page.split("```yaml\n");
    let block = blocks.find(|block| block.starts_with("# envoy.yaml\n"));
    let block = block.and_then(|block| block.split("```").next());
    let mut configuration = block.context("the page has no envoy.yaml")?.to_owned();
    for (documented, local) in [
        ("0.0.0.0", "127.78.4.1"),
        ("shop.default.svc", "127.78.4.1"),
        ("address: demo-rlm-client.default.svc", &limiter),
        ("/etc/limiter/ca.crt", &ca.to_string_lossy()),
    ] {
        ensure!(configuration.contains(documented), "no {documented}");
        configuration = configuration.replace(documented, local);
    }
    start_with(folder, &configuration, password)
}

/// Starts a RateLimiter with its generated password and TLS. Returns that password too.
fn start_secure(folder: &Path, spec: &Value) -> Result<(Up, String)> {
    let file = write_manifest(folder, spec)?;
    let up = Up::start_secure(&quorate(), &folder.join("state"), &["-f", &file])?;
    up.wait_ready(KIND, "demo", DEADLINE)?;
    let password = up.credentials(KIND, "demo")?.password;
    Ok((up, password.context("no password")?))
}

fn start_with(
    folder: &Path,
    configuration: &str,
    password: &str,
) -> Result<(String, [Running; 2])> {
    let tools = envoy_tools()?;
    let file = folder.join("envoy.yaml");
    std::fs::write(&file, configuration)?;
    std::fs::write(folder.join("shop.txt"), "open\n")?;
    let mut upstream = Command::new("python3");
    upstream.args(["-m", "http.server", "--bind", "127.78.4.1", "10001"]);
    upstream.arg("--directory").arg(folder);
    let mut proxy = envoy()?;
    proxy.args(["--disable-hot-restart", "--concurrency", "1", "-c"]);
    proxy.arg(file).env("QUORATE_PASSWORD", password);
    let upstream = Running::start(&mut upstream)?;
    Ok((tools, [upstream, Running::start(&mut proxy)?]))
}

#[test]
fn envoy_enforces_the_rules() -> Result<()> {
    quorate_requirements::require!(PIP);
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let rule =
        json!({ "name": "user", "domain": "shop", "by": ["user"], "limit": 3, "unit": "Hour" });
    let spec = json!({ "responseHeaders": true, "rules": [rule] });
    let (mut up, password) = start_secure(folder.path(), &spec)?;
    let (tools, _running) = start(folder.path(), &up, &password)?;
    // A request without a user is not checked.
    up.wait("Envoy proxies to the upstream", DEADLINE, || {
        Ok(sh(&format!("curl -sS {SHOP}"))? == "open\n")
    })?;
    let responses = (0..5)
        .map(|_| get_as_user("ann"))
        .collect::<Result<Vec<_>>>()?;
    let statuses: Vec<_> = responses
        .iter()
        .map(|(status, _)| status.as_str())
        .collect();
    ensure!(
        statuses == ["200", "200", "200", "429", "429"],
        "{responses:?}"
    );
    ensure!(
        get_as_user("bob")?.0 == "200",
        "each user has a separate limit"
    );

    // Clients get Envoy's own older headers, and those that the limiter adds.
    let (_, first) = &responses[0];
    let header = |name: &str| {
        let found = first.iter().find(|(it, _)| it == name);
        let found = found.map(|(_, value)| value.as_str());
        found.with_context(|| format!("no {name} in {first:?}"))
    };
    ensure!(header("x-ratelimit-remaining")? == "2", "{first:?}");
    for (name, expected) in [
        ("ratelimit", "[('user', {'r': 2, 't': 1200})]"),
        ("ratelimit-policy", "[('user', {'q': 3, 'w': 3600})]"),
    ] {
        let parsed = python(&tools, PARSE, header(name)?)?;
        ensure!(parsed == expected, "{name}: {parsed}");
    }

    // Only the administrator may see who was limited.
    let (url, token) = (
        &up.endpoints(KIND, "demo")?[0],
        up.secret("demo-rlm-admin-token")?,
    );
    let limited_keys = |secret: &str| {
        let credentials = Credentials {
            password: Some(secret.to_owned()),
            ..up.credentials(KIND, "demo")?
        };
        let options = credentials.curl_options();
        sh(&format!("curl -sS {options} {url}/api/v1/limited-keys"))
    };
    let (refused, listed) = (limited_keys(&password)?, limited_keys(&token["token"])?);
    ensure!(
        refused.contains("401") && !refused.contains("\"ann\""),
        "{refused}"
    );
    ensure!(listed.contains("\"ann\""), "{listed}");
    let ended = up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    Ok(())
}

#[test]
#[ignore = "refusals are reported after 15 seconds: make soak PART=processes/rate-limiter"]
fn an_envoy_with_a_wrong_password_is_reported_until_it_stops() -> Result<()> {
    quorate_requirements::require!(PIP);
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let (up, _) = start_secure(folder.path(), &json!({}))?;
    let running = start(folder.path(), &up, "outdated")?;
    let is_reported = || -> Result<bool> {
        let resource = up.get(KIND, "demo")?;
        Ok(condition(&resource, "Degraded").is_some_and(|it| it.1 == "ClientsDenied"))
    };
    up.wait("the refusals are reported", DEADLINE, || {
        get_as_user("ann")?;
        is_reported()
    })?;
    up.wait_ready(KIND, "demo", DEADLINE)?;
    drop(running);
    up.wait("the report ends", DEADLINE, || Ok(!is_reported()?))
}

/// Istio builds such a cluster for a port that does not declare gRPC.
#[test]
#[ignore = "refusals are reported after 15 seconds: make soak PART=processes/rate-limiter"]
fn an_envoy_that_calls_over_http1_is_reported() -> Result<()> {
    quorate_requirements::require!(PIP);
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let up = super::start(folder.path(), &json!({}))?;
    let member = up.members()?.remove(0).address;
    let configuration = CONFIGURATION.replace("LIMITER", &member.to_string());
    let mut configuration: Value = serde_saphyr::from_str(&configuration)?;
    let cluster = &mut configuration["static_resources"]["clusters"][1];
    *cluster = json!({ "name": "limiter", "load_assignment": cluster["load_assignment"].take() });
    let _running = start_with(folder.path(), &configuration.to_string(), "")?;
    up.wait("the calls are reported", DEADLINE, || {
        get_as_user("ann")?;
        let resource = up.get(KIND, "demo")?;
        let degraded = condition(&resource, "Degraded");
        Ok(degraded.is_some_and(|it| it.1 == "ClientsDenied" && it.2.contains("HTTP/1.1")))
    })
}

#[test]
fn token_budgets_shared_counters_subnets_and_odd_headers_are_limited() -> Result<()> {
    quorate_requirements::require!(PIP);
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let subnet = json!({ "key": "masked_remote_address", "network": "127.0.0.0/8" });
    let rules = json!([
        { "name": "tokens", "by": ["tokens"], "limit": 1000, "unit": "Hour", "overdraft": true },
        { "name": "group", "by": ["group"], "limit": 2, "unit": "Hour" },
        { "name": "trial", "by": ["group"], "limit": 9, "mode": "Shadow", "replaces": ["group"] },
        { "name": "subnet", "when": [subnet], "limit": 2, "unit": "Hour" },
        { "name": "user", "by": ["user"], "limit": 2, "unit": "Minute", "every": 10 },
    ]);
    let spec = json!({ "responseHeaders": true, "rules": rules });
    let up = super::start(folder.path(), &spec)?;
    let member = up.members()?.remove(0).address;
    let configuration = CONFIGURATION.replace("LIMITER", &member.to_string());
    let _running = start_with(folder.path(), &configuration, "")?;
    up.wait("Envoy serves the upstream", DEADLINE, || {
        Ok(sh(&format!("curl -sS {SHOP}"))? == "open\n")
    })?;
    let url = |path: &str| SHOP.replace("shop.txt", path);

    // Envoy reports each cost after the response, so the test waits for it.
    for at_most in [500, 0] {
        ensure!(get(&url("tokens"), "ann")?.0 == "200");
        up.wait("the tokens are charged", DEADLINE, || {
            let left = remaining(&format!("http://{member}:8081"), "tokens", "ann")?;
            Ok(left.is_some_and(|left| left <= at_most))
        })?;
    }
    ensure!(get(&url("tokens"), "ann")?.0 == "429");

    for (path, user) in [
        ("group", "ann"),
        ("masked", "ann"),
        ("shop.txt", r"$(printf 'a\377')"),
        ("shop.txt", r"$(printf 'a\376')"),
    ] {
        let statuses = (0..3).map(|_| Ok(get(&url(path), user)?.0));
        let statuses = statuses.collect::<Result<Vec<_>>>()?;
        ensure!(
            statuses == ["200", "200", "429"],
            "{path} {user}: {statuses:?}"
        );
    }

    // Two descriptors with this value exceed `maxRequestBytes`. A failed call would give 500 here, and 200 by default.
    let (status, _) = get(&url("group"), &"x".repeat(40_000))?;
    ensure!(status == "429", "an oversized request: {status}");

    let (_, headers) = get_as_user("bob")?;
    let limit = (
        "x-ratelimit-limit".to_owned(),
        r#"2, 2;w=600;name="user""#.to_owned(),
    );
    ensure!(headers.contains(&limit), "{headers:?}");
    Ok(())
}
