//! The Service Binding of a JobQueue.

use quorate_wire::job_queue::TENANT_TOKEN_PREFIX;

use crate::DependencyReader;
use crate::binding::{Auth, BindingSpec, Protocol, Request};
use crate::pool::TokenSecret;

pub(super) const BINDING: BindingSpec = BindingSpec {
    ports: &[("client", Protocol::Http)],
    options: &["tenant"],
    authenticate,
};

fn authenticate(request: &Request<'_>, reader: &mut DependencyReader<'_>) -> Result<Auth, String> {
    let tenants = request.spec["tenants"].as_array().into_iter().flatten();
    let wanted = request.login.tenant;
    let name = tenants
        .filter_map(|tenant| tenant["name"].as_str())
        .find(|name| wanted.is_none_or(|wanted| wanted == *name))
        .ok_or_else(|| format!("it has no tenant {}", wanted.unwrap_or_default()))?;
    let principal = format!("{TENANT_TOKEN_PREFIX}{name}");
    let secret = TokenSecret::named(&request.pools[0], &principal);
    Ok(Auth::Tenant {
        name: name.into(),
        principal,
        token: reader.secret_text(secret.name(), "token")?,
    })
}
