//! One rendering of a page of a resource: what it may read, and how it links to other pages.

mod transport;

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use quorate_kind_clients::redactor::Redactor;
use quorate_local::ResourceType;
use quorate_operations::secrets;
use quorate_operations::status::member_row::MemberRow;
use quorate_operations::status::reader::{ReadFailure, Reader};
use quorate_operations::status::{fields, members};
use quorate_resource_client::{Access, ClientError, Member, ResourceClient};
use serde_json::Value;
use tokio::sync::OnceCell;
use tokio::time::timeout;

use crate::context::Context;
use crate::inventory::{HOST_TIMEOUT, custom_types};
use crate::params::{Params, link};

pub(crate) use transport::status_of;

const CACHE_LIFETIME: Duration = Duration::from_secs(60);
/// Short, because a new value of a Secret is masked only once it is known.
const REDACTOR_LIFETIME: Duration = Duration::from_secs(10);

pub(crate) struct Page {
    pub params: Params,
    pub context: Rc<Context>,
    pub resource_type: &'static ResourceType,
    access: Access,
    pods: OnceCell<Vec<Value>>,
    statuses: OnceCell<(Vec<MemberRow>, Vec<ReadFailure>)>,
    refresh: Cell<Duration>,
}

impl Page {
    /// Reads the resource.
    pub async fn load(
        context: &Rc<Context>,
        [namespace, plural, name]: [&str; 3],
        params: Params,
    ) -> Result<Self, ClientError> {
        // Only Quorate's own kinds have pages, so no URL leads to a Secret.
        let resource_type = custom_types().find(|it| it.plural == plural);
        let resource_type = resource_type.ok_or_else(|| ClientError::Refused {
            code: 404,
            message: format!("`{plural}` is not one of Quorate's kinds"),
        })?;
        let client = context
            .client
            .clone()
            .with_namespace(Some(namespace.into()));
        let resource = from_host(client.get(resource_type, None, Some(name))).await?;
        let access = Access::new(&client, resource_type, resource);
        Ok(Self::new(context, resource_type, access, params))
    }

    fn new(
        context: &Rc<Context>,
        resource_type: &'static ResourceType,
        access: Access,
        params: Params,
    ) -> Self {
        Self {
            params,
            context: Rc::clone(context),
            resource_type,
            access,
            pods: OnceCell::new(),
            statuses: OnceCell::new(),
            refresh: Cell::new(context.refresh_interval()),
        }
    }

    /// A copy for a task that may outlast this rendering.
    pub fn detached(&self) -> Self {
        Self::new(
            &self.context,
            self.resource_type,
            self.access.clone(),
            Params::default(),
        )
    }

    pub fn resource(&self) -> &Value {
        self.access.resource()
    }

    pub fn name(&self) -> &str {
        fields::name(self.resource())
    }

    pub fn namespace(&self) -> &str {
        fields::namespace(self.resource())
    }

    pub fn access(&self) -> &Access {
        &self.access
    }

    /// A client in the resource's namespace.
    pub fn client(&self) -> &ResourceClient {
        self.access.client()
    }

    /// By pool and ordinal.
    pub async fn pods(&self) -> Result<&[Value]> {
        let read = || self.client().pods_of(self.resource());
        Ok(self.pods.get_or_try_init(read).await?)
    }

    pub async fn members(&self) -> Result<Vec<Member>> {
        Ok(self.pods().await?.iter().map(Member::of).collect())
    }

    /// A reader whose timeout is short enough that a stopped member does not stall the page.
    pub fn reader(&self) -> Reader<'_> {
        let seconds = if self.context.is_local() { 1 } else { 3 };
        Reader::new(self.client(), Duration::from_secs(seconds))
    }

    /// What each member says about itself.
    pub async fn statuses(&self) -> &[MemberRow] {
        &self.statuses_and_failures().await.0
    }

    pub async fn statuses_and_failures(&self) -> &(Vec<MemberRow>, Vec<ReadFailure>) {
        let read = || async {
            let reader = self.reader();
            let rows = members::read(&reader, &self.access).await;
            (rows, reader.failures())
        };
        self.statuses.get_or_init(read).await
    }

    /// Why the user may not ask the members, whose silence then means nothing. `None` also if
    /// this page has not read their statuses.
    pub fn members_refusal(&self) -> Option<&ReadFailure> {
        let (_, failures) = self.statuses.get()?;
        failures.iter().find(|it| it.is_forbidden())
    }

    /// A change of the spec may change credentials and ports, so it starts a new cache.
    fn cache_owner(&self) -> String {
        let metadata = &self.resource()["metadata"];
        format!("{}/{}", metadata["uid"], metadata["generation"])
    }

    /// A value that is kept between refreshes for a minute. Errors are not kept.
    pub async fn cached<T: 'static>(
        &self,
        key: &str,
        create: impl Future<Output = Result<T>>,
    ) -> Result<Rc<T>> {
        match self.recall(key) {
            Some(value) => Ok(value),
            None => Ok(self.remember(key, create.await?, CACHE_LIFETIME)),
        }
    }

    pub fn recall<T: 'static>(&self, key: &str) -> Option<Rc<T>> {
        self.context.memo.get(&self.cache_owner(), key)
    }

    pub fn remember<T: 'static>(&self, key: &str, value: T, lifetime: Duration) -> Rc<T> {
        self.context
            .memo
            .insert(&self.cache_owner(), key, value, lifetime)
    }

    pub fn forget_all(&self) {
        self.context.memo.remove_all(&self.cache_owner());
    }

    /// Masks the values of the resource's Secrets, and whatever looks like a credential.
    pub async fn redactor(&self) -> Rc<Redactor> {
        Rc::clone(&self.redactor_and_failures().await.0)
    }

    /// The failures name the Secrets that could not be read, and so are not masked by value.
    pub async fn redactor_and_failures(&self) -> Rc<(Rc<Redactor>, Vec<ReadFailure>)> {
        const KEY: &str = "page/redactor";
        if let Some(known) = self.recall(KEY) {
            return known;
        }
        let reader = Reader::new(self.client(), HOST_TIMEOUT);
        let pods = reader.read("pods", self.pods()).await.unwrap_or_default();
        let redactor = secrets::redactor(&reader, self.resource(), pods).await;
        self.remember(
            KEY,
            (Rc::new(redactor), reader.failures()),
            REDACTOR_LIFETIME,
        )
    }

    pub fn tab_link(&self, tab: &str, params: &[(&str, &str)]) -> String {
        let plural = &self.resource_type.plural;
        let path = self
            .context
            .resource_link(self.namespace(), plural, self.name(), tab);
        path + link(params).trim_end_matches('?')
    }

    /// The overview of another resource in the same namespace.
    pub fn resource_link(&self, plural: &str, name: &str) -> String {
        self.context
            .resource_link(self.namespace(), plural, name, "overview")
    }

    /// Sets the pause before the next refresh.
    pub fn refresh_every(&self, interval: Duration) {
        self.refresh.set(interval);
    }

    pub fn refresh_interval(&self) -> Duration {
        self.refresh.get()
    }
}

/// Limits a request to the host, so that a silent one shows as a lost connection.
pub(crate) async fn from_host<T>(
    request: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let silent = |_| {
        let cause = format!("the API server has not responded for {HOST_TIMEOUT:?}");
        ClientError::Connection(cause)
    };
    timeout(HOST_TIMEOUT, request).await.map_err(silent)?
}
