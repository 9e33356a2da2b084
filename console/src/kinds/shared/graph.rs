//! Draws a directed acyclic graph from left to right, in layers (Sugiyama et al., 1981).

use std::collections::BTreeMap;

use maud::{Html, html};

use crate::widgets::Tone;

const NODE_WIDTH: usize = 184;
const COLUMN_GAP: usize = 40;
const ROW_GAP: usize = 14;
const LINE_HEIGHT: usize = 18;
const PADDING: usize = 10;
/// Room for borders and focus rings.
const MARGIN: usize = 4;
/// What fits into a node.
const MAX_LINE_CHARS: usize = 23;

pub struct Node {
    pub title: String,
    pub lines: Vec<String>,
    pub tone: Tone,
    pub href: Option<String>,
    /// The indexes of the nodes with an edge to this one.
    pub inputs: Vec<usize>,
}

/// Where the nodes and edges go.
struct Layout {
    /// The column of each node: the length of the longest path to it.
    columns: Vec<usize>,
    /// By column and node, the height of the node's centre. A node also has an entry in each column
    /// that its edges cross, which keeps other nodes out of their way.
    centres: BTreeMap<(usize, usize), usize>,
    height: usize,
}

impl Layout {
    fn new(nodes: &[Node], node_height: usize) -> Self {
        let columns = columns(nodes);
        let cells = cells(nodes, &columns, node_height);
        let height = cells.iter().map(|it| total_height(it)).max().unwrap_or(0);
        let mut centres = BTreeMap::new();
        for (column, mut cells) in cells.into_iter().enumerate() {
            // Ordering by the mean height of the inputs avoids most crossings.
            cells.sort_by_cached_key(|cell| {
                let heights = cell.sources.iter().map(|it| centres[&(column - 1, *it)]);
                heights.sum::<usize>().checked_div(cell.sources.len())
            });
            let mut top = (height - total_height(&cells)) / 2;
            for cell in cells {
                centres.insert((column, cell.node), top + cell.height / 2);
                top += cell.height;
            }
        }
        Self {
            columns,
            centres,
            height,
        }
    }

    /// The SVG path of all edges.
    fn edges(&self, nodes: &[Node]) -> String {
        let mut path = String::new();
        for (&(column, node), y) in &self.centres {
            let x = left(column);
            let curve_from = |source: &usize| {
                let (from_x, from_y) = (x - COLUMN_GAP, self.centres[&(column - 1, *source)]);
                let middle = x - COLUMN_GAP / 2;
                format!("M{from_x} {from_y}C{middle} {from_y} {middle} {y} {x} {y}")
            };
            if self.columns[node] != column {
                path += &format!("{}h{NODE_WIDTH}", curve_from(&node));
            } else if column > 0 {
                path.extend(nodes[node].inputs.iter().map(curve_from));
                path += "m-6 -4l6 4l-6 4";
            }
        }
        path
    }
}

/// The room that a node takes in one column: its box, or its edges on their way to a later column.
struct Cell {
    node: usize,
    height: usize,
    /// The nodes whose cells lead here. Each has a cell in the previous column.
    sources: Vec<usize>,
}

fn total_height(cells: &[Cell]) -> usize {
    cells.iter().map(|cell| cell.height).sum()
}

/// The cells of each column.
fn cells(nodes: &[Node], columns: &[usize], node_height: usize) -> Vec<Vec<Cell>> {
    let mut last_column = columns.to_vec();
    for (node, column) in nodes.iter().zip(columns) {
        for input in &node.inputs {
            last_column[*input] = last_column[*input].max(column - 1);
        }
    }
    let count = columns.iter().max().map_or(0, |last| last + 1);
    let mut cells: Vec<Vec<Cell>> = (0..count).map(|_| Vec::new()).collect();
    for (node, &column) in columns.iter().enumerate() {
        cells[column].push(Cell {
            node,
            height: ROW_GAP + node_height,
            sources: nodes[node].inputs.clone(),
        });
        for crossed in &mut cells[column + 1..=last_column[node]] {
            crossed.push(Cell {
                node,
                height: ROW_GAP,
                sources: vec![node],
            });
        }
    }
    cells
}

fn columns(nodes: &[Node]) -> Vec<usize> {
    let mut columns = vec![0; nodes.len()];
    // Each pass settles at least one more column, so a cycle could not make this run forever.
    for _ in nodes {
        let before = columns.clone();
        for (index, node) in nodes.iter().enumerate() {
            let after_inputs = node.inputs.iter().map(|input| columns[*input] + 1);
            columns[index] = after_inputs.max().unwrap_or(0);
        }
        if columns == before {
            break;
        }
    }
    columns
}

fn left(column: usize) -> usize {
    MARGIN + column * (NODE_WIDTH + COLUMN_GAP)
}

fn shorten(text: &str) -> String {
    if text.chars().count() <= MAX_LINE_CHARS {
        return text.to_owned();
    }
    text.chars().take(MAX_LINE_CHARS - 1).chain(['…']).collect()
}

/// The drawing. A table must show the same facts, because screen readers do not get the edges.
pub fn draw(label: &str, nodes: &[Node]) -> Html {
    let lines = nodes.iter().map(|node| node.lines.len()).max().unwrap_or(0);
    let node_height = 2 * PADDING + (lines + 1) * LINE_HEIGHT;
    let layout = Layout::new(nodes, node_height);
    let last_column = layout.columns.iter().copied().max().unwrap_or(0);
    let width = left(last_column) + NODE_WIDTH + MARGIN;
    let shape = |index: usize, node: &Node| {
        let column = layout.columns[index];
        let (x, y) = (
            left(column),
            layout.centres[&(column, index)] - node_height / 2,
        );
        let baseline = |line: usize| y + PADDING + (line + 1) * LINE_HEIGHT - 5;
        html! {
            title { (node.title) }
            rect.node x=(x) y=(y) width=(NODE_WIDTH) height=(node_height) rx="6" {}
            text.name x=(x + PADDING) y=(baseline(0)) { (shorten(&node.title)) }
            @for (line, text) in node.lines.iter().enumerate() {
                text x=(x + PADDING) y=(baseline(line + 1)) { (shorten(text)) }
            }
        }
    };
    html! {
        div.scroll.graph tabindex="0" role="group" aria-label=(label) {
            svg.diagram width=(width) height=(layout.height) {
                path.edge d=(layout.edges(nodes)) {}
                @for (index, node) in nodes.iter().enumerate() {
                    @if let Some(href) = &node.href {
                        a class=(node.tone.class()) href=(href) { (shape(index, node)) }
                    } @else {
                        g class=(node.tone.class()) { (shape(index, node)) }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(inputs: &[&[usize]]) -> Layout {
        let nodes = inputs.iter().map(|inputs| Node {
            title: String::new(),
            lines: Vec::new(),
            tone: Tone::Neutral,
            href: None,
            inputs: inputs.to_vec(),
        });
        Layout::new(&Vec::from_iter(nodes), 40)
    }

    #[test]
    fn a_long_edge_passes_beside_the_nodes_between_its_ends() {
        let layout = layout(&[&[1, 2], &[2], &[]]);
        assert_eq!(layout.columns, [2, 1, 0]);
        let (node, edge) = (layout.centres[&(1, 1)], layout.centres[&(1, 2)]);
        assert!(node.abs_diff(edge) > 20);
    }

    #[test]
    fn parallel_chains_do_not_cross() {
        let centres = layout(&[&[], &[], &[1], &[0]]).centres;
        assert_eq!(centres[&(0, 0)], centres[&(1, 3)]);
        assert_eq!(centres[&(0, 1)], centres[&(1, 2)]);
    }
}
