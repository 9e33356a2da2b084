//! The schedulers' API, with the widest token that the user may read.

use std::rc::Rc;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::Request;
use maud::{Html, html};
use quorate_kind_clients::job_queue::token;
use quorate_net_client::http::escape;
use quorate_operations::status::fields::{items, text};
use serde_json::Value;

use crate::page::{Page, status_of};
use crate::widgets::format::counted;
use crate::widgets::{PAGE_SIZE, Tone, notice, pager};

pub struct Api<'a> {
    page: &'a Page,
    login: Rc<Login>,
}

struct Login {
    token: String,
    /// `None` for the administrator.
    tenant: Option<String>,
}

impl<'a> Api<'a> {
    pub async fn new(page: &'a Page) -> Result<Self> {
        let login = page.cached("login", login(page)).await?;
        Ok(Self { page, login })
    }

    /// Says that other tenants are left out, if they are.
    pub fn scope_notice(&self) -> Html {
        html! {
            @if let Some(tenant) = &self.login.tenant {
                (notice(Tone::Info, format!("You cannot read the administrator's token, so this page shows only the tenant {tenant}.")))
            }
        }
    }

    /// The body at `/api/v1/PATH`.
    pub async fn bytes(&self, path: &str) -> Result<Bytes> {
        let http = self.page.http("client").bearer(&self.login.token);
        match http.get(&format!("/api/v1/{path}")).await {
            Err(error) if matches!(status_of(&error), None | Some(503)) => {
                Err(error.context("no leading scheduler responds; the overview shows their state"))
            }
            response => Ok(response?.into_body()),
        }
    }

    pub async fn get(&self, path: &str) -> Result<Value> {
        Ok(serde_json::from_slice(&self.bytes(path).await?)?)
    }

    /// Posts an empty body to `/api/v1/PATH`.
    pub async fn post(&self, path: &str, idempotency_key: Option<&str>) -> Result<Value> {
        let mut request = Request::post(format!("/api/v1/{path}"));
        if let Some(key) = idempotency_key {
            request = request.header("idempotency-key", key);
        }
        let http = self
            .page
            .http("client")
            .bearer(&self.login.token)
            .without_failover();
        match http.send(request.body(Bytes::new())?).await {
            Err(error) if matches!(status_of(&error), None | Some(500..)) => {
                Err(error.context("the action may or may not have been carried out"))
            }
            response => Ok(serde_json::from_slice(response?.body())?),
        }
    }

    /// A page of jobs or workflows, newest first, and the links to other pages. `filters` are the
    /// parameters that the console's page and the API share.
    pub async fn list(&self, collection: &str, filters: &[&str]) -> Result<(Vec<Value>, Html)> {
        let params = &self.page.params;
        let mut path = format!("{collection}?limit={PAGE_SIZE}");
        for name in filters.iter().chain(&["before"]) {
            path.extend(params.get(name).map(|it| format!("&{name}={}", escape(it))));
        }
        let mut found = self.get(&path).await?;
        let items: Vec<Value> = serde_json::from_value(found["items"].take())?;
        let link = |before: &str| params.link_with(&[("before", before)]);
        let oldest = items.last().filter(|_| found["more"] == true);
        let links = [
            ("Newest", params.get("before").map(|_| link(""))),
            ("Older", oldest.map(|item| link(&item["id"].to_string()))),
        ];
        let summary = format!(
            "{} on this page",
            counted(items.len(), collection.trim_end_matches('s'))
        );
        Ok((items, pager(collection, &summary, &links)))
    }
}

async fn login(page: &Page) -> Result<Login> {
    let admin_error = match token(page.access(), None, true).await {
        Ok(token) => {
            return Ok(Login {
                token,
                tenant: None,
            });
        }
        Err(error) => error,
    };
    for tenant in tenant_names(page) {
        if let Ok(token) = token(page.access(), Some(tenant), false).await {
            let tenant = Some(tenant.to_owned());
            return Ok(Login { token, tenant });
        }
    }
    Err(admin_error).context("cannot read the token of the administrator or of any tenant")
}

pub fn tenant_names(page: &Page) -> impl Iterator<Item = &str> {
    let tenants = items(&page.resource()["spec"]["tenants"]).iter();
    tenants.map(|tenant| text(&tenant["name"]))
}
