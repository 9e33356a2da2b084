//! Reads the `OTEL_*` variables, and refuses the values that the SDK would silently replace.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use http::{HeaderName, HeaderValue, Uri};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// The exporter settings that the SDK leaves to its HTTP client.
#[derive(Debug)]
pub(crate) struct Config {
    pub url: String,
    pub timeout: Duration,
    pub ca_file: Option<String>,
    /// The files of the client's certificate and key.
    pub identity: Option<(String, String)>,
}

impl Config {
    /// Returns `None` if export is off. Errors never quote the endpoint or the headers, which may
    /// hold credentials.
    pub fn read(variable: impl Fn(&str) -> Option<String>) -> Result<Option<Self>> {
        let get = |name: &str| variable(name).filter(|value| !value.is_empty());
        let otlp = |suffix: &str| {
            ["TRACES_", ""].into_iter().find_map(|signal| {
                let name = format!("OTEL_EXPORTER_OTLP_{signal}{suffix}");
                get(&name).map(|value| (name, value))
            })
        };
        if get("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        let (name, mut url) = match (get("OTEL_TRACES_EXPORTER").as_deref(), otlp("ENDPOINT")) {
            (Some("none"), _) | (None, None) => return Ok(None),
            (None | Some("otlp"), Some(endpoint)) => endpoint,
            (Some("otlp"), None) => (String::new(), "http://localhost:4318".into()),
            (Some(other), _) => bail!("OTEL_TRACES_EXPORTER is {other}; set it to otlp or none"),
        };
        if let Some((name, protocol)) = otlp("PROTOCOL") {
            ensure!(
                protocol == "http/protobuf",
                "{name} is {protocol}, but only http/protobuf is supported; set that, and use the \
                 collector's OTLP/HTTP port, usually 4318"
            );
        }
        ensure!(
            is_http_url(&url),
            "{name} must be http[s]://HOST[:PORT][/PATH], without a user or password"
        );
        if !name.contains("TRACES") {
            url = format!("{}/v1/traces", url.trim_end_matches('/'));
        }
        if let Some((name, headers)) = otlp("HEADERS") {
            ensure!(
                headers.trim().split_terminator(',').all(is_header),
                "{name} must be NAME=VALUE pairs, separated by commas"
            );
        }
        if let Some(sampler) = get("OTEL_TRACES_SAMPLER") {
            check_sampler(&sampler, get("OTEL_TRACES_SAMPLER_ARG"))?;
        }
        let timeout =
            match otlp("TIMEOUT") {
                None => DEFAULT_TIMEOUT,
                Some((name, text)) => {
                    let millis = text.parse().ok().filter(|millis| *millis > 0);
                    Duration::from_millis(millis.with_context(|| {
                        format!("{name} must be a positive number of milliseconds")
                    })?)
                }
            };
        let identity = match (otlp("CLIENT_CERTIFICATE"), otlp("CLIENT_KEY")) {
            (Some((_, certificate)), Some((_, key))) => Some((certificate, key)),
            (None, None) => None,
            _ => bail!(
                "set both OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY"
            ),
        };
        Ok(Some(Self {
            url,
            timeout,
            ca_file: otlp("CERTIFICATE").map(|(_, file)| file),
            identity,
        }))
    }
}

fn is_http_url(text: &str) -> bool {
    text.parse::<Uri>().is_ok_and(|url| {
        matches!(url.scheme_str(), Some("http" | "https"))
            && url.authority().is_some_and(|it| !it.as_str().contains('@'))
    })
}

fn is_header(pair: &str) -> bool {
    pair.split_once('=').is_some_and(|(name, value)| {
        name.trim().parse::<HeaderName>().is_ok() && value.trim().parse::<HeaderValue>().is_ok()
    })
}

fn check_sampler(sampler: &str, argument: Option<String>) -> Result<()> {
    match sampler.strip_prefix("parentbased_").unwrap_or(sampler) {
        "always_on" | "always_off" => {}
        "traceidratio" => ensure!(
            argument.is_none_or(|it| it.parse().is_ok_and(|it: f64| (0.0..=1.0).contains(&it))),
            "OTEL_TRACES_SAMPLER_ARG must be a number from 0 to 1"
        ),
        _ => bail!(
            "OTEL_TRACES_SAMPLER is {sampler}; use always_on, always_off or traceidratio, with or \
             without the prefix parentbased_"
        ),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads `NAME=VALUE` words, with names that lack their common prefix. The first one wins.
    fn read(variables: &str) -> Result<Option<Config>> {
        Config::read(|name| {
            let name = name.replace("OTEL_", "").replace("EXPORTER_OTLP_", "") + "=";
            variables
                .split(' ')
                .find_map(|it| Some(it.strip_prefix(&name)?.to_owned()))
        })
    }

    #[test]
    fn an_endpoint_turns_export_on() {
        for (variables, url) in [
            ("", None),
            ("ENDPOINT= PROTOCOL=grpc", None),
            ("ENDPOINT=http://c SDK_DISABLED=TRUE", None),
            ("ENDPOINT=http://c TRACES_EXPORTER=none", None),
            (
                "ENDPOINT=https://c/a/ HEADERS=a=b,c=d=\n",
                Some("https://c/a/v1/traces"),
            ),
            (
                "ENDPOINT=http://c TRACES_ENDPOINT=http://d/x",
                Some("http://d/x"),
            ),
        ] {
            assert_eq!(
                read(variables).unwrap().map(|it| it.url).as_deref(),
                url,
                "{variables}"
            );
        }
    }

    #[test]
    fn unusable_values_are_refused_without_quoting_credentials() {
        for (variables, cause) in [
            ("PROTOCOL=grpc", "only http/protobuf"),
            ("TRACES_PROTOCOL=http/json", "only http/protobuf"),
            ("TRACES_EXPORTER=zipkin", "otlp or none"),
            ("ENDPOINT=c:4318", "http[s]://"),
            ("ENDPOINT=http://u:s3cret@c", "without a user"),
            ("HEADERS=token:s3cret", "NAME=VALUE"),
            ("TRACES_SAMPLER=xray", "always_on"),
            (
                "TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=10",
                "0 to 1",
            ),
            ("TIMEOUT=5s", "milliseconds"),
            ("CLIENT_KEY=key", "set both"),
        ] {
            let error = read(&format!("{variables} ENDPOINT=http://c"))
                .unwrap_err()
                .to_string();
            assert!(
                error.contains(cause) && !error.contains("s3cret"),
                "{error}"
            );
        }
    }
}
