//! The part of Cassandra's native protocol, version 4, that the benchmark needs.

use anyhow::{Context, Result, ensure};
use bytes::{Buf, BufMut, Bytes};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

pub const ONE: u16 = 1;
pub const QUORUM: u16 = 4;
pub const SERIAL: u16 = 8;

const ERROR: u8 = 0;
const STARTUP: u8 = 1;
const PREPARE: u8 = 9;
const EXECUTE: u8 = 10;
const WITH_VALUES: u8 = 1;
const ROWS: u32 = 2;
/// Error codes below this one report unavailability, overload and timeouts.
const SYNTAX_ERROR: u32 = 0x2000;

/// A connection with one request in flight.
pub struct CqlConnection(BufReader<TcpStream>);

/// The result of a statement.
#[derive(PartialEq)]
pub enum CqlResult {
    Failed,
    NoRows,
    /// The first column of the first row.
    Cell(Vec<u8>),
}

impl CqlConnection {
    pub async fn open(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut connection = Self(BufReader::new(stream));
        connection
            .call(STARTUP, b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0")
            .await?
            .context("Cassandra refused the connection")?;
        Ok(connection)
    }

    /// Returns the statement's ID.
    pub async fn prepare(&mut self, statement: &str) -> Result<Bytes> {
        let body = [
            &(statement.len() as u32).to_be_bytes()[..],
            statement.as_bytes(),
        ]
        .concat();
        let mut response = self
            .call(PREPARE, &body)
            .await?
            .context("Cassandra is unavailable")?;
        let _kind = response.try_get_u32()?;
        short_bytes(&mut response)
    }

    pub async fn execute(
        &mut self,
        statement: &[u8],
        consistency: u16,
        values: &[&[u8]],
    ) -> Result<CqlResult> {
        let mut body = Vec::new();
        body.put_u16(statement.len() as u16);
        body.put_slice(statement);
        body.put_u16(consistency);
        body.put_u8(WITH_VALUES);
        body.put_u16(values.len() as u16);
        for value in values {
            body.put_u32(value.len() as u32);
            body.put_slice(value);
        }
        self.call(EXECUTE, &body)
            .await?
            .map_or(Ok(CqlResult::Failed), first_cell)
    }

    /// The response's body, or `None` after a transient error.
    async fn call(&mut self, opcode: u8, body: &[u8]) -> Result<Option<Bytes>> {
        let frame = [
            &[4, 0, 0, 0, opcode][..],
            &(body.len() as u32).to_be_bytes(),
            body,
        ]
        .concat();
        self.0.write_all(&frame).await?;
        let mut header = [0; 5];
        self.0.read_exact(&mut header).await?;
        let mut body = vec![0; self.0.read_u32().await? as usize];
        self.0.read_exact(&mut body).await?;
        let mut body = Bytes::from(body);
        let has_warnings = header[1] & 8 != 0;
        if has_warnings {
            for _ in 0..body.try_get_u16()? {
                short_bytes(&mut body)?;
            }
        }
        if header[4] != ERROR {
            return Ok(Some(body));
        }
        ensure!(
            body.try_get_u32()? < SYNTAX_ERROR,
            "Cassandra: {:?}",
            short_bytes(&mut body)?
        );
        Ok(None)
    }
}

fn first_cell(mut body: Bytes) -> Result<CqlResult> {
    if body.try_get_u32()? != ROWS {
        return Ok(CqlResult::NoRows);
    }
    let (flags, columns) = (body.try_get_u32()?, body.try_get_u32()?);
    ensure!(flags == 1, "expected one page from one table");
    let (_keyspace, _table) = (short_bytes(&mut body)?, short_bytes(&mut body)?);
    for _ in 0..columns {
        let (_name, _type) = (short_bytes(&mut body)?, body.try_get_u16()?);
    }
    if body.try_get_u32()? == 0 {
        return Ok(CqlResult::NoRows);
    }
    let length = body.try_get_u32()? as usize;
    Ok(CqlResult::Cell(
        body.get(..length).context("the cell is null")?.to_vec(),
    ))
}

fn short_bytes(body: &mut Bytes) -> Result<Bytes> {
    let length = usize::from(body.try_get_u16()?);
    ensure!(length <= body.len(), "the response is truncated");
    Ok(body.split_to(length))
}
