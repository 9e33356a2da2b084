//! One table in DynamoDB's JSON export format.
//!
//! | File | Contents |
//! |---|---|
//! | `data/*.json.gz` | a line `{"Item": ...}` for each item |
//! | `manifest-files.json` | a line for each data file |
//! | `manifest-summary.json` | the table's ARN; it is written last |
//! | `table.json` | the table's definition, which AWS does not export |

use std::fs::{self, File};
use std::io::{BufRead, BufReader, BufWriter, Lines, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use md5::{Digest, Md5};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};

use crate::checkpoint::{Part, replace_file};
use crate::definition::Definition;
use crate::items::PAGE_ITEMS;

const SUMMARY: &str = "manifest-summary.json";
const MANIFEST: &str = "manifest-files.json";
const DEFINITION: &str = "table.json";
/// AWS writes to `PREFIX/AWSDynamoDB/EXPORT_ID`.
pub const SEARCH_DEPTH: usize = 3;
const PAGE_BYTES: usize = 1 << 20;

/// A complete export.
pub struct Export {
    pub table: String,
    pub definition: Option<Definition>,
    pub files: Vec<DataFile>,
}

/// A line of the manifest.
#[derive(Deserialize)]
pub struct DataFile {
    #[serde(rename = "dataFileS3Key")]
    path: PathBuf,
    #[serde(rename = "itemCount")]
    items: usize,
}

/// The exports in a folder, or up to `depth` levels below it.
pub fn find(folder: &Path, depth: usize) -> Result<Vec<Export>> {
    if folder.join(SUMMARY).exists() || folder.join(DEFINITION).exists() {
        let export =
            open(folder).with_context(|| format!("cannot use the export {}", folder.display()))?;
        return Ok(vec![export]);
    }
    let mut exports = Vec::new();
    for entry in fs::read_dir(folder)
        .with_context(|| format!("cannot read the folder {}", folder.display()))?
    {
        let path = entry?.path();
        if depth > 0 && path.is_dir() {
            exports.extend(find(&path, depth - 1)?);
        }
    }
    Ok(exports)
}

fn open(folder: &Path) -> Result<Export> {
    ensure!(
        folder.join(SUMMARY).exists(),
        "it is unfinished: {SUMMARY} is missing"
    );
    let summary: Json = read_values(folder, SUMMARY)?
        .pop()
        .context("its summary is empty")?;
    ensure!(
        summary["outputFormat"] == "DYNAMODB_JSON" && summary["exportType"] != "INCREMENTAL_EXPORT",
        "only a full export in the format DYNAMODB_JSON can be imported"
    );
    let arn = summary["tableArn"]
        .as_str()
        .and_then(|arn| arn.split_once(":table/"));
    let (_, table) = arn.context("its summary has no tableArn")?;
    let mut files: Vec<DataFile> = read_values(folder, MANIFEST)?;
    for file in &mut files {
        file.path = folder
            .join("data")
            .join(file.path.file_name().context("a data file has no name")?);
        ensure!(file.path.exists(), "{} is missing", file.path.display());
    }
    let items: usize = files.iter().map(|file| file.items).sum();
    ensure!(
        summary["itemCount"] == items,
        "its manifests disagree on the number of items"
    );
    let definition = if folder.join(DEFINITION).exists() {
        read_values(folder, DEFINITION)?.pop()
    } else {
        None
    };
    Ok(Export {
        table: table.into(),
        definition,
        files,
    })
}

fn read_values<T: DeserializeOwned>(folder: &Path, name: &str) -> Result<Vec<T>> {
    let bytes = fs::read(folder.join(name)).with_context(|| format!("cannot read {name}"))?;
    let values = serde_json::Deserializer::from_slice(&bytes).into_iter();
    values
        .collect::<Result<_, _>>()
        .with_context(|| format!("{name} is malformed"))
}

/// Reads a data file in pages.
pub struct FileReader<'a> {
    file: &'a DataFile,
    lines: Lines<BufReader<MultiGzDecoder<File>>>,
    position: usize,
}

impl<'a> FileReader<'a> {
    pub fn open(file: &'a DataFile) -> Result<Self> {
        let opened = File::open(&file.path)
            .with_context(|| format!("cannot read {}", file.path.display()))?;
        Ok(Self {
            file,
            lines: BufReader::new(MultiGzDecoder::new(opened)).lines(),
            position: 0,
        })
    }

    /// The next items after the file's first `skip`. The page is empty at the end.
    pub fn next_page(&mut self, skip: usize) -> Result<Vec<Json>> {
        #[derive(Deserialize)]
        struct Line {
            #[serde(rename = "Item")]
            item: Json,
        }
        let path = self.file.path.display();
        let mut items = Vec::new();
        let mut bytes = 0;
        while items.len() < PAGE_ITEMS && bytes < PAGE_BYTES {
            let Some(line) = self.lines.next() else {
                ensure!(
                    self.position == self.file.items,
                    "{path} has {} items, but the manifest lists {}",
                    self.position,
                    self.file.items
                );
                break;
            };
            self.position += 1;
            let place = || format!("{path} is damaged at line {}", self.position);
            let line = line.with_context(place)?;
            if self.position > skip {
                bytes += line.len();
                items.push(
                    serde_json::from_str::<Line>(&line)
                        .with_context(place)?
                        .item,
                );
            }
        }
        Ok(items)
    }
}

fn data_file(part: usize) -> String {
    format!("data/{part:04}.json.gz")
}

/// Starts an export. It counts as unfinished until [`finish`].
pub fn begin(folder: &Path, definition: &Definition) -> Result<()> {
    fs::create_dir_all(folder.join("data"))
        .with_context(|| format!("cannot create {}", folder.display()))?;
    replace_file(
        &folder.join(DEFINITION),
        &serde_json::to_vec_pretty(definition)?,
    )
}

/// Writes a gzip member after the first `offset` bytes of a part's file. Returns the new length.
pub fn append(folder: &Path, part: usize, offset: u64, items: &[Json]) -> Result<u64> {
    let path = folder.join(data_file(part));
    let write = || {
        let file = File::options().create(true).append(true).open(&path)?;
        ensure!(
            file.metadata()?.len() >= offset,
            "it is shorter than the checkpoint says"
        );
        // An interrupted export may have written more than its checkpoint covers.
        file.set_len(offset)?;
        let mut lines = BufWriter::new(GzEncoder::new(&file, Compression::fast()));
        for item in items {
            writeln!(lines, r#"{{"Item":{item}}}"#)?;
        }
        lines.flush()?;
        lines.get_mut().try_finish()?;
        file.sync_data()?;
        Ok(file.metadata()?.len())
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// Writes the manifests.
pub fn finish(folder: &Path, definition: &Definition, parts: &[Part]) -> Result<()> {
    let mut manifest = Vec::new();
    for (index, part) in parts.iter().enumerate() {
        let name = data_file(index);
        let checksum =
            md5_of(&folder.join(&name)).with_context(|| format!("cannot read {name}"))?;
        let line =
            json!({ "dataFileS3Key": name, "itemCount": part.items, "md5Checksum": checksum });
        writeln!(manifest, "{line}")?;
    }
    File::open(folder.join("data"))?.sync_all()?;
    replace_file(&folder.join(MANIFEST), &manifest)?;
    let summary = json!({
        "version": "2020-06-30",
        "tableArn": definition.table["TableArn"],
        "tableId": definition.table["TableId"],
        "endTime": format!("{:.3}", jiff::Timestamp::now()),
        "manifestFilesS3Key": MANIFEST,
        "itemCount": parts.iter().map(|part| part.items).sum::<usize>(),
        "outputFormat": "DYNAMODB_JSON",
    });
    replace_file(&folder.join(SUMMARY), &serde_json::to_vec(&summary)?)
}

fn md5_of(path: &Path) -> Result<String> {
    let mut file = BufReader::new(File::open(path)?);
    let mut digest = Md5::new();
    while !file.fill_buf()?.is_empty() {
        digest.update(file.buffer());
        file.consume(file.buffer().len());
    }
    Ok(BASE64_STANDARD.encode(digest.finalize()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resumed_export_has_each_item_once_and_damage_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let table = json!({ "Table": { "TableArn": "arn:aws:dynamodb:::table/orders" } });
        let definition = Definition::deserialize(table).unwrap();
        let items = ["a", "b", "c"].map(|id| json!({ "id": { "S": id } }));
        let read = |skip| {
            let exports = find(folder, 0)?;
            FileReader::open(&exports[0].files[0])?.next_page(skip)
        };
        let fails_with = |cause| assert!(format!("{:#}", read(0).unwrap_err()).contains(cause));

        begin(folder, &definition).unwrap();
        let saved = append(folder, 0, 0, &items[..1]).unwrap();
        append(folder, 0, saved, &items[1..2]).unwrap();
        fails_with("unfinished");
        let bytes = append(folder, 0, saved, &items[1..]).unwrap();
        finish(
            folder,
            &definition,
            &[Part {
                items: 3,
                ..Part::default()
            }],
        )
        .unwrap();
        assert_eq!(read(0).unwrap(), items);
        assert_eq!(read(2).unwrap(), items[2..]);

        let file = File::options()
            .write(true)
            .open(folder.join(data_file(0)))
            .unwrap();
        file.set_len(bytes - 1).unwrap();
        fails_with("damaged");
        file.set_len(saved).unwrap();
        fails_with("the manifest lists 3");
    }
}
