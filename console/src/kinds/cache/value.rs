//! The value of one key, by its type. The parameter `at` selects a page of a collection.

use anyhow::{Context, Result, bail};
use maud::{Html, html};

use super::keyspace::{KeyInfo, Keyspace, strings};
use crate::kinds::shared::data::{MAX_BLOCK_BYTES, expandable, partial_block};
use crate::params::Params;
use crate::widgets::format::count;
use crate::widgets::{PAGE_SIZE, Paging, Table, pager};

pub async fn render(params: &Params, keyspace: &mut Keyspace, info: &KeyInfo) -> Result<Html> {
    let mut value = ValueReader {
        params,
        keyspace,
        key: &info.key,
    };
    let (length, content) = match info.kind.as_str() {
        "string" => return value.string().await,
        "hash" => (
            value.length("HLEN").await?,
            value.scanned("HSCAN", &["Field", "Value"]).await?,
        ),
        "set" => (
            value.length("SCARD").await?,
            value.scanned("SSCAN", &["Member"]).await?,
        ),
        "list" => value.ranked("LLEN", "LRANGE", &[], &["Element"]).await?,
        "zset" => {
            value
                .ranked("ZCARD", "ZRANGE", &["WITHSCORES"], &["Member", "Score"])
                .await?
        }
        "stream" => (value.length("XLEN").await?, value.stream().await?),
        other => bail!("the console cannot show a value of the type {other}"),
    };
    Ok(html! { h3 { "Elements: " (count(length)) } (content) })
}

struct ValueReader<'a> {
    params: &'a Params,
    keyspace: &'a mut Keyspace,
    key: &'a [u8],
}

impl ValueReader<'_> {
    async fn length(&mut self, name: &str) -> Result<usize> {
        let reply = self.keyspace.call(&command(name, self.key, &[])).await?;
        Ok(reply.text().parse()?)
    }

    /// `GET` would transfer a value of any size, and could call the origin.
    async fn string(&mut self) -> Result<Html> {
        let length = self.length("STRLEN").await?;
        // One more byte shows whether the block would end inside a character.
        let last = MAX_BLOCK_BYTES.to_string();
        let start = self
            .keyspace
            .call(&command("GETRANGE", self.key, &["0", &last]))
            .await?;
        Ok(html! {
            h3 { "Value" }
            (partial_block("Value", start.content(), length))
        })
    }

    /// A page of a collection without an order.
    async fn scanned(&mut self, name: &str, columns: &[&str]) -> Result<Html> {
        let limit = PAGE_SIZE.to_string();
        let arguments = [self.params.get("at").unwrap_or("0"), "COUNT", &limit];
        let (next, found) = self
            .keyspace
            .scan(&command(name, self.key, &arguments))
            .await?;
        let next = (next != 0).then(|| next.to_string());
        Ok(html! { (table(columns, &found)) (self.links(next.as_deref())) })
    }

    /// The length of an ordered collection, and a page of it.
    async fn ranked(
        &mut self,
        length_command: &str,
        range_command: &str,
        options: &[&str],
        columns: &[&str],
    ) -> Result<(usize, Html)> {
        let length = self.length(length_command).await?;
        let paging = Paging::new(self.params, "at", length)?;
        let start = paging.range().start;
        let [first, last] = [start, start + PAGE_SIZE - 1].map(|it| it.to_string());
        let mut arguments = vec![first.as_str(), last.as_str()];
        arguments.extend_from_slice(options);
        let found = self
            .keyspace
            .call(&command(range_command, self.key, &arguments))
            .await?;
        Ok((
            length,
            html! { (table(columns, &strings(found))) (paging.links("Elements")) },
        ))
    }

    /// A page of entries, newest first.
    async fn stream(&mut self) -> Result<Html> {
        // The extra entry starts the next page.
        let limit = (PAGE_SIZE + 1).to_string();
        let arguments = [self.params.get("at").unwrap_or("+"), "-", "COUNT", &limit];
        let reply = self
            .keyspace
            .call(&command("XREVRANGE", self.key, &arguments))
            .await?;
        let mut entries = Vec::new();
        for entry in reply.items() {
            let mut parts = entry.items();
            let (id, fields) = parts
                .next()
                .zip(parts.next())
                .context("an entry has no fields")?;
            entries.push((id.text().to_owned(), strings(fields)));
        }
        let rows = entries.iter().take(PAGE_SIZE).map(|(id, fields)| {
            html! {
                td.mono.nowrap data-row=(id) { (id) }
                td { dl.facts {
                    @for [name, value] in fields.as_chunks::<2>().0 {
                        dt { (expandable("Field", name)) } dd { (expandable("Value", value)) }
                    }
                } }
            }
        });
        let table = Table::new("Elements").column("ID").column("Fields");
        let next = entries.get(PAGE_SIZE).map(|(id, _)| id.as_str());
        Ok(html! { (table.rows(rows)) (self.links(next)) })
    }

    fn links(&self, next: Option<&str>) -> Html {
        let link = |at: &str| self.params.link_with(&[("at", at)]);
        let first = self.params.get("at").map(|_| link(""));
        pager(
            "Elements",
            "",
            &[("First", first), ("Next", next.map(link))],
        )
    }
}

fn command<'a>(name: &'a str, key: &'a [u8], arguments: &[&'a str]) -> Vec<&'a [u8]> {
    let arguments = arguments.iter().copied().map(str::as_bytes);
    [name.as_bytes(), key]
        .into_iter()
        .chain(arguments)
        .collect()
}

/// `cells` has the rows one after the other.
fn table(columns: &[&str], cells: &[Vec<u8>]) -> Html {
    let table = columns
        .iter()
        .copied()
        .fold(Table::new("Elements"), Table::column);
    table.rows(cells.chunks(columns.len()).map(|row| {
        html! {
            @for (column, cell) in columns.iter().zip(row) { td { (expandable(column, cell)) } }
        }
    }))
}
