//! Finds the further errors of a table with a faulty option, and lets its queries be checked.

use super::Table;
use crate::Mode;
use crate::error::{Errors, Position, Result, SqlError};
use crate::syntax::{CreateTable, FlinkDialect, Property};

impl Table {
    /// A stand-in with the table's columns, or else `first`, the error of [`Table::new`].
    pub fn recover(
        ddl: &CreateTable,
        first: &SqlError,
        dialect: &FlinkDialect,
        mode: Mode,
        errors: &mut Errors,
    ) -> Result<Self> {
        let position = Position::of(&ddl.name);
        let mut ddl = ddl.clone();
        let mut error = first.clone();
        while !errors.is_full()
            && let Some(index) = ddl.options.iter().position(|it| it.position == error.position)
            // Its absence would make 'key.format' an error.
            && ddl.options.remove(index).key != "key.fields"
        {
            error = match Self::new(&ddl, dialect, mode) {
                Ok(table) => return Ok(table),
                // The removed option is required.
                Err(error) if error.position == position => break,
                Err(error) => error,
            };
            errors.add(error.clone());
        }
        let options = [
            ("connector", "kafka"),
            ("topic", "unknown"),
            ("format", "json"),
        ];
        ddl.options = Vec::from(options.map(|(key, value)| Property {
            position,
            key: key.to_owned(),
            value: value.to_owned(),
        }));
        // This mode allows a primary key on any table.
        let table = Self::new(&ddl, dialect, Mode::Test).map_err(|_| first.clone())?;
        Ok(Self {
            is_stand_in: true,
            ..table
        })
    }
}
