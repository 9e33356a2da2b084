//! The caller's description of the target, and its way to reach the target's members.

use anyhow::Result;
use futures::future::LocalBoxFuture;
use quorate_net_client::dialer::Stream;
use serde_json::Value;

use crate::session::Login;
use crate::support::TargetLimits;

/// A Cache or a GeoStore.
pub struct Destination {
    /// Its name in messages.
    pub name: String,
    /// The `spec` of its resource.
    pub spec: Value,
    pub limits: TargetLimits,
    pub login: Option<Login>,
    pub discovery: Box<dyn Discovery>,
}

/// Finds the target's members. Each attempt asks again, because pods may have been replaced.
pub trait Discovery {
    fn members(&self) -> LocalBoxFuture<'_, Result<Box<dyn Members>>>;
}

/// The members that the target had at one time.
pub trait Members {
    /// Connects to a named port of the member with this advertised host, or of any ready member.
    fn dial<'a>(
        &'a self,
        host: Option<&'a str>,
        port: &'a str,
    ) -> LocalBoxFuture<'a, Result<Box<dyn Stream>>>;
}
