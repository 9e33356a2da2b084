//! Document paths and projections.

use std::collections::BTreeMap;
use std::fmt;

use crate::error::{Result, reject, require};
use crate::value::{Item, Value};

pub const MAX_PATH_STEPS: usize = 32;

/// A step into a map or a list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    Member(String),
    Index(usize),
}

/// A document path, such as `a.b[0]`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Path {
    pub attribute: String,
    pub steps: Vec<Step>,
}

/// The position that a path names within its parent. It may be vacant.
pub enum Slot<'a> {
    Member(&'a mut Item, &'a str),
    Index(&'a mut Vec<Value>, usize),
}

impl Path {
    pub fn new(attribute: String) -> Self {
        Self {
            attribute,
            steps: Vec::new(),
        }
    }

    pub fn get<'a>(&self, item: &'a Item) -> Option<&'a Value> {
        self.steps
            .iter()
            .try_fold(item.get(&self.attribute)?, child)
    }

    /// Fails if the parent is missing or has the wrong type.
    pub fn slot<'a>(&'a self, item: &'a mut Item) -> Result<Slot<'a>> {
        let mut slot = Slot::Member(item, &self.attribute);
        for step in &self.steps {
            let parent = match slot {
                Slot::Member(members, name) => members.get_mut(name),
                Slot::Index(elements, index) => elements.get_mut(index),
            };
            slot = match (parent, step) {
                (Some(Value::Map(members)), Step::Member(name)) => Slot::Member(members, name),
                (Some(Value::List(elements)), Step::Index(index)) => Slot::Index(elements, *index),
                _ => reject!(
                    "The document path provided in the update expression is invalid for update"
                ),
            };
        }
        Ok(slot)
    }
}

fn child<'a>(parent: &'a Value, step: &Step) -> Option<&'a Value> {
    match (parent, step) {
        (Value::Map(members), Step::Member(name)) => members.get(name),
        (Value::List(elements), Step::Index(index)) => elements.get(*index),
        _ => None,
    }
}

impl fmt::Display for Path {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "[{}", self.attribute)?;
        for step in &self.steps {
            match step {
                Step::Member(name) => write!(out, ", {name}")?,
                Step::Index(index) => write!(out, ", [{index}]")?,
            }
        }
        out.write_str("]")
    }
}

/// Sorted paths, none of which contains another.
#[derive(Clone, Debug, Default)]
pub struct Projection(Vec<Path>);

impl Projection {
    pub fn new(mut paths: Vec<Path>) -> Result<Self> {
        require!(!paths.is_empty(), "At least one attribute must be named");
        paths.sort();
        for (one, two) in paths
            .iter()
            .zip(&paths[1..])
            .filter(|(one, two)| one.attribute == two.attribute)
        {
            let problem = match one
                .steps
                .iter()
                .zip(&two.steps)
                .find(|(left, right)| left != right)
            {
                None => "overlap",
                Some((Step::Member(_), Step::Index(_))) => "conflict",
                Some(_) => continue,
            };
            reject!(
                "Two document paths {problem} with each other; must remove or rewrite one of these paths; \
                     path one: {one}, path two: {two}"
            );
        }
        Ok(Self(paths))
    }

    /// The top-level attributes.
    pub fn attributes(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|path| path.attribute.as_str())
    }

    pub fn apply(&self, item: &Item) -> Item {
        let groups = self.0.chunk_by(|one, two| one.attribute == two.attribute);
        groups
            .filter_map(|paths| {
                let name = &paths[0].attribute;
                Some((name.clone(), project(item.get(name)?, paths, 0)?))
            })
            .collect()
    }
}

/// Projects `value`, at which all `paths` arrive after `depth` steps.
fn project(value: &Value, paths: &[Path], depth: usize) -> Option<Value> {
    if paths[0].steps.len() == depth {
        return Some(value.clone());
    }
    let (mut members, mut elements) = (BTreeMap::new(), Vec::new());
    for paths in paths.chunk_by(|one, two| one.steps[depth] == two.steps[depth]) {
        let step = &paths[0].steps[depth];
        let part = child(value, step).and_then(|child| project(child, paths, depth + 1));
        match step {
            Step::Member(name) => members.extend(part.map(|part| (name.clone(), part))),
            Step::Index(_) => elements.extend(part),
        }
    }
    if members.is_empty() {
        (!elements.is_empty()).then_some(Value::List(elements))
    } else {
        Some(Value::Map(members))
    }
}
