//! A temporary file of records.

use std::fs::File;
use std::hash::Hash;
use std::io::{self, BufRead, BufReader, BufWriter, Seek, Write};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// A value with a key and an encoding. Only the process that wrote the encoding reads it.
pub trait Record: Sized {
    type Key: Clone + Hash + Ord;

    fn key(&self) -> &Self::Key;

    /// Writes at least one byte.
    fn write(&self, out: &mut impl Write) -> io::Result<()>;

    fn read(input: &mut impl BufRead) -> io::Result<Self>;
}

/// Records in a file without a name, which disappears with the process.
pub struct RecordFile<R> {
    pub(crate) folder: PathBuf,
    file: BufWriter<File>,
    is_empty: bool,
    records: PhantomData<R>,
}

impl<R: Record> RecordFile<R> {
    pub fn new(folder: &Path) -> Result<Self> {
        let file = tempfile::tempfile_in(folder).with_context(|| cannot_write(folder))?;
        Ok(Self {
            folder: folder.into(),
            file: BufWriter::new(file),
            is_empty: true,
            records: PhantomData,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.is_empty
    }

    pub fn push(&mut self, record: &R) -> Result<()> {
        self.is_empty = false;
        let written = record.write(&mut self.file);
        written.with_context(|| cannot_write(&self.folder))
    }

    /// The records in the order in which they were pushed.
    pub fn read(self) -> Result<impl Iterator<Item = io::Result<R>>> {
        let flushed = self.file.into_inner().map_err(|error| error.into_error());
        let mut file = flushed.with_context(|| cannot_write(&self.folder))?;
        file.rewind()?;
        let mut input = BufReader::new(file);
        Ok(std::iter::from_fn(move || {
            match input.fill_buf().map(<[u8]>::is_empty) {
                Ok(true) => None,
                Ok(false) => Some(R::read(&mut input)),
                Err(error) => Some(Err(error)),
            }
        }))
    }

    pub(crate) fn bytes(&mut self) -> Result<u64> {
        // This also flushes the buffer.
        let position = self.file.stream_position();
        position.with_context(|| cannot_write(&self.folder))
    }
}

fn cannot_write(folder: &Path) -> String {
    format!("cannot write a temporary file in {}", folder.display())
}
