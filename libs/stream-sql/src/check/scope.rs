//! The names that an expression can use.

use super::scalar::resolve;
use crate::column::Column;
use crate::expr::Expr;

#[derive(Clone)]
pub(crate) struct Binding {
    pub table: Option<String>,
    pub name: String,
    pub expr: Expr,
    /// Whether the name needs its table, because `USING` merged it with another column.
    pub qualified_only: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Scope {
    pub bindings: Vec<Binding>,
    /// The enclosing query of a correlated subquery.
    pub outer: Option<Box<Scope>>,
}

impl Scope {
    pub fn new(table: Option<&str>, columns: &[Column]) -> Self {
        let mut scope = Self::default();
        for (index, column) in columns.iter().enumerate() {
            scope.add(
                table,
                &column.name,
                Expr::column(index, column.data_type.clone()),
            );
        }
        scope
    }

    pub fn add(&mut self, table: Option<&str>, name: &str, expr: Expr) {
        self.bindings.push(Binding {
            table: table.map(str::to_owned),
            name: name.to_owned(),
            expr,
            qualified_only: false,
        });
    }

    /// The same names, for a row that has `offset` other columns in front.
    pub fn shifted(mut self, offset: usize) -> Self {
        for binding in &mut self.bindings {
            binding.expr = binding.expr.renumber(&|index| index + offset);
        }
        self
    }

    /// The columns of `table.*`, or of `*`.
    pub fn visible(&self, table: Option<&str>) -> impl Iterator<Item = &Binding> {
        self.bindings.iter().filter(move |binding| match table {
            Some(_) => binding.table.as_deref() == table,
            None => !binding.qualified_only,
        })
    }

    /// Resolves `[table.]column[.field...]`.
    pub fn lookup(&self, parts: &[&str]) -> Result<Expr, String> {
        for (table, path) in [(Some(parts[0]), &parts[1..]), (None, parts)] {
            let Some((name, fields)) = path.split_first() else {
                continue;
            };
            let mut found = self.visible(table).filter(|binding| binding.name == *name);
            let Some(binding) = found.next() else {
                continue;
            };
            if found.next().is_some() {
                return Err(format!(
                    "the column `{name}` is ambiguous; qualify it with its table, or rename one"
                ));
            }
            return fields.iter().try_fold(binding.expr.clone(), |row, field| {
                resolve(".", &[row, Expr::string(field)])
            });
        }
        if let Some(Ok(expr)) = self.outer.as_ref().map(|outer| outer.lookup(parts)) {
            return Ok(expr);
        }
        let describe = |binding: &Binding| match &binding.table {
            Some(table) if parts.len() > 1 => format!("{table}.{}", binding.name),
            _ => binding.name.clone(),
        };
        let known: Vec<_> = self.bindings.iter().map(describe).collect();
        Err(format!(
            "unknown column `{}`; the input has ({:.300})",
            parts.join("."),
            known.join(", ")
        ))
    }
}
