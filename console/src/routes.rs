//! Maps the path below the token to a page.

use std::rc::Rc;

use axum::response::{IntoResponse, Redirect, Response};
use http::request::Parts;
use http::{Method, StatusCode};

use crate::context::Context;
use crate::document::Document;
use crate::guard::Scope;
use crate::page::Page;
use crate::pages::{objectives, reports, resource, resources, runbooks};
use crate::params::{Params, decode};
use crate::{actions, assets, warnings};

/// An admitted request.
pub(crate) struct Call {
    scope: Scope,
    method: Method,
    /// The decoded segments after the token.
    path: Vec<String>,
    params: Params,
    /// The body of a POST.
    pub form: Option<Params>,
}

impl Call {
    pub fn new(scope: Scope, request: &Parts, body: &[u8]) -> Self {
        let segments = request.uri.path().split('/').skip(2);
        let form = || Params::parse(&String::from_utf8_lossy(body));
        Self {
            scope,
            method: request.method.clone(),
            path: segments.filter(|it| !it.is_empty()).map(decode).collect(),
            params: Params::parse(request.uri.query().unwrap_or_default()),
            form: (request.method == Method::POST).then(form),
        }
    }
}

pub(crate) async fn respond(context: Rc<Context>, call: Call) -> Response {
    warnings::collect(route(context, call)).await
}

async fn route(context: Rc<Context>, call: Call) -> Response {
    let path = Vec::from_iter(call.path.iter().map(String::as_str));
    let is_action = matches!(path[..], ["resources", _, _, _, "action"]) && call.form.is_some();
    if !is_action && !matches!(call.method, Method::GET | Method::HEAD) {
        return (StatusCode::METHOD_NOT_ALLOWED, "This page is read-only.").into_response();
    }
    if call.scope == Scope::Reports {
        return reports::serve(&context, &path).await;
    }
    let document = match path[..] {
        [] => return Redirect::to(&resources::start_page(&context).await).into_response(),
        ["assets", name] => return assets::serve(name),
        ["resources"] => resources::list(&context, &call.params).await,
        ["resources", namespace, plural, name] => {
            let overview = context.resource_link(namespace, plural, name, "overview");
            return Redirect::to(&overview).into_response();
        }
        ["resources", namespace, plural, name, ref rest @ ..] => {
            let page = Page::load(&context, [namespace, plural, name], call.params).await;
            match (page, rest) {
                (Err(error), _) => Document::of_host_error(&error),
                (Ok(page), ["action"]) => actions::respond(&page, call.form.as_ref()).await,
                (Ok(page), ["objectives", file]) => return objectives::data(&page, file).await,
                (Ok(page), [tab]) => resource::tab(&page, tab).await,
                (Ok(_), _) => Document::not_found(),
            }
        }
        ["reports"] => reports::list(&context, &call.params).await,
        ["runbooks"] => runbooks::index(&context),
        ["runbooks", file] => runbooks::page(file),
        _ => Document::not_found(),
    };
    document.respond(&context)
}
