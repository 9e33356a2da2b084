//! What a kind adds to the pages of its resources.

use anyhow::Result;
use futures::future::LocalBoxFuture;
use maud::Markup;

use crate::page::Page;

/// A kind's tabs. They come after the overview, and before the tabs that every kind has.
pub(crate) struct View {
    pub kind: &'static str,
    pub tabs: &'static [Tab],
}

/// One page of a resource. It is rendered again for each refresh, so it must only read.
pub(crate) struct Tab {
    /// The last segment of its URL.
    pub path: &'static str,
    pub title: &'static str,
    /// An error is shown in place of the content.
    pub render: for<'a> fn(&'a Page) -> LocalBoxFuture<'a, Result<Markup>>,
}
