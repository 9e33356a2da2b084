//! The text form of a plan.

use quorate_durations::exact as duration;

use crate::connector::{Format, KafkaTable, SinkConnector, SourceConnector};
use crate::expr::{Expr, ExprKind};
use crate::function::{AggregateFunction, Function};
use crate::plan::{
    AggregateCall, Frame, JoinStrategy, Node, Operation, Plan, RowOrder, SortKey, Time, Window,
    Windowing,
};
use crate::row_pattern::{Quantifier, RowPattern};
use crate::time::{DAY, Pattern};
use crate::types::{DataType, Field};
use crate::value::Value;

/// Gives the name of an input column.
type Names<'a> = &'a dyn Fn(usize) -> String;

impl Plan {
    /// Describes each node: its inputs and their keys, what it computes, and its columns.
    pub fn explain(&self) -> String {
        let mut text = String::new();
        for node in &self.nodes {
            text += &format!(
                "{} ({})\n",
                node.id,
                if node.updating {
                    "updating"
                } else {
                    "append-only"
                }
            );
            let mut line = |label: &str, value: String| {
                if !value.is_empty() {
                    text += &format!("  {label:<10} {value}\n");
                }
            };
            for input in &node.inputs {
                let producer = &self.nodes[input.node];
                let key = match input.key.as_deref() {
                    None => String::new(),
                    Some([]) => ", on one worker".to_owned(),
                    Some(key) => format!(
                        ", by ({})",
                        list(
                            key.iter()
                                .map(|column| producer.columns[*column].name.clone())
                        )
                    ),
                };
                let ttl = input
                    .state_ttl_ms
                    .filter(|ttl| *ttl > 0)
                    .map_or(String::new(), |ttl| {
                        format!(", state TTL {}", duration(ttl))
                    });
                line("from", format!("{}{key}{ttl}", producer.id));
            }
            self.describe(node, &mut line);
            if let Some(zone) = &node.window_zone {
                line("time zone", zone.name().to_owned());
            }
            line("columns", list(node.columns.iter().map(Field::to_string)));
        }
        if !self.ignored.is_empty() {
            text += "without effect\n";
        }
        for (position, what) in &self.ignored {
            text += &format!("  line {:<5} {what}\n", position.line);
        }
        text
    }

    fn describe(&self, node: &Node, line: &mut dyn FnMut(&str, String)) {
        let inputs: Vec<_> = node
            .inputs
            .iter()
            .flat_map(|input| &self.nodes[input.node].columns)
            .collect();
        let name = &|column: usize| inputs[column].name.clone();
        let optional = |expr: &Option<Expr>, name: Names<'_>| {
            list(expr.iter().map(|expr| sql_text(expr, name)))
        };
        match &node.operation {
            Operation::Source(source) => {
                line(
                    "read",
                    match &source.connector {
                        SourceConnector::Kafka(kafka) => topics(&kafka.table),
                        SourceConnector::Datagen(datagen) => {
                            format!("{} generated rows per second", datagen.rows_per_second)
                        }
                    },
                );
                line(
                    "watermark",
                    optional(&source.watermark, &|column| {
                        node.columns[column].name.clone()
                    }),
                );
            }
            Operation::Sink(sink) => line(
                "write",
                match &sink.connector {
                    SinkConnector::Kafka(kafka) => topics(&kafka.table),
                    SinkConnector::Print => "print".to_owned(),
                    SinkConnector::Blackhole => "blackhole".to_owned(),
                },
            ),
            Operation::Calc(calc) => {
                line("where", optional(&calc.filter, name));
                line(
                    "select",
                    list(calc.projection.iter().map(|expr| sql_text(expr, name))),
                );
            }
            Operation::Unnest { column, .. } => line("array", name(*column)),
            Operation::AssignWindows(time, shape) => line("window", window(*time, *shape, name)),
            Operation::Aggregate(calls) | Operation::WindowAggregate(_, calls) => {
                if let Operation::WindowAggregate(Windowing::Assign(time, shape), _) =
                    node.operation
                {
                    line("window", window(time, shape, name));
                }
                line(
                    "compute",
                    list(calls.iter().map(|call| aggregate(call, name))),
                );
            }
            Operation::Join(join) => {
                line("type", format!("{:?}", join.kind).to_lowercase());
                match join.strategy {
                    JoinStrategy::Interval { lower, upper, .. } => line(
                        "interval",
                        format!(
                            "{} <= left time - right time <= {}",
                            duration(lower),
                            duration(upper)
                        ),
                    ),
                    JoinStrategy::Temporal([time, _]) => line("as of", name(time)),
                    JoinStrategy::Regular | JoinStrategy::Window(_) => {}
                }
                line("where", optional(&join.condition, name));
            }
            Operation::Deduplicate { time, keep_last } => line(
                "keep",
                format!(
                    "{} row by {}",
                    if *keep_last { "last" } else { "first" },
                    clock(*time, name)
                ),
            ),
            Operation::TopN(top) => {
                line(
                    "order by",
                    list(top.order.iter().map(|key| sort_key(key, name))),
                );
                line("limit", top.limit.to_string());
            }
            Operation::Sort(order) => line("order by", row_order(order, name)),
            Operation::Over(order, frame, calls) => {
                line("order by", row_order(order, name));
                let (unit, length) = match frame {
                    Frame::Rows(rows) => ("ROWS", rows.map(|it| it.to_string())),
                    Frame::Range(millis) => ("RANGE", millis.map(duration)),
                };
                line(
                    "frame",
                    format!(
                        "{unit} {} PRECEDING",
                        length.as_deref().unwrap_or("UNBOUNDED")
                    ),
                );
                line(
                    "compute",
                    list(calls.iter().map(|call| aggregate(call, name))),
                );
            }
            Operation::Match(order, pattern) => {
                line("order by", row_order(order, name));
                describe_pattern(pattern, &node.columns[node.key_width()..], line);
            }
            Operation::Union
            | Operation::FromChangelog
            | Operation::ToChangelog
            | Operation::Normalize
            | Operation::Materialize => {}
        }
    }
}

fn sort_key(key: &SortKey, name: Names<'_>) -> String {
    name(key.column) + if key.descending { " DESC" } else { "" }
}

fn row_order(order: &RowOrder, name: Names<'_>) -> String {
    let time = order.time.iter().map(|time| clock(*time, name));
    list(time.chain(order.keys.iter().map(|key| sort_key(key, name))))
}

fn describe_pattern(pattern: &RowPattern, values: &[Field], line: &mut dyn FnMut(&str, String)) {
    for variable in &pattern.variables {
        let Quantifier { min, max, greedy } = variable.quantifier;
        let max = max.map_or(String::new(), |max| max.to_string());
        let greedy = if greedy { " greedy" } else { "" };
        let condition = sql_text(&variable.condition, &|value| values[value].name.clone());
        line(
            "pattern",
            format!("{}{{{min},{max}}}{greedy} AS {condition}", variable.name),
        );
    }
    line("within", pattern.within_ms.map_or(String::new(), duration));
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

fn topics(table: &KafkaTable) -> String {
    let format = match table.value.format {
        Format::Json(_) => "json",
        Format::Avro(_) => "avro-confluent",
        Format::PlainAvro(_) => "avro",
        Format::Csv(_) => "csv",
        Format::Raw { .. } => "raw",
    };
    format!(
        "topic {} ({}{format}{})",
        table.topics.join(", "),
        if table.debezium.is_some() {
            "debezium-"
        } else {
            ""
        },
        if table.upsert { ", upsert" } else { "" }
    )
}

fn clock(time: Time, name: Names<'_>) -> String {
    match time {
        Time::Event(column) => name(column),
        Time::Processing => "PROCTIME()".to_owned(),
    }
}

fn window(time: Time, window: Window, name: Names<'_>) -> String {
    let (function, intervals) = match window {
        Window::Hop {
            size,
            slide,
            offset,
        } if size == slide => ("TUMBLE", vec![size, offset]),
        Window::Hop {
            size,
            slide,
            offset,
        } => ("HOP", vec![slide, size, offset]),
        Window::Cumulate { size, step, offset } => ("CUMULATE", vec![step, size, offset]),
        Window::Session { gap } => ("SESSION", vec![gap]),
    };
    format!(
        "{function}({}, {})",
        clock(time, name),
        list(
            intervals
                .into_iter()
                .filter(|millis| *millis != 0)
                .map(duration)
        )
    )
}

/// Converts a variant's name, such as `CharLength`, to `CHAR_LENGTH`.
fn upper_snake(variant: &dyn std::fmt::Debug) -> String {
    let (mut text, mut previous) = (String::new(), ' ');
    for letter in format!("{variant:?}").chars() {
        if letter.is_uppercase() && previous.is_lowercase() {
            text.push('_');
        }
        text.push(letter.to_ascii_uppercase());
        previous = letter;
    }
    text
}

pub(crate) fn aggregate(call: &AggregateCall, name: Names<'_>) -> String {
    let argument = format!(
        "{}{}",
        if call.distinct { "DISTINCT " } else { "" },
        call.argument.map_or("*".to_owned(), name)
    );
    let filter = call.filter.map_or(String::new(), |filter| {
        format!(" FILTER (WHERE {})", name(filter))
    });
    aggregate_text(&call.function, &argument) + &filter
}

pub(crate) fn aggregate_text(function: &AggregateFunction, argument: &str) -> String {
    match function {
        AggregateFunction::ListAgg(separator) => {
            format!("LISTAGG({argument}, '{}')", separator.escape_debug())
        }
        AggregateFunction::Lag(0) => argument.to_owned(),
        AggregateFunction::Lag(offset) => format!("LAG({argument}, {offset})"),
        AggregateFunction::Nth(offset) => format!("FIRST({argument}, {offset})"),
        function => format!("{}({argument})", upper_snake(function)),
    }
}

fn infix(expr: &Expr) -> Option<&'static str> {
    Some(match expr.as_call()?.0 {
        Function::And => " AND ",
        Function::Or => " OR ",
        Function::Eq => " = ",
        Function::NotEq => " <> ",
        Function::Lt => " < ",
        Function::LtEq => " <= ",
        Function::Gt => " > ",
        Function::GtEq => " >= ",
        Function::Add => " + ",
        Function::Subtract => " - ",
        Function::Multiply => " * ",
        Function::Divide => " / ",
        Function::Modulo => " % ",
        _ => return None,
    })
}

/// An expression in a notation close to SQL.
pub(crate) fn sql_text(expr: &Expr, name: Names<'_>) -> String {
    let (function, args) = match &expr.kind {
        ExprKind::Column(column) => return name(*column),
        ExprKind::Literal(value) => return literal(value, &expr.data_type),
        ExprKind::Call(function, args) => (function, args),
    };
    if let Some(operator) = infix(expr) {
        let operand = |arg| {
            if infix(arg).is_some() {
                format!("({})", sql_text(arg, name))
            } else {
                sql_text(arg, name)
            }
        };
        return args.iter().map(operand).collect::<Vec<_>>().join(operator);
    }
    let text = list(args.iter().map(|arg| sql_text(arg, name)));
    match function {
        Function::Cast | Function::TryCast if let [value, zone] = &args[..] => {
            let [value, zone] = [value, zone].map(|arg| sql_text(arg, name));
            format!(
                "{}({value} AS {} IN {zone})",
                upper_snake(function),
                expr.data_type
            )
        }
        Function::Cast | Function::TryCast => {
            format!("{}({text} AS {})", upper_snake(function), expr.data_type)
        }
        Function::Field(index) if let DataType::Row(fields) = &args[0].data_type => {
            format!("{text}.{}", fields[*index].name)
        }
        Function::Extract(unit) => format!("{}({text})", upper_snake(unit)),
        Function::FloorTime(unit) => format!("FLOOR({text} TO {})", upper_snake(unit)),
        Function::CeilTime(unit) => format!("CEIL({text} TO {})", upper_snake(unit)),
        _ => format!("{}({text})", upper_snake(function)),
    }
}

fn literal(value: &Value, data_type: &DataType) -> String {
    let time = |pattern, micros| {
        format!(
            "'{}'",
            Pattern::new(pattern)
                .expect("a valid pattern")
                .format(micros)
        )
    };
    match (value, data_type) {
        (Value::Null, _) => "NULL".to_owned(),
        (Value::Bool(value), _) => upper_snake(value),
        (Value::Int(micros), DataType::Interval) => duration(micros / 1000),
        (Value::Int(days), DataType::Date) => time("yyyy-MM-dd", days * DAY),
        (Value::Int(micros), DataType::Time(_)) => time("HH:mm:ss.SSS", *micros),
        (Value::Int(micros), _) if data_type.is_timestamp() => {
            time("yyyy-MM-dd HH:mm:ss.SSS", *micros)
        }
        (Value::Int(value), _) => value.to_string(),
        (Value::Double(value), _) => format!("{value:?}"),
        (Value::Decimal(digits), &DataType::Decimal(_, scale @ 1..)) => {
            let (unit, width) = (10_i128.pow(scale.into()), usize::from(scale));
            format!(
                "{}{}.{:0width$}",
                if *digits < 0 { "-" } else { "" },
                digits.abs() / unit,
                digits.abs() % unit
            )
        }
        (Value::Decimal(digits), _) => digits.to_string(),
        (Value::String(text), _) => format!("'{}'", text.escape_debug()),
        (Value::List(elements), DataType::Array(element)) => {
            let elements = Vec::from_iter(elements.iter().map(|it| literal(it, element)));
            format!("ARRAY[{}]", elements.join(", "))
        }
        (other, _) => format!("{other:?}"),
    }
}
