//! A router that can list its routes, which axum's cannot.

use axum::Router;
use axum::handler::Handler;
use axum::routing::{MethodRouter, delete, get, post, put};

/// Routes whose handlers need the state `S`. They can be listed without a running member.
pub struct RouteTable<S = ()> {
    pub(super) router: Router<S>,
    /// Each is `METHOD PATH`.
    pub(crate) entries: Vec<String>,
}

impl<S: Clone + Send + Sync + 'static> Default for RouteTable<S> {
    fn default() -> Self {
        Self {
            router: Router::new(),
            entries: Vec::new(),
        }
    }
}

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    /// Adds a route for GET and HEAD.
    pub fn get<T: 'static>(self, path: &str, handler: impl Handler<T, S>) -> Self {
        self.route("GET", path, get(handler))
    }

    /// Adds a POST route.
    pub fn post<T: 'static>(self, path: &str, handler: impl Handler<T, S>) -> Self {
        self.route("POST", path, post(handler))
    }

    /// Adds a PUT route.
    pub fn put<T: 'static>(self, path: &str, handler: impl Handler<T, S>) -> Self {
        self.route("PUT", path, put(handler))
    }

    /// Adds a DELETE route.
    pub fn delete<T: 'static>(self, path: &str, handler: impl Handler<T, S>) -> Self {
        self.route("DELETE", path, delete(handler))
    }

    /// The router that serves the routes.
    pub fn into_router(self) -> Router<S> {
        self.router
    }

    fn route(mut self, method: &str, path: &str, handler: MethodRouter<S>) -> Self {
        self.entries.push(format!("{method} {path}"));
        self.router = self.router.route(path, handler);
        self
    }
}
