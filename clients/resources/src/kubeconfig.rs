//! Loads the kubeconfig by kubectl's rules, and builds a kube-rs client from it.

use std::env;
use std::path::PathBuf;
use std::time::Duration;

use http::Uri;
use kube::Config;
use kube::client::AuthError;
use kube::config::{ExecAuthCluster, Kubeconfig, KubeconfigError};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use crate::error::ClientError;
use crate::proxy::proxy_for;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// An exec plugin has no timeout, because it may wait for a login in the browser.
const SLOW_PLUGIN_NOTICE: Duration = Duration::from_secs(8);

/// Selects a cluster and a user.
#[derive(Clone, Debug, Default)]
pub struct KubeOptions {
    /// The default is `KUBECONFIG`, else `~/.kube/config`, else the pod's ServiceAccount.
    pub kubeconfig: Option<PathBuf>,
    /// The default is the current context.
    pub context: Option<String>,
}

/// A client, and a description of its server for error messages.
pub(crate) async fn connect(
    options: &KubeOptions,
    warn: fn(&str),
) -> Result<(kube::Client, String), ClientError> {
    let mut config = load(options)?;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    let mut server = format!("Kubernetes at {}", address(&config.cluster_url));
    if let Some(proxy) = &config.proxy_url {
        server += &format!(" through the proxy {}", address(proxy));
    }
    let exec = config.auth_info.exec.clone();
    let (command, hint) = exec
        .map(|exec| (exec.command, exec.install_hint))
        .unwrap_or_default();
    let mut building = tokio::task::spawn_blocking(|| kube::Client::try_from(config));
    let built = match tokio::time::timeout(SLOW_PLUGIN_NOTICE, &mut building).await {
        Ok(built) => built,
        Err(_) => {
            if let Some(command) = &command {
                warn(&format!(
                    "waiting for the kubeconfig's exec plugin `{command}`"
                ));
            }
            building.await
        }
    };
    match built.map_err(unusable)? {
        Ok(client) => Ok((client, server)),
        Err(kube::Error::Auth(AuthError::AuthExecStart(cause))) => {
            Err(ClientError::Config(format!(
                "cannot run the kubeconfig's exec plugin `{}`: {cause}; {}",
                command.unwrap_or_default(),
                hint.as_deref().unwrap_or("install it")
            )))
        }
        Err(kube::Error::Auth(error)) => Err(ClientError::credentials(&error)),
        Err(error) => Err(unusable(error)),
    }
}

/// The host and port, without a password.
fn address(uri: &Uri) -> &str {
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    authority
        .rsplit_once('@')
        .map_or(authority, |(_, rest)| rest)
}

fn load(options: &KubeOptions) -> Result<Config, ClientError> {
    let listed = env::var_os("KUBECONFIG").filter(|list| !list.is_empty());
    let paths = match (&options.kubeconfig, listed) {
        (Some(path), _) => vec![path.clone()],
        (None, Some(list)) => env::split_paths(&list).collect(),
        (None, None) => Vec::from_iter(env::home_dir().map(|home| home.join(".kube/config"))),
    };
    let merged = merge(&paths, options.kubeconfig.is_some())?;
    let context = options.context.as_ref().filter(|name| !name.is_empty());
    if let Some(context) = context.or(merged.current_context.as_ref()) {
        return resolve(&merged, context);
    }
    if !merged.contexts.is_empty() {
        return Err(choose_context(&merged, "no current context"));
    }
    if options.kubeconfig.is_none() && env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
        return Config::incluster().map_err(|error| {
            ClientError::Config(format!(
                "there is no kubeconfig, and the pod's ServiceAccount is unusable: {error}"
            ))
        });
    }
    Err(ClientError::Config(format!(
        "found no kubeconfig with a context at {paths:?}; set KUBECONFIG or --kubeconfig"
    )))
}

/// The first file that sets a value wins. A missing file is skipped unless it `is_required`.
fn merge(paths: &[PathBuf], is_required: bool) -> Result<Kubeconfig, ClientError> {
    let mut merged = Kubeconfig::default();
    for path in paths
        .iter()
        .filter(|path| is_required || !matches!(path.try_exists(), Ok(false)))
    {
        let mut next = Kubeconfig::read_from(path).map_err(|error| match error {
            // The parser's message quotes nearby lines, which may hold a token.
            KubeconfigError::Parse(error) => {
                let line = error.location().map(|at| format!(" at line {}", at.line()));
                unusable(format!(
                    "{} is malformed{}",
                    path.display(),
                    line.unwrap_or_default()
                ))
            }
            KubeconfigError::ReadConfig(cause, _) => {
                unusable(format!("{}: {cause}", path.display()))
            }
            other => unusable(other),
        })?;
        // kubectl writes an unset context as "".
        next.current_context.take_if(|name| name.is_empty());
        merged = merged.merge(next).map_err(unusable)?;
    }
    Ok(merged)
}

/// Replaces `Config::from_custom_kubeconfig`, which fails on values of `NO_PROXY` that kubectl
/// accepts.
fn resolve(file: &Kubeconfig, name: &str) -> Result<Config, ClientError> {
    let context = file.contexts.iter().find(|it| it.name == name);
    let context = context
        .and_then(|it| it.context.as_ref())
        .ok_or_else(|| choose_context(file, &format!("no context `{name}`")))?;
    let cluster = file.clusters.iter().find(|it| it.name == context.cluster);
    let cluster = cluster
        .and_then(|it| it.cluster.as_ref())
        .ok_or_else(|| unusable(format!("it has no cluster `{}`", context.cluster)))?;
    let server = cluster
        .server
        .as_ref()
        .and_then(|url| url.parse::<Uri>().ok());
    let server = server.filter(|url| url.scheme().is_some()).ok_or_else(|| {
        unusable(format!(
            "the server of cluster `{}` is not a URL",
            context.cluster
        ))
    })?;

    let mut config = Config::new(server);
    config.proxy_url = proxy_for(&config.cluster_url, cluster.proxy_url.as_deref(), |name| {
        env::var(name).ok()
    })?;
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify == Some(true);
    config.tls_server_name = cluster.tls_server_name.clone();
    if let Some(namespace) = context.namespace.clone().filter(|name| !name.is_empty()) {
        config.default_namespace = namespace;
    }
    // The conversion reads the CA, from the kubeconfig or from its file.
    let loaded = ExecAuthCluster::try_from(cluster).map_err(unusable)?;
    if let Some(pem) = &loaded.certificate_authority_data {
        let certificates =
            CertificateDer::pem_slice_iter(pem).map(|der| der.map(|der| der.to_vec()));
        config.root_cert = Some(certificates.collect::<Result<_, _>>().map_err(unusable)?);
    }
    let user = file
        .auth_infos
        .iter()
        .find(|it| Some(&it.name) == context.user.as_ref());
    config.auth_info = user.and_then(|it| it.auth_info.clone()).unwrap_or_default();
    if let Some(exec) = &mut config.auth_info.exec {
        exec.cluster = exec.provide_cluster_info.then_some(loaded);
    }
    Ok(config)
}

fn choose_context(file: &Kubeconfig, problem: &str) -> ClientError {
    let names: Vec<&str> = file.contexts.iter().map(|it| it.name.as_str()).collect();
    let advice = if names.is_empty() {
        "set KUBECONFIG or --kubeconfig".to_owned()
    } else {
        format!("set --context to one of {}", names.join(", "))
    };
    ClientError::Config(format!("the kubeconfig has {problem}; {advice}"))
}

fn unusable(cause: impl std::fmt::Display) -> ClientError {
    ClientError::Config(format!("cannot use the kubeconfig: {cause}"))
}
