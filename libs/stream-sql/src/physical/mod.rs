//! Turns logical plans into nodes.
//!
//! Each operator asks its input for exactly the expressions that it needs. That prunes columns, and
//! merges consecutive projections and filters into one `Calc`.

mod aggregate;
pub(crate) mod fingerprint;
mod join;
mod ordered;
mod rank;
mod tables;
mod time_zone;

use std::collections::{BTreeMap, BTreeSet};

use crate::check::{Aggregation, SortExpr};
use crate::error::{Position, Result};
use crate::expr::{Expr, intern};
use crate::limits::MAX_NODES;
use crate::plan::{
    AggregateCall, Calc, Input, Node, Operation, Plan, SortKey, Time, Window, WindowColumns,
};
use crate::planner::Output;
use crate::relation::{Column, Kind, Relation, inline};
use crate::session;
use crate::tables::Settings;
use crate::types::Field;

pub(crate) fn build(outputs: &[Output]) -> Result<Plan> {
    let mut builder = Builder {
        nodes: Vec::new(),
        owner: String::new(),
        position: Position::START,
        settings: Settings::default(),
        used: BTreeMap::new(),
        prune: false,
        volatile: BTreeSet::new(),
    };
    // The first pass finds the columns that any reader of a table uses.
    builder.sinks(outputs)?;
    builder = Builder {
        nodes: Vec::new(),
        prune: true,
        volatile: BTreeSet::new(),
        ..builder
    };
    builder.sinks(outputs)?;
    fingerprint::assign(&mut builder.nodes);
    Ok(Plan {
        nodes: builder.nodes,
        ignored: session::ignored(),
    })
}

struct Builder {
    nodes: Vec<Node>,
    /// The table after which new nodes are named.
    owner: String,
    /// The current `INSERT`.
    position: Position,
    settings: Settings,
    /// The stored columns that are read, by table.
    used: BTreeMap<String, BTreeSet<usize>>,
    prune: bool,
    /// Nodes whose retractions depend on the clock, and so may not match the earlier rows.
    volatile: BTreeSet<usize>,
}

/// A node, and the definition over it of each needed column of a relation.
struct Built {
    node: usize,
    columns: BTreeMap<usize, Expr>,
}

/// The expressions that an operator needs from an input. They become its input columns.
struct Request<'a> {
    input: &'a Relation,
    exprs: Vec<Expr>,
}

impl<'a> Request<'a> {
    fn new(input: &'a Relation, columns: impl IntoIterator<Item = usize>) -> Self {
        Self {
            input,
            exprs: columns
                .into_iter()
                .map(|column| input.column(column))
                .collect(),
        }
    }

    fn add(&mut self, expr: &Expr) -> usize {
        intern(&mut self.exprs, expr.clone())
    }

    fn add_all(&mut self, exprs: &[Expr]) -> Vec<usize> {
        exprs.iter().map(|expr| self.add(expr)).collect()
    }

    fn column(&mut self, column: usize) -> usize {
        self.add(&self.input.column(column))
    }

    fn calls(&mut self, calls: &[Aggregation]) -> Vec<AggregateCall> {
        calls
            .iter()
            .map(|call| AggregateCall {
                function: call.function.clone(),
                argument: call.argument.as_ref().map(|argument| self.add(argument)),
                distinct: call.distinct,
                filter: call.filter.as_ref().map(|filter| self.add(filter)),
            })
            .collect()
    }

    fn sort_keys(&mut self, order: &[SortExpr]) -> Vec<SortKey> {
        order
            .iter()
            .map(|key| SortKey {
                column: self.add(&key.expr),
                descending: key.descending,
                nulls_first: key.nulls_first,
            })
            .collect()
    }

    fn time(&mut self, time: Time) -> Time {
        match time {
            Time::Event(column) => Time::Event(self.column(column)),
            Time::Processing => time,
        }
    }

    fn window(&mut self, window: WindowColumns) -> WindowColumns {
        WindowColumns {
            start: self.column(window.start),
            end: self.column(window.end),
        }
    }

    /// The input's column that each expression is, if it is one.
    fn layout(&self) -> Vec<Option<usize>> {
        self.exprs.iter().map(Expr::as_column).collect()
    }

    fn fields(&self) -> Vec<Field> {
        let field = |(index, expr): (usize, &Expr)| match expr.as_column() {
            Some(column) => self.input.columns[column].field(),
            None => Field::new(&format!("${index}"), expr.data_type.clone()),
        };
        self.exprs.iter().enumerate().map(field).collect()
    }
}

impl Input {
    fn new(node: usize, key: Option<Vec<usize>>) -> Self {
        Self {
            node,
            key,
            state_ttl_ms: None,
        }
    }
}

impl Builder {
    /// Adds a node, or finds an equal one of the same owner. Owners share no state, so that one
    /// `INSERT` can change without the others.
    fn push(
        &mut self,
        operation: Operation,
        inputs: Vec<Input>,
        columns: Vec<Field>,
        updating: bool,
    ) -> Result<usize> {
        let name = format!("{}.{}", self.owner, operation.name());
        let mut count = 0;
        for (index, node) in self.nodes.iter().enumerate() {
            if node
                .id
                .trim_end_matches(|letter: char| letter.is_ascii_digit())
                == name
            {
                if node.inputs == inputs && node.operation == operation {
                    return Ok(index);
                }
                count += 1;
            }
        }
        if self.nodes.len() == MAX_NODES {
            return self.position.fail(format!(
                "the script needs more than {MAX_NODES} operators; split it into jobs"
            ));
        }
        let id = if count == 0 {
            name
        } else {
            format!("{name}{}", count + 1)
        };
        let node = Node {
            id,
            fingerprint: 0,
            earlier_widths: Vec::new(),
            operation,
            inputs,
            columns,
            updating,
            window_zone: None,
        };
        let reads_clock = match &node.operation {
            Operation::Calc(calc) => calc
                .projection
                .iter()
                .chain(&calc.filter)
                .any(Expr::is_volatile),
            Operation::Join(join) => join.condition.iter().any(Expr::is_volatile),
            _ => false,
        };
        if updating && reads_clock
            || node
                .inputs
                .iter()
                .any(|input| self.volatile.contains(&input.node))
        {
            let filters_by_clock = matches!(&node.operation, Operation::Calc(calc) if calc.filter.iter().any(Expr::is_volatile));
            if node.is_stateful() || filters_by_clock {
                return self.position.fail(
                    "the query uses the current time, a random value or the \
                     metadata of a table without a PRIMARY KEY on updating rows, so they could \
                     not be retracted; compute it before the first GROUP BY or join",
                );
            }
            self.volatile.insert(self.nodes.len());
        }
        self.nodes.push(node);
        Ok(self.nodes.len() - 1)
    }

    /// Describes a node whose columns are these columns of a relation.
    fn built(&self, node: usize, layout: impl IntoIterator<Item = Option<usize>>) -> Built {
        let columns = layout
            .into_iter()
            .zip(&self.nodes[node].columns)
            .enumerate();
        Built {
            node,
            columns: columns
                .filter_map(|(index, (column, field))| {
                    Some((column?, Expr::column(index, field.data_type.clone())))
                })
                .collect(),
        }
    }

    fn fulfil(&mut self, request: &Request<'_>) -> Result<usize> {
        self.lower(
            request.input,
            request.exprs.clone(),
            Vec::new(),
            request.fields(),
        )
    }

    /// A node that emits `projection` for the rows of `rel` that satisfy `conditions`.
    fn lower(
        &mut self,
        rel: &Relation,
        projection: Vec<Expr>,
        conditions: Vec<Expr>,
        fields: Vec<Field>,
    ) -> Result<usize> {
        let references: Vec<_> = projection
            .iter()
            .chain(&conditions)
            .flat_map(Expr::columns)
            .collect();
        match &rel.kind {
            Kind::Filter(earlier) => {
                return self.lower(
                    &rel.inputs[0],
                    projection,
                    [earlier.clone(), conditions].concat(),
                    fields,
                );
            }
            Kind::Project(exprs) => {
                let mut seen = BTreeSet::new();
                let computed_once = references
                    .iter()
                    .all(|column| exprs[*column].size() <= 1 || seen.insert(column));
                if computed_once
                    && let Some(projection) = inline_all(&projection, exprs)
                    && let Some(conditions) = inline_all(&conditions, exprs)
                {
                    return self.lower(&rel.inputs[0], projection, conditions, fields);
                }
            }
            _ => {}
        }
        let Built { node, columns } =
            self.zoned_operator(rel, &references.into_iter().collect())?;
        let place =
            |expr: &Expr| expr.rewrite(&mut |part| Some(columns[&part.as_column()?].clone()));
        let calc = Calc {
            filter: Expr::all(conditions).as_ref().map(place),
            projection: projection.iter().map(place).collect(),
        };
        if calc.filter.is_none()
            && calc
                .projection
                .iter()
                .map(Expr::as_column)
                .eq((0..self.nodes[node].columns.len()).map(Some))
        {
            return Ok(node);
        }
        self.push(
            Operation::Calc(calc),
            vec![Input::new(node, None)],
            fields,
            rel.updating,
        )
    }

    /// Builds the root of `rel`, with at least the `needed` columns.
    fn operator(&mut self, rel: &Relation, needed: &BTreeSet<usize>) -> Result<Built> {
        let own = Request::new(rel, needed.iter().copied());
        let passed_through = || {
            Request::new(
                &rel.inputs[0],
                needed.range(..rel.inputs[0].columns.len()).copied(),
            )
        };
        match &rel.kind {
            Kind::Filter(_) => unreachable!("a filter becomes part of a Calc"),
            Kind::Scan(table) => self.scan(table, needed),
            Kind::Sequence(count) => self.sequence(rel, *count),
            Kind::Project(exprs) => {
                let node = self.lower(
                    &rel.inputs[0],
                    needed.iter().map(|column| exprs[*column].clone()).collect(),
                    Vec::new(),
                    own.fields(),
                )?;
                Ok(self.built(node, own.layout()))
            }
            Kind::Union => {
                let inputs = rel
                    .inputs
                    .iter()
                    .map(|input| self.fulfil(&Request::new(input, needed.iter().copied())))
                    .collect::<Result<_>>()?;
                let node = self.union(inputs, own.fields())?;
                Ok(self.built(node, own.layout()))
            }
            Kind::Unnest { array, outer } => {
                let mut request = passed_through();
                let operation = Operation::Unnest {
                    column: request.add(array),
                    outer: *outer,
                };
                let input = Input::new(self.fulfil(&request)?, None);
                self.append(rel, &request, operation, input, 1)
            }
            Kind::Windows(spec) => {
                let mut request = passed_through();
                let operation =
                    Operation::AssignWindows(request.window_time(spec.time), spec.window);
                let key = matches!(spec.window, Window::Session { .. })
                    .then(|| request.add_all(&spec.partition));
                let input = Input::new(self.fulfil(&request)?, key);
                self.append(rel, &request, operation, input, 3)
            }
            Kind::Ordered(spec) => self.ordered(rel, spec, passed_through()),
            Kind::Aggregate(spec) => self.aggregate(rel, spec),
            Kind::Join(spec, analysis) => self.join(rel, spec, analysis, needed),
            Kind::Rank(spec, strategy) => self.rank(
                rel,
                spec,
                *strategy,
                passed_through(),
                needed.contains(&(rel.columns.len() - 1)),
            ),
        }
    }

    /// Adds an operator that emits its input columns, then the last `count` columns of `rel`.
    fn append(
        &mut self,
        rel: &Relation,
        request: &Request<'_>,
        operation: Operation,
        input: Input,
        count: usize,
    ) -> Result<Built> {
        let first = rel.columns.len() - count;
        let fields = request
            .fields()
            .into_iter()
            .chain(rel.columns[first..].iter().map(Column::field));
        let node = self.push(operation, vec![input], fields.collect(), rel.updating)?;
        Ok(self.built(
            node,
            request.layout().into_iter().chain((first..).map(Some)),
        ))
    }

    fn union(&mut self, inputs: Vec<usize>, fields: Vec<Field>) -> Result<usize> {
        if let [only] = inputs[..] {
            return Ok(only);
        }
        let updating = inputs.iter().any(|input| self.nodes[*input].updating);
        self.push(
            Operation::Union,
            inputs
                .into_iter()
                .map(|input| Input::new(input, None))
                .collect(),
            fields,
            updating,
        )
    }

    /// The input of an operator whose state only a TTL removes.
    fn expiring(&self, node: usize, key: Vec<usize>, hint: Option<i64>) -> Input {
        Input {
            node,
            key: Some(key),
            state_ttl_ms: hint.or(self.settings.state_ttl_ms),
        }
    }
}

fn inline_all(exprs: &[Expr], definitions: &[Expr]) -> Option<Vec<Expr>> {
    exprs.iter().map(|expr| inline(expr, definitions)).collect()
}
