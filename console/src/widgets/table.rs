//! Tables and their paging.

use std::ops::Range;

use anyhow::Result;
use maud::{Html, html};

use super::format::count;
use super::{empty, message};
use crate::params::Params;

pub(crate) const PAGE_SIZE: usize = 50;

/// The header of a table. A row is its `td` cells; those of a number column have the class `num`.
pub(crate) struct Table<'a> {
    label: &'a str,
    /// Each title, and whether it is aligned to the right.
    columns: Vec<(&'a str, bool)>,
    if_empty: &'a str,
}

impl<'a> Table<'a> {
    /// `label` names the table for screen readers and tests, and is unique on its page.
    pub fn new(label: &'a str) -> Self {
        Self {
            label,
            columns: Vec::new(),
            if_empty: "None.",
        }
    }

    pub fn column(mut self, title: &'a str) -> Self {
        self.columns.push((title, false));
        self
    }

    pub fn number(mut self, title: &'a str) -> Self {
        self.columns.push((title, true));
        self
    }

    pub fn if_empty(self, if_empty: &'a str) -> Self {
        Self { if_empty, ..self }
    }

    pub fn rows(&self, rows: impl IntoIterator<Item = Html>) -> Html {
        let mut rows = rows.into_iter().peekable();
        if rows.peek().is_none() {
            return empty(message(self.if_empty));
        }
        html! {
            div.scroll tabindex="0" role="group" aria-label=(self.label) {
                table aria-label=(self.label) {
                    thead { tr {
                        @for (title, is_number) in &self.columns {
                            th.num[*is_number] scope="col" { (title) }
                        }
                    } }
                    tbody { @for row in rows { tr { (row) } } }
                }
            }
        }
    }

    /// The page of `items` that the parameter `name` selects.
    pub fn paged<T>(
        &self,
        params: &Params,
        name: &str,
        items: &[T],
        row: impl FnMut(&T) -> Html,
    ) -> Result<Html> {
        let paging = Paging::new(params, name, items.len())?;
        Ok(html! {
            (self.rows(items[paging.range()].iter().map(row)))
            (paging.links(self.label))
        })
    }
}

/// One page of a list whose length is known, for callers that fetch only that page.
pub(crate) struct Paging<'a> {
    params: &'a Params,
    name: &'a str,
    /// Counted from 1.
    page: usize,
    total: usize,
}

impl<'a> Paging<'a> {
    pub fn new(params: &'a Params, name: &'a str, total: usize) -> Result<Self> {
        // The list may have shrunk since the link was made.
        let last = total.div_ceil(PAGE_SIZE).max(1);
        let page = params.number::<usize>(name)?.unwrap_or(1).clamp(1, last);
        Ok(Self {
            params,
            name,
            page,
            total,
        })
    }

    pub fn range(&self) -> Range<usize> {
        (self.page - 1) * PAGE_SIZE..self.total.min(self.page * PAGE_SIZE)
    }

    /// Nothing if the list fits one page.
    pub fn links(&self, label: &str) -> Html {
        let (Range { start, end }, last) = (self.range(), self.total.div_ceil(PAGE_SIZE));
        let link = |page: usize| {
            let exists = page != self.page && (1..=last).contains(&page);
            exists.then(|| self.params.link_with(&[(self.name, &page.to_string())]))
        };
        let summary = format!(
            "{}–{} of {}",
            count(start + 1),
            count(end),
            count(self.total)
        );
        let links = [
            ("First", link(1)),
            ("Previous", link(self.page - 1)),
            ("Next", link(self.page + 1)),
            ("Last", link(last)),
        ];
        pager(label, &summary, &links)
    }
}

/// Links to other pages of a list. One without a target is disabled; without any, there is no pager.
pub(crate) fn pager(label: &str, summary: &str, links: &[(&str, Option<String>)]) -> Html {
    html! {
        @if links.iter().any(|(_, target)| target.is_some()) {
            nav.pager aria-label={ "Pages of " (label) } {
                span { (summary) }
                @for (text, target) in links {
                    a.button href=[target] role=[target.is_none().then_some("link")]
                        aria-disabled=[target.is_none().then_some("true")] { (text) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_beyond_the_end_is_the_last_one() {
        let range = |query, total| {
            Paging::new(&Params::parse(query), "p", total)
                .unwrap()
                .range()
        };
        assert_eq!(range("", 0), 0..0);
        assert_eq!(range("p=0", 120), 0..50);
        assert_eq!(range("p=2", 120), 50..100);
        assert_eq!(range("p=9", 120), 100..120);
    }

    #[test]
    fn page_links_keep_the_filter() {
        let params = Params::parse("q=a");
        let links = |total| {
            Paging::new(&params, "p", total)
                .unwrap()
                .links("x")
                .into_string()
        };
        assert_eq!(links(PAGE_SIZE), "");
        assert!(links(PAGE_SIZE + 1).contains("href=\"?q=a&amp;p=2\""));
    }
}
