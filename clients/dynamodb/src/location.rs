//! The two ends of a copy: an endpoint, or a folder of exports.

use std::fmt;
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value as Json;

use crate::checkpoint::{Part, TableProgress};
use crate::client::Client;
use crate::definition::{Definition, list_tables};
use crate::export_files::{self, DataFile, FileReader, SEARCH_DEPTH};
use crate::items;

/// Where tables are copied from or to.
pub enum Location {
    Endpoint(Box<Client>),
    /// It has a folder for each table.
    Folder(PathBuf),
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Endpoint(client) => f.write_str(&client.name),
            Self::Folder(path) => path.display().fmt(f),
        }
    }
}

pub(crate) struct SourceTable {
    pub name: String,
    definition: Option<Definition>,
    /// `None` at an endpoint.
    pub files: Option<Vec<DataFile>>,
}

impl SourceTable {
    pub fn definition(&self) -> Result<&Definition> {
        self.definition
            .as_ref()
            .context("the export has no table.json: create the table first")
    }
}

/// Reads one part of a table.
pub(crate) enum PartReader<'a> {
    Segment {
        client: &'a Client,
        table: &'a str,
        index: usize,
        total: usize,
    },
    File(Box<FileReader<'a>>),
}

impl PartReader<'_> {
    /// Reads the page at `part`, and moves that past it.
    pub async fn next_page(&mut self, part: &mut Part) -> Result<Vec<Json>> {
        let page;
        match self {
            Self::Segment {
                client,
                table,
                index,
                total,
            } => {
                (page, part.after) =
                    items::scan(client, table, *index, *total, &part.after).await?;
                part.is_done = part.after.is_null();
            }
            Self::File(reader) => {
                page = reader.next_page(part.items)?;
                part.is_done = page.is_empty();
            }
        }
        part.items += page.len();
        Ok(page)
    }
}

/// A location as the source.
impl Location {
    /// The tables with these distinct names, or all.
    pub(crate) async fn tables(&self, names: &[String]) -> Result<Vec<SourceTable>> {
        let mut tables = Vec::new();
        match self {
            Self::Endpoint(client) => {
                let names = if names.is_empty() {
                    list_tables(client).await?
                } else {
                    names.to_vec()
                };
                for name in names {
                    let definition = Some(Definition::get(client, &name).await?);
                    tables.push(SourceTable {
                        name,
                        definition,
                        files: None,
                    });
                }
            }
            Self::Folder(folder) => {
                for export in export_files::find(folder, SEARCH_DEPTH)? {
                    let name = export.table;
                    ensure!(
                        tables.iter().all(|it| it.name != name),
                        "{self} has several exports of {name}: name the folder of one"
                    );
                    if names.is_empty() || names.contains(&name) {
                        tables.push(SourceTable {
                            name,
                            definition: export.definition,
                            files: Some(export.files),
                        });
                    }
                }
            }
        }
        if let Some(name) = names
            .iter()
            .find(|name| tables.iter().all(|it| it.name != **name))
        {
            bail!("{self} has no table {name}");
        }
        ensure!(!tables.is_empty(), "{self} has no DynamoDB tables");
        Ok(tables)
    }

    pub(crate) fn reader<'a>(
        &'a self,
        table: &'a SourceTable,
        index: usize,
        total: usize,
    ) -> Result<PartReader<'a>> {
        if let Self::Endpoint(client) = self {
            return Ok(PartReader::Segment {
                client,
                table: &table.name,
                index,
                total,
            });
        }
        let files = table.files.as_ref().filter(|files| files.len() == total);
        let files = files.context("the export has changed since the checkpoint")?;
        Ok(PartReader::File(Box::new(FileReader::open(&files[index])?)))
    }
}

/// What a target has of a table before the copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Existing {
    Nothing,
    EmptyTable,
    Items,
}

/// A location as the target.
impl Location {
    /// Checks that a copy of the table may begin, and returns what the target has.
    pub(crate) async fn check(&self, table: &SourceTable, overwrite: bool) -> Result<Existing> {
        let client = match self {
            Self::Endpoint(client) => client,
            Self::Folder(folder) => {
                let path = folder.join(&table.name);
                ensure!(
                    !path.exists(),
                    "{} already exists: delete it, or use another folder",
                    path.display()
                );
                return Ok(Existing::Nothing);
            }
        };
        let Some(existing) = Definition::find(client, &table.name).await? else {
            return table.definition().map(|_| Existing::Nothing);
        };
        // With another key, different items could silently replace each other.
        ensure!(
            table
                .definition
                .as_ref()
                .is_none_or(|it| it.has_same_key(&existing)),
            "it has another key schema at {self}"
        );
        if items::is_empty(client, &table.name).await? {
            return Ok(Existing::EmptyTable);
        }
        ensure!(
            overwrite,
            "it already has items at {self}: pass --overwrite to replace those with the same keys"
        );
        Ok(Existing::Items)
    }

    /// Creates the table unless it exists, and returns its creation time.
    pub(crate) async fn create(&self, table: &SourceTable) -> Result<Json> {
        match self {
            Self::Endpoint(client) => {
                let mut created = match Definition::find(client, &table.name).await? {
                    Some(existing) => existing,
                    None => table.definition()?.create(client, &table.name).await?,
                };
                Ok(created.table["CreationDateTime"].take())
            }
            Self::Folder(folder) => {
                export_files::begin(&folder.join(&table.name), table.definition()?)
                    .map(|()| Json::Null)
            }
        }
    }

    pub(crate) async fn write(
        &self,
        table: &str,
        index: usize,
        part: &mut Part,
        page: Vec<Json>,
    ) -> Result<()> {
        match self {
            Self::Endpoint(client) => {
                items::write(
                    client,
                    table,
                    page.into_iter().map(items::put_request).collect(),
                )
                .await?
            }
            Self::Folder(folder) => {
                let folder = folder.join(table);
                let offset = part.bytes;
                let append = move || export_files::append(&folder, index, offset, &page);
                part.bytes = tokio::task::spawn_blocking(append).await??;
            }
        }
        Ok(())
    }

    /// A finished table, to be read back as an import would read it.
    pub(crate) async fn written(&self, name: &str) -> Result<SourceTable> {
        let names = [name.to_owned()];
        let mut tables = match self {
            Self::Endpoint(_) => self.tables(&names).await?,
            // The folder may hold other exports, which are no concern of this copy.
            Self::Folder(folder) => Self::Folder(folder.join(name)).tables(&[]).await?,
        };
        Ok(tables.pop().expect("an empty list is an error"))
    }

    /// Completes a table that the copy has created.
    pub(crate) async fn finish(&self, table: &SourceTable, progress: &TableProgress) -> Result<()> {
        let definition = table.definition()?;
        match self {
            Self::Endpoint(client) => definition.enable_features(client, &table.name).await,
            Self::Folder(folder) => {
                export_files::finish(&folder.join(&table.name), definition, &progress.parts)
            }
        }
    }
}
