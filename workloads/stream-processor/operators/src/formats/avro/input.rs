//! The primitives of Avro's binary encoding, read with bounds on work and depth.

use quorate_avro::{AvroSchema, Kind, TypeId};

/// The nesting of a skipped value. A recursive schema sets no limit itself.
const MAX_DEPTH: usize = 256;
/// Nulls and empty records take no bytes, so a short record could claim any number of them.
const MAX_VALUES_PER_BYTE: usize = 8;
const MIN_VALUE_BUDGET: usize = 1 << 16;

/// The unread part of a record.
pub struct Input<'a> {
    bytes: &'a [u8],
    budget: usize,
}

impl<'a> Input<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            budget: MIN_VALUE_BUDGET + bytes.len() * MAX_VALUES_PER_BYTE,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    pub fn count_value(&mut self) -> Result<(), String> {
        self.budget = self
            .budget
            .checked_sub(1)
            .ok_or("the record has too many empty values")?;
        Ok(())
    }

    pub fn take(&mut self, length: usize) -> Result<&'a [u8], String> {
        Ok(self
            .bytes
            .split_off(..length)
            .ok_or("the record is truncated")?)
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], String> {
        Ok(self.take(N)?.try_into().expect("N bytes were taken"))
    }

    pub fn long(&mut self) -> Result<i64, String> {
        let mut zigzag = 0;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
        }
        Err("a number is too long".into())
    }

    fn size(&mut self) -> Result<usize, String> {
        usize::try_from(self.long()?).map_err(|_| "a length or an index is negative".into())
    }

    /// A `fixed` of the given size, or else `bytes`.
    pub fn bytes(&mut self, fixed: Option<usize>) -> Result<&'a [u8], String> {
        let length = fixed.map_or_else(|| self.size(), Ok)?;
        self.take(length)
    }

    /// A union's branch or an enum's symbol.
    pub fn select<'b, T>(&mut self, choices: &'b [T]) -> Result<&'b T, String> {
        Ok(choices
            .get(self.size()?)
            .ok_or("the index of a union or an enum is out of range")?)
    }

    /// Calls `item` for each item of an array or a map.
    pub fn blocks(
        &mut self,
        item: &mut dyn FnMut(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        loop {
            let count = self.long()?;
            if count == 0 {
                return Ok(());
            }
            // The block's size in bytes follows a negative count.
            if count < 0 {
                self.size()?;
            }
            for _ in 0..count.unsigned_abs() {
                item(self)?;
            }
        }
    }

    pub fn skip(&mut self, schema: &AvroSchema, id: TypeId, depth: usize) -> Result<(), String> {
        self.count_value()?;
        if depth > MAX_DEPTH {
            return Err(format!(
                "the record is nested more than {MAX_DEPTH} levels deep"
            ));
        }
        match &schema.types[id].kind {
            Kind::Undefined => unreachable!("the parser resolves all names"),
            Kind::Primitive => match schema.types[id].name.as_str() {
                "null" => Ok(()),
                "float" => self.take(4).map(drop),
                "double" => self.take(8).map(drop),
                "bytes" | "string" => self.bytes(None).map(drop),
                _ => self.long().map(drop),
            },
            Kind::Enum { symbols, .. } => self.select(symbols).map(drop),
            Kind::Fixed(size) => self.take(*size as usize).map(drop),
            Kind::Union(branches) => {
                let branch = self.select(branches)?;
                self.skip(schema, *branch, depth + 1)
            }
            Kind::Record(fields) => fields
                .iter()
                .try_for_each(|field| self.skip(schema, field.type_id, depth + 1)),
            Kind::Array(item) => self.blocks(&mut |input| input.skip(schema, *item, depth + 1)),
            Kind::Map(value) => self.blocks(&mut |input| {
                input.bytes(None)?;
                input.skip(schema, *value, depth + 1)
            }),
        }
    }
}
