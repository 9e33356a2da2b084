//! A counted B+ tree: a sequence with search, insertion, removal and access by rank in logarithmic time.

#[derive(Clone, Debug)]
pub(super) enum RankTree<T> {
    Leaf(Vec<T>),
    Branch(Vec<Child<T>>),
}

/// A subtree, which is never empty.
#[derive(Clone, Debug)]
pub(super) struct Child<T> {
    len: usize,
    last: T,
    tree: RankTree<T>,
}

impl<T> Default for RankTree<T> {
    fn default() -> Self {
        Self::Leaf(Vec::new())
    }
}

impl<T: Copy> Child<T> {
    fn new(tree: RankTree<T>) -> Self {
        let len = match &tree {
            RankTree::Leaf(items) => items.len(),
            RankTree::Branch(children) => children.iter().map(|child| child.len).sum(),
        };
        Self {
            len,
            last: tree.last(),
            tree,
        }
    }
}

/// The child that holds a rank, and the rank within it. The end belongs to the last child.
fn locate<T>(children: &[Child<T>], mut rank: usize) -> (usize, usize) {
    let mut at = 0;
    while at + 1 < children.len() && rank >= children[at].len {
        rank -= children[at].len;
        at += 1;
    }
    (at, rank)
}

/// Merges a child that is too narrow with a neighbour, and splits one that is too wide.
fn rebalance<T: Copy>(children: &mut Vec<Child<T>>, mut at: usize, max_width: usize) {
    if children[at].tree.width() < max_width / 4 {
        at = at.saturating_sub(1);
        let right = children.remove(at + 1);
        children[at].len += right.len;
        match (&mut children[at].tree, right.tree) {
            (RankTree::Leaf(left), RankTree::Leaf(right)) => left.extend(right),
            (RankTree::Branch(left), RankTree::Branch(right)) => left.extend(right),
            _ => unreachable!("siblings have the same height"),
        }
    }
    if children[at].tree.width() >= max_width {
        let right = Child::new(children[at].tree.split());
        children[at].len -= right.len;
        children.insert(at + 1, right);
    }
    children[at].last = children[at].tree.last();
}

impl<T: Copy> RankTree<T> {
    fn width(&self) -> usize {
        match self {
            Self::Leaf(items) => items.len(),
            Self::Branch(children) => children.len(),
        }
    }

    fn last(&self) -> T {
        match self {
            Self::Leaf(items) => items[items.len() - 1],
            Self::Branch(children) => children[children.len() - 1].last,
        }
    }

    fn split(&mut self) -> Self {
        match self {
            Self::Leaf(items) => {
                let right = items.split_off(items.len() / 2);
                items.shrink_to_fit();
                Self::Leaf(right)
            }
            Self::Branch(children) => Self::Branch(children.split_off(children.len() / 2)),
        }
    }

    /// The number of leading items for which `is_before` holds.
    pub fn partition_point(&self, is_before: &impl Fn(&T) -> bool) -> usize {
        match self {
            Self::Leaf(items) => items.partition_point(is_before),
            Self::Branch(children) => {
                let at = children.partition_point(|child| is_before(&child.last));
                let skipped: usize = children[..at].iter().map(|child| child.len).sum();
                skipped
                    + children
                        .get(at)
                        .map_or(0, |child| child.tree.partition_point(is_before))
            }
        }
    }

    /// The leaf that holds a rank, and the index within it.
    pub fn leaf(&self, rank: usize) -> (&[T], usize) {
        match self {
            Self::Leaf(items) => (items, rank),
            Self::Branch(children) => {
                let (at, rank) = locate(children, rank);
                children[at].tree.leaf(rank)
            }
        }
    }

    pub fn insert(&mut self, rank: usize, item: T, max_width: usize) {
        self.update(rank, 1, max_width, |items, at| items.insert(at, item));
        if self.width() >= max_width {
            let right = Child::new(self.split());
            *self = Self::Branch(vec![Child::new(std::mem::take(self)), right]);
        }
    }

    pub fn remove(&mut self, rank: usize, max_width: usize) {
        self.update(rank, -1, max_width, |items, at| {
            items.remove(at);
        });
        if let Self::Branch(children) = self
            && let [only] = &mut children[..]
        {
            *self = std::mem::take(&mut only.tree);
        }
    }

    pub fn replace(&mut self, rank: usize, item: T, max_width: usize) {
        self.update(rank, 0, max_width, |items, at| items[at] = item);
    }

    /// Changes the leaf of a rank, whose length changes by `added`.
    fn update(
        &mut self,
        rank: usize,
        added: isize,
        max_width: usize,
        change: impl FnOnce(&mut Vec<T>, usize),
    ) {
        match self {
            Self::Leaf(items) => change(items, rank),
            Self::Branch(children) => {
                let (at, rank) = locate(children, rank);
                children[at].tree.update(rank, added, max_width, change);
                children[at].len = children[at].len.wrapping_add_signed(added);
                rebalance(children, at, max_width);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_behaves_like_a_sorted_vector_while_it_grows_and_shrinks() {
        let mut random = fastrand::Rng::with_seed(1);
        let (mut tree, mut model) = (RankTree::default(), Vec::new());
        for step in 0..20_000 {
            let item = random.u32(..);
            let rank = tree.partition_point(&|known| *known < item);
            assert_eq!(rank, model.partition_point(|known| *known < item));
            if rank == model.len() || (random.u8(..4) > 0) == (step < 8000) {
                tree.insert(rank, item, 8);
                model.insert(rank, item);
            } else {
                let (leaf, at) = tree.leaf(rank);
                assert_eq!(leaf[at], model.remove(rank));
                tree.remove(rank, 8);
            }
        }
    }
}
