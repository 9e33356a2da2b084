//! Reads the tokens that the operator generates for a JobQueue.

use anyhow::{Context, Result, bail};
use quorate_resource_client::Access;
use quorate_wire::job_queue::{ADMIN_TOKEN, TENANT_TOKEN_PREFIX};

/// The administrator's token, or that of a tenant. The default tenant is the first.
pub async fn token(access: &Access, tenant: Option<&str>, is_admin: bool) -> Result<String> {
    let resource = access.resource();
    let tenant = tenant.or(resource["spec"]["tenants"][0]["name"].as_str());
    let owner = if is_admin {
        ADMIN_TOKEN.into()
    } else {
        format!("{TENANT_TOKEN_PREFIX}{}", tenant.unwrap_or_default())
    };
    let name = resource["metadata"]["name"].as_str().unwrap_or_default();
    let name = format!("{name}-job-{owner}");
    let mut secret = match access.secret(&name).await {
        Err(error) if error.is_not_found() => {
            bail!("there is no Secret {name}; is the tenant in spec.tenants?")
        }
        secret => secret?,
    };
    let token = secret.remove("token");
    let token = token.with_context(|| format!("Secret {name} has no token"))?;
    Ok(String::from_utf8(token)?.trim().to_owned())
}
