//! The state that all pages of one console share.

use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use quorate_client::Prometheus;
use quorate_resource_client::ResourceClient;

use crate::active_faults::ActiveFaults;
use crate::inventory::Inventory;
use crate::memo::Memo;
use crate::params::encode;
use crate::token::Token;
use crate::warnings;

pub(crate) struct Context {
    pub client: ResourceClient,
    /// The path of the console, without a trailing slash.
    pub base: String,
    /// The same for lab reports.
    pub reports_base: String,
    pub reports: PathBuf,
    pub prometheus: Option<Prometheus>,
    pub inventory: Rc<Inventory>,
    pub memo: Rc<Memo>,
    pub faults: Rc<ActiveFaults>,
}

impl Context {
    /// Also starts the background tasks, on the current `LocalSet`.
    pub fn start(
        client: ResourceClient,
        token: &Token,
        reports: PathBuf,
        prometheus: Option<Prometheus>,
    ) -> Rc<Self> {
        let client = client.with_warn(warnings::record);
        Rc::new(Self {
            base: token.base(),
            reports_base: token.for_reports().base(),
            reports,
            prometheus,
            inventory: Inventory::start(&client),
            memo: Memo::start(),
            faults: Rc::default(),
            client,
        })
    }

    pub fn is_local(&self) -> bool {
        self.client.kube().is_none()
    }

    /// The usual pause between two refreshes. An API server is shared, so it is asked less often.
    pub fn refresh_interval(&self) -> Duration {
        Duration::from_secs(if self.is_local() { 1 } else { 2 })
    }

    pub fn resource_link(&self, namespace: &str, plural: &str, name: &str, tab: &str) -> String {
        let [namespace, plural, name] = [namespace, plural, name].map(encode);
        format!("{}/resources/{namespace}/{plural}/{name}/{tab}", self.base)
    }
}
