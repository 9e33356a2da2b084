//! Fingerprints of state.
//!
//! A stateful node's fingerprint covers its operation, its keys and the lineage of its input: how
//! each column derives from the sources. Aliases, TTLs and filters on insert-only rows are left out.
//!
//! Checkpoints store fingerprints. A change to what is hashed here, or to the `Debug` form of an
//! operation, orphans the state of running jobs. The test `fingerprints_are_stable` guards that.

use std::fmt::Debug;

use crate::connector::SourceConnector;
use crate::expr::{Expr, ExprKind};
use crate::function::Function;
use crate::plan::{Node, Operation};

/// Hashes of where a node's rows and each of its columns come from.
#[derive(Debug)]
struct Lineage {
    rows: u64,
    columns: Vec<u64>,
}

pub(crate) fn hash(value: &dyn Debug) -> u64 {
    siphasher::sip::SipHasher13::new().hash(format!("{value:?}").as_bytes())
}

/// The function under which a call is hashed. One that was split off another keeps that one's name.
fn stored_function(function: Function, args: &[Expr]) -> Function {
    match (function, args) {
        (Function::FromEpoch, _) => Function::Multiply,
        (Function::LeadingTimestamp, [_]) => Function::TryCast,
        (Function::LeadingTimestamp, _) => Function::ToTimestamp,
        _ => function,
    }
}

fn use_stored_functions(expr: &mut Expr) {
    if let ExprKind::Call(function, args) = &mut expr.kind {
        *function = stored_function(*function, args);
        args.iter_mut().for_each(use_stored_functions);
    }
}

pub(crate) fn expression(expr: &Expr, columns: &[u64]) -> u64 {
    match &expr.kind {
        ExprKind::Column(index) => columns[*index],
        ExprKind::Literal(value) => hash(&(value, expr.data_type.to_string())),
        ExprKind::Call(function, args) => {
            let function = stored_function(*function, args);
            let args: Vec<_> = args.iter().map(|arg| expression(arg, columns)).collect();
            hash(&(function, args, expr.data_type.to_string()))
        }
    }
}

pub(super) fn assign(nodes: &mut [Node]) {
    let mut lineages: Vec<Lineage> = Vec::new();
    for node in nodes {
        let inputs: Vec<_> = node
            .inputs
            .iter()
            .map(|input| &lineages[input.node])
            .collect();
        node.fingerprint = hash(&node.id);
        let (rows, columns) = match &node.operation {
            Operation::Source(source) => {
                if let SourceConnector::Kafka(kafka) = &source.connector {
                    let mut topics = kafka.table.topics.clone();
                    topics.sort();
                    node.fingerprint = hash(&(&node.id, topics));
                    // Operators store retractable rows differently.
                    if kafka.table.debezium.is_some() {
                        node.fingerprint = hash(&(node.fingerprint, "debezium"));
                    }
                }
                (
                    node.fingerprint,
                    node.columns
                        .iter()
                        .map(|field| hash(&field.to_string()))
                        .collect(),
                )
            }
            Operation::Sink(_) => (0, Vec::new()),
            Operation::Calc(calc) => {
                let Lineage { rows, columns } = inputs[0];
                // Under a new filter, a retraction could arrive for a row that never did.
                let filter = calc.filter.as_ref().filter(|_| node.updating);
                (
                    filter.map_or(*rows, |filter| hash(&(rows, expression(filter, columns)))),
                    calc.projection
                        .iter()
                        .map(|expr| expression(expr, columns))
                        .collect(),
                )
            }
            Operation::Union => {
                let across = |part: &dyn Fn(&Lineage) -> u64| {
                    hash(&inputs.iter().map(|input| part(input)).collect::<Vec<_>>())
                };
                (
                    across(&|input| input.rows),
                    (0..node.columns.len())
                        .map(|index| across(&|input| input.columns[index]))
                        .collect(),
                )
            }
            operation => {
                let mut operation = operation.clone();
                if let Operation::Join(join) = &mut operation {
                    join.condition.iter_mut().for_each(use_stored_functions);
                }
                let keys: Vec<_> = node.inputs.iter().map(|input| &input.key).collect();
                let mut rows = hash(&(operation, keys, inputs));
                if let Some(zone) = &node.window_zone {
                    rows = hash(&(rows, zone.name()));
                }
                node.fingerprint = hash(&(&node.id, rows));
                (
                    rows,
                    (0..node.columns.len())
                        .map(|index| hash(&(rows, index)))
                        .collect(),
                )
            }
        };
        lineages.push(Lineage { rows, columns });
    }
}
