//! The logical plan: a tree of relational operators.
//!
//! The constructors derive time attributes, keys and whether rows are updated. Filters move down as
//! they are added, because they decide the algorithm of a join and the limit of a ranking.

mod filter;
mod join;
mod ordered;
mod rank;

use std::rc::Rc;

use crate::check::Aggregation;
use crate::check::coercion::without_relabeling;
pub(crate) use crate::column::{Column, Role, WindowTag};
use crate::error::{Position, Result};
use crate::expr::Expr;
use crate::function::Function;
use crate::limits::{MAX_COLUMNS, MAX_NODES, MAX_WEIGHT};
use crate::plan::{Time, Window, WindowColumns};
use crate::tables::{Changes, Table};
use crate::types::DataType;
pub(crate) use filter::inline;
pub(crate) use join::{JoinAnalysis, JoinSpec};
pub(crate) use ordered::{OrderedOperation, OrderedSpec};
pub(crate) use rank::{RankSpec, RankStrategy};

pub(crate) type Rel = Rc<Relation>;

pub(crate) struct Relation {
    pub kind: Kind,
    pub inputs: Vec<Rel>,
    pub columns: Vec<Column>,
    pub updating: bool,
    /// Columns that identify a row, such that each `-U` is followed by a `+U` with the same key.
    pub upsert_key: Option<Vec<usize>>,
    /// The number of columns and terms in the tree.
    pub weight: usize,
    depth: usize,
}

pub(crate) enum Kind {
    /// The stored columns of a table.
    Scan(Rc<Table>),
    /// The numbers from 0 to below this count.
    Sequence(u64),
    Project(Vec<Expr>),
    Filter(Vec<Expr>),
    Union,
    Unnest {
        array: Expr,
        outer: bool,
    },
    Windows(WindowSpec),
    Aggregate(AggregateSpec),
    Join(JoinSpec, JoinAnalysis),
    Rank(RankSpec, RankStrategy),
    Ordered(OrderedSpec),
}

pub(crate) struct WindowSpec {
    pub time: Time,
    pub window: Window,
    /// The key of sessions.
    pub partition: Vec<Expr>,
}

/// Emits the keys, the calls and, with a window, its start, end and time.
pub(crate) struct AggregateSpec {
    pub position: Position,
    pub keys: Vec<Expr>,
    pub calls: Vec<Aggregation>,
    pub window: Option<WindowColumns>,
    pub state_ttl_ms: Option<i64>,
}

impl Relation {
    fn new(kind: Kind, inputs: Vec<Rel>, columns: Vec<Column>) -> Self {
        let size = |exprs: &[Expr]| exprs.iter().map(Expr::size).sum::<usize>();
        let terms = match &kind {
            Kind::Project(exprs)
            | Kind::Filter(exprs)
            | Kind::Windows(WindowSpec {
                partition: exprs, ..
            })
            | Kind::Join(
                JoinSpec {
                    conditions: exprs, ..
                },
                _,
            ) => size(exprs),
            Kind::Unnest { array, .. } => array.size(),
            Kind::Aggregate(spec) => {
                size(&spec.keys) + spec.calls.iter().map(Aggregation::size).sum::<usize>()
            }
            Kind::Rank(spec, _) => spec.ranking.size(),
            Kind::Ordered(spec) => spec.size(),
            Kind::Scan(_) | Kind::Sequence(_) | Kind::Union => 1,
        };
        Self {
            updating: inputs.iter().any(|input| input.updating),
            upsert_key: None,
            weight: terms + columns.len() + inputs.iter().map(|input| input.weight).sum::<usize>(),
            depth: 1 + inputs.iter().map(|input| input.depth).max().unwrap_or(0),
            kind,
            inputs,
            columns,
        }
    }

    pub fn within_limits(self: Rel, position: Position) -> Result<Rel> {
        if self.weight > MAX_WEIGHT || self.depth > MAX_NODES || self.columns.len() > MAX_COLUMNS {
            return position
                .fail("the query is too large with its views expanded; split it into jobs");
        }
        Ok(self)
    }

    pub fn column(&self, index: usize) -> Expr {
        Expr::column(index, self.columns[index].data_type.clone())
    }

    pub fn all_columns(&self) -> Vec<Expr> {
        (0..self.columns.len())
            .map(|index| self.column(index))
            .collect()
    }

    pub fn role(&self, expr: &Expr) -> Role {
        match (expr.as_column(), expr.as_call()) {
            (Some(index), _) => self.columns[index].role,
            (_, Some((Function::Now, _))) => Role::ProcessingTime,
            _ => Role::Plain,
        }
    }

    /// The time that an expression denotes, if it is a time attribute.
    pub fn time(&self, expr: &Expr) -> Option<Time> {
        match self.role(expr) {
            role if role.is_event_time() => expr.as_column().map(Time::Event),
            Role::ProcessingTime | Role::WindowTime(_) => Some(Time::Processing),
            _ => None,
        }
    }

    /// The window whose start and end are among the keys.
    pub fn window_in(&self, keys: &[Expr]) -> Option<(WindowColumns, WindowTag)> {
        let tag = keys.iter().find_map(|key| self.role(key).window())?;
        let find = |role| keys.iter().find(|key| self.role(key) == role)?.as_column();
        Some((
            WindowColumns {
                start: find(Role::WindowStart(tag))?,
                end: find(Role::WindowEnd(tag))?,
            },
            tag,
        ))
    }

    /// The columns, with only the roles that `keep` accepts.
    fn columns_keeping(&self, keep: impl Fn(Role) -> bool) -> Vec<Column> {
        let convert = |column: &Column| Column {
            role: if keep(column.role) {
                column.role
            } else {
                Role::Plain
            },
            ..column.clone()
        };
        self.columns.iter().map(convert).collect()
    }

    /// The declared columns of a table.
    pub fn scan(table: &Rc<Table>) -> Rel {
        let stored = table
            .stored
            .iter()
            .map(|field| Column::new(&field.name, field.data_type.clone()));
        let scan = Rc::new(Self {
            updating: table.changes != Changes::InsertOnly,
            upsert_key: (!table.primary_key.is_empty()).then(|| table.primary_key.clone()),
            ..Self::new(Kind::Scan(table.clone()), Vec::new(), stored.collect())
        });
        let mut declared = scan.projection(table.columns.clone());
        if let Some(column) = table.event_time {
            declared.columns[column].role = Role::EventTime;
        }
        Rc::new(declared)
    }

    pub fn sequence(count: u64) -> Rel {
        Rc::new(Self::new(
            Kind::Sequence(count),
            Vec::new(),
            vec![Column::new("row", DataType::BigInt)],
        ))
    }

    fn projection(self: Rel, items: Vec<(String, Expr)>) -> Self {
        let describe = |(name, expr): (String, Expr)| {
            (
                Column {
                    name,
                    data_type: expr.data_type.clone(),
                    role: self.role(&expr),
                },
                expr,
            )
        };
        let (columns, exprs): (_, Vec<_>) = items.into_iter().map(describe).unzip();
        let find = |column: &usize| {
            exprs
                .iter()
                .position(|expr| without_relabeling(expr).as_column() == Some(*column))
        };
        let upsert_key = self
            .upsert_key
            .as_ref()
            .and_then(|key| key.iter().map(find).collect());
        Self {
            upsert_key,
            ..Self::new(Kind::Project(exprs), vec![self], columns)
        }
    }

    pub fn project(self: Rel, items: Vec<(String, Expr)>) -> Rel {
        Rc::new(self.projection(items))
    }

    /// Pairs the names of the columns with other definitions.
    pub fn named(&self, exprs: impl IntoIterator<Item = Expr>) -> Vec<(String, Expr)> {
        self.columns
            .iter()
            .map(|column| column.name.clone())
            .zip(exprs)
            .collect()
    }

    /// `UNION ALL` of inputs with equal types.
    pub fn union(inputs: Vec<Rel>) -> Rel {
        let mut columns = inputs[0].columns.clone();
        for (index, column) in columns.iter_mut().enumerate() {
            if inputs
                .iter()
                .any(|input| input.columns[index].role != column.role)
            {
                column.role = Role::Plain;
            }
        }
        Rc::new(Self::new(Kind::Union, inputs, columns))
    }

    pub fn unnest(self: Rel, array: Expr, element: DataType, outer: bool) -> Rel {
        let mut columns = self.columns.clone();
        columns.push(Column::new("element", element));
        Rc::new(Self::new(
            Kind::Unnest { array, outer },
            vec![self],
            columns,
        ))
    }

    pub fn windows(self: Rel, spec: WindowSpec) -> Rel {
        let local_time_zone = !matches!(spec.time, Time::Event(column) if matches!(self.columns[column].data_type, DataType::Timestamp(_)));
        let tag = WindowTag {
            window: spec.window,
            event_time: spec.time != Time::Processing,
            local_time_zone,
        };
        // Sessions hold rows back until the watermark has passed them.
        let delays = matches!(spec.window, Window::Session { .. });
        let mut columns = self.columns_keeping(|role| !delays && role.window().is_none());
        columns.extend(tag.columns());
        Rc::new(Self::new(Kind::Windows(spec), vec![self], columns))
    }

    pub fn aggregate(self: Rel, spec: AggregateSpec, names: &[String]) -> Rel {
        let types = spec
            .keys
            .iter()
            .map(|key| &key.data_type)
            .chain(spec.calls.iter().map(|call| &call.data_type));
        let mut columns: Vec<_> = names
            .iter()
            .zip(types)
            .map(|(name, data_type)| Column::new(name, data_type.clone()))
            .collect();
        let tag = spec
            .window
            .and_then(|window| self.columns[window.start].role.window());
        columns.extend(tag.into_iter().flat_map(WindowTag::columns));
        let upsert_key = tag.is_none().then(|| (0..spec.keys.len()).collect());
        Rc::new(Self {
            updating: tag.is_none(),
            upsert_key,
            ..Self::new(Kind::Aggregate(spec), vec![self], columns)
        })
    }
}
