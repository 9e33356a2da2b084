//! Draws a DAG in a terminal. Each task has a row, below its dependencies. A column runs down from a task to its last dependent.

use std::collections::{BTreeMap, BTreeSet};

/// Wider drawings are cut off.
const MAX_COLUMNS: usize = 40;

/// Takes each task's name and dependencies. Returns the rows in order: the drawing, and the task's index.
pub(super) fn draw(tasks: &[(String, Vec<String>)]) -> Vec<(String, usize)> {
    let mut dependents: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, (_, dependencies)) in tasks.iter().enumerate() {
        dependencies
            .iter()
            .for_each(|name| dependents.entry(name).or_default().push(index));
    }
    let mut missing: Vec<_> = tasks
        .iter()
        .map(|(_, dependencies)| dependencies.len())
        .collect();
    let mut ready: BTreeSet<_> = (0..tasks.len())
        .filter(|index| missing[*index] == 0)
        .collect();
    // For each column: the number of edges that still leave it.
    let (mut open, mut column_of, mut rows) = (Vec::new(), BTreeMap::new(), Vec::new());
    while let Some(index) = ready.pop_first() {
        let (name, dependencies) = &tasks[index];
        let inputs: BTreeSet<usize> = dependencies.iter().map(|name| column_of[name]).collect();
        inputs.iter().for_each(|column| open[*column] -= 1);
        // A task continues a column that ends at it. Otherwise it avoids the column above, which would look like an edge.
        let above = rows
            .last()
            .map(|(_, index): &(_, usize)| column_of[&tasks[*index].0])
            .filter(|_| inputs.is_empty());
        let free = inputs
            .iter()
            .copied()
            .chain((0..open.len()).filter(|column| Some(*column) != above))
            .find(|column| open[*column] == 0);
        let own = free.unwrap_or(open.len());
        open.resize(open.len().max(own + 1), 0);
        rows.push((row(own, &inputs, &open), index));
        column_of.insert(name, own);
        for dependent in dependents.remove(name.as_str()).unwrap_or_default() {
            open[own] += 1;
            missing[dependent] -= 1;
            ready.extend((missing[dependent] == 0).then_some(dependent));
        }
    }
    rows
}

fn row(own: usize, inputs: &BTreeSet<usize>, open: &[usize]) -> String {
    let (left, right) = inputs.iter().fold((own, own), |(left, right), column| {
        (left.min(*column), right.max(*column))
    });
    let cells = open
        .iter()
        .take(MAX_COLUMNS)
        .enumerate()
        .flat_map(|(column, edges)| {
            let line = if (left..right).contains(&column) {
                '─'
            } else {
                ' '
            };
            let side = usize::from(column > left) + usize::from(column == right);
            let symbol = match (inputs.contains(&column), *edges > 0) {
                _ if column == own => '●',
                (true, true) => ['├', '┼', '┤'][side],
                (true, false) => ['└', '┴', '┘'][side],
                (false, true) => '│',
                (false, false) => line,
            };
            [symbol, line]
        });
    cells.collect::<String>().trim_end().into()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_diamond_forks_and_joins() {
        let tasks = [("d", "bc"), ("a", ""), ("b", "a"), ("c", "a")]
            .map(|(name, inputs)| (name.to_owned(), inputs.chars().map(String::from).collect()));
        let rows = super::draw(&tasks)
            .into_iter()
            .map(|(drawing, index)| format!("{drawing:<4}{}", tasks[index].0));
        assert_eq!(
            rows.collect::<Vec<_>>(),
            ["●   a", "├─● b", "● │ c", "●─┘ d"]
        );
    }
}
