//! Builds the tree of a YAML document, with aliases and merge keys resolved.
//!
//! An alias shares its anchor's node but counts in full against the limits, so a small file cannot
//! expand to a large one.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_saphyr::granit_parser::{Event, Marker, Options, Parser, ScalarStyle, StrInput, Tag};

const MAX_NODES: usize = 1_000_000;
const MAX_TEXT_BYTES: usize = 16 << 20;
const MAX_DEPTH: usize = 64;

pub(super) enum Node {
    /// A scalar whose type depends on its field.
    Plain(String),
    /// A scalar that is text in any field.
    Quoted(String),
    Sequence(Vec<Rc<Node>>),
    Mapping(Entries),
}

type Entries = BTreeMap<String, Rc<Node>>;

struct Reader<'a> {
    text: &'a str,
    parser: Parser<'a, StrInput<'a>>,
    position: Marker,
    anchors: BTreeMap<usize, Rc<Node>>,
    nodes: usize,
    text_bytes: usize,
}

/// Returns the only document that is not empty.
pub(super) fn parse(text: &str) -> Result<Option<Rc<Node>>, String> {
    // The parser buffers only a limited number of consecutive comments.
    let mut options = Options::default();
    options.set_emit_comments(false);
    let mut reader = Reader {
        text,
        parser: Parser::new_from_str_with_options(text, options),
        position: Marker::default(),
        anchors: BTreeMap::new(),
        nodes: 0,
        text_bytes: 0,
    };
    reader.document().map_err(|cause| {
        let (line, column) = (reader.position.line(), reader.position.col() + 1);
        format!(
            "{} at line {line}, column {column}",
            cause.replace(char::is_control, " ")
        )
    })
}

impl<'a> Reader<'a> {
    fn next_event(&mut self) -> Result<Event<'a>, String> {
        match self.parser.next().ok_or("unexpected end")? {
            // The parser reports a missing value as `~`.
            Ok((Event::Scalar(text, ScalarStyle::Plain, anchor, tag), span))
                if text == "~" && span.slice(self.text) != Some("~") =>
            {
                Ok(Event::Scalar("".into(), ScalarStyle::Plain, anchor, tag))
            }
            Ok((event, span)) => {
                self.position = span.start;
                Ok(event)
            }
            Err(error) => {
                self.position = *error.marker();
                Err(error.info())
            }
        }
    }

    fn document(&mut self) -> Result<Option<Rc<Node>>, String> {
        let mut root = None;
        loop {
            match self.next_event()? {
                Event::StreamEnd => return Ok(root),
                Event::Scalar(text, ..) if text.is_empty() => {}
                event if !event.is_node() => {}
                event if root.is_none() => root = Some(self.node(event, 0)?),
                _ => return Err("a file holds one document, but a second begins".into()),
            }
        }
    }

    /// The next node of a collection, or `None` at its end.
    fn child(&mut self, depth: usize) -> Result<Option<Rc<Node>>, String> {
        match self.next_event()? {
            Event::SequenceEnd | Event::MappingEnd => Ok(None),
            event => self.node(event, depth + 1).map(Some),
        }
    }

    fn node(&mut self, event: Event<'a>, depth: usize) -> Result<Rc<Node>, String> {
        if let Some(tag) = event.tag().filter(|tag| tag.is_custom()) {
            return Err(format!(
                "text that begins with {} needs quotes",
                tag.original()
            ));
        }
        self.count(event.scalar().map_or(0, |(text, _)| text.len()), depth)?;
        let is_text = event.tag().and_then(Tag::core_suffix) == Some("str");
        let anchor = event.anchor_id();
        let node = Rc::new(match event {
            Event::Alias(id) => {
                let node = self.anchors.get(&id).cloned();
                let node = node.ok_or("an alias is inside its own anchor")?;
                return self.count_copy(&node, depth).map(|()| node);
            }
            Event::Scalar(text, ScalarStyle::Plain, ..) if !is_text => Node::Plain(text.into()),
            Event::Scalar(text, ..) => Node::Quoted(text.into()),
            Event::SequenceStart(..) => {
                let nodes = std::iter::from_fn(|| self.child(depth).transpose());
                Node::Sequence(nodes.collect::<Result<_, _>>()?)
            }
            Event::MappingStart(..) => Node::Mapping(self.mapping(depth)?),
            _ => return Err("expected a value".into()),
        });
        self.anchors.extend(anchor.map(|id| (id, node.clone())));
        Ok(node)
    }

    fn mapping(&mut self, depth: usize) -> Result<Entries, String> {
        let (mut entries, mut merged) = (Entries::new(), Entries::new());
        while let Some(key) = self.child(depth)? {
            let (Node::Plain(name) | Node::Quoted(name)) = &*key else {
                return Err("a key must be text; quote a value that has braces".into());
            };
            if entries.contains_key(name) {
                return Err(format!("duplicate key {name:?}"));
            }
            let value = self.child(depth)?.ok_or("expected a value")?;
            if name == "<<" && matches!(*key, Node::Plain(_)) {
                merge(&mut merged, &value)?;
            } else {
                entries.insert(name.clone(), value);
            }
        }
        merged.append(&mut entries);
        Ok(merged)
    }

    fn count(&mut self, text_bytes: usize, depth: usize) -> Result<(), String> {
        self.nodes += 1;
        self.text_bytes += text_bytes;
        let limit = if depth > MAX_DEPTH {
            format!("{MAX_DEPTH} levels of nesting")
        } else if self.nodes > MAX_NODES {
            format!("{MAX_NODES} keys and values")
        } else if self.text_bytes > MAX_TEXT_BYTES {
            format!("{MAX_TEXT_BYTES} bytes of text")
        } else {
            return Ok(());
        };
        Err(format!("with aliases expanded, it exceeds {limit}"))
    }

    fn count_copy(&mut self, node: &Node, depth: usize) -> Result<(), String> {
        match node {
            Node::Plain(text) | Node::Quoted(text) => return self.count(text.len(), depth),
            Node::Sequence(nodes) => {
                for node in nodes {
                    self.count_copy(node, depth + 1)?;
                }
            }
            Node::Mapping(entries) => {
                for (key, node) in entries {
                    self.count(key.len(), depth)?;
                    self.count_copy(node, depth + 1)?;
                }
            }
        }
        self.count(0, depth)
    }
}

/// Adds the value of a `<<` key. Earlier mappings take precedence.
fn merge(merged: &mut Entries, node: &Node) -> Result<(), String> {
    match node {
        Node::Mapping(entries) => {
            for (key, value) in entries {
                merged.entry(key.clone()).or_insert_with(|| value.clone());
            }
            Ok(())
        }
        Node::Sequence(nodes) => nodes.iter().try_for_each(|node| merge(merged, node)),
        _ => Err("<< takes a mapping or a list of mappings".into()),
    }
}
