//! What a kind adds to the pages of its resources.

use anyhow::Result;
use futures::future::LocalBoxFuture;
use maud::Html;

use crate::page::Page;
use crate::params::Params;

/// A kind's tabs. They come after the overview, and before the tabs that every kind has.
pub(crate) struct View {
    pub kind: &'static str,
    pub tabs: &'static [Tab],
    pub actions: &'static [KindAction],
}

/// One page of a resource. It is rendered again for each refresh, so it must only read.
pub(crate) struct Tab {
    /// The last segment of its URL.
    pub path: &'static str,
    pub title: &'static str,
    /// An error is shown in place of the content.
    pub render: for<'a> fn(&'a Page) -> LocalBoxFuture<'a, Result<Html>>,
}

/// An action on something inside a resource, such as a job.
pub(crate) struct KindAction {
    /// The value of the parameter `do`.
    pub name: &'static str,
    /// The heading of its dialog, which names what it acts on.
    pub title: fn(&Params) -> String,
    /// Says what would happen, and ends with a confirmation. It must only read.
    pub plan: for<'a> fn(&'a Page) -> LocalBoxFuture<'a, Result<Html>>,
    /// Carries out the confirmed form, and returns a sentence that says so.
    pub apply: for<'a> fn(&'a Page, &'a Params) -> LocalBoxFuture<'a, Result<String>>,
}
