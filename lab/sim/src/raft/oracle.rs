//! The safety properties of Raft (Raft paper, figure 3), checked on all simulated members at every step. Each is an `assert!`
//! that names its property.

use std::collections::{BTreeMap, BTreeSet};

use quorate_multi_raft_core::{PeerBody, PeerMessage, Record};
use quorate_raft::{
    Body, Configuration, Entry, Index, MemberId, Payload, Raft, Role, SnapshotMeta, Term,
};

use crate::counters::Counters;
use crate::raft::counters::Reached;

/// The Raft safety checker. Holds the history of all members across restarts.
#[derive(Debug, Default)]
pub struct SafetyChecker {
    leaders: BTreeMap<Term, MemberId>,
    /// The terms of the entries that each term's leader had when it was elected.
    leader_logs: BTreeMap<Term, Vec<Term>>,
    /// Every configuration that was ever in a log.
    configurations: BTreeMap<(Index, Term), Configuration>,
    votes: BTreeMap<(Term, MemberId), MemberId>,
    /// The content and previous term of every entry that was ever in a log.
    entries: BTreeMap<(Index, Term), (Payload, Term)>,
    /// The members that ever held each entry durably.
    holders: BTreeSet<(Index, Term, MemberId)>,
    /// Up to where a member's durable state came from a snapshot.
    snapshots: BTreeMap<MemberId, Index>,
    /// Term of each committed entry, and the term in which it was committed first.
    committed: Vec<(Term, Term)>,
    seen: BTreeMap<MemberId, PreviousState>,
    latest_leader: Option<MemberId>,
}

/// A member's state after its previous round.
#[derive(Clone, Debug)]
struct PreviousState {
    role: Role,
    term: Term,
    last: Index,
    commit: Index,
    applied: Index,
    full: bool,
    configuration_index: Index,
}

impl SafetyChecker {
    /// The leader of `term`.
    pub fn leader_of(&self, term: Term) -> Option<MemberId> {
        self.leaders.get(&term).copied()
    }

    /// How many entries are committed.
    pub fn committed(&self) -> Index {
        self.committed.len() as Index
    }

    /// Checks the records that a member appends to its WAL. Returns whether they truncate its log.
    pub fn logged(
        &mut self,
        raft: Option<&Raft>,
        records: &[Record],
        counters: &mut Counters,
    ) -> bool {
        let mut truncates = false;
        for record in records {
            let Record::Entries { entries, .. } = record else {
                continue;
            };
            let Some(first) = entries.first() else {
                continue;
            };
            if let Some(seen) = raft.and_then(|raft| self.seen.get(&raft.id()))
                && first.index <= seen.last
            {
                truncates = true;
                counters.hit(Reached::ConflictTruncated);
                if first.index <= seen.configuration_index {
                    counters.hit(Reached::ConfigurationRolledBack);
                }
            }
            let mut before = raft.and_then(|raft| raft.term_at(first.index - 1));
            for entry in entries {
                self.entry(entry, before);
                before = Some(entry.term);
            }
        }
        truncates
    }

    /// Log matching: entries with the same index and term are equal, and so by induction are their prefixes.
    fn entry(&mut self, entry: &Entry, before: Option<Term>) {
        let position = (entry.index, entry.term);
        if let Payload::Configuration(configuration) = &entry.payload {
            self.configurations
                .entry(position)
                .or_insert_with(|| configuration.clone());
        }
        let Some(before) =
            before.or_else(|| self.entries.get(&position).map(|(_, before)| *before))
        else {
            return;
        };
        let known = self
            .entries
            .entry(position)
            .or_insert_with(|| (entry.payload.clone(), before));
        assert!(
            known.0 == entry.payload && known.1 == before,
            "log matching: two entries at {position:?}"
        );
    }

    /// Records that a member's entries are durable.
    pub fn durable(&mut self, member: MemberId, entries: &[(Index, Term)]) {
        for (index, term) in entries {
            self.holders.insert((*index, *term, member));
        }
    }

    /// Records that a member durably installed a snapshot.
    pub fn installed(&mut self, member: MemberId, snapshot: &SnapshotMeta) {
        self.check_snapshot(snapshot);
        self.snapshots.insert(member, snapshot.index);
    }

    /// A snapshot must end at a committed entry, and have the configuration that was in force there.
    pub fn check_snapshot(&self, snapshot: &SnapshotMeta) {
        let expected =
            self.latest_configuration(snapshot.index, |index| self.committed_term(index));
        assert!(
            snapshot.index == 0
                || (self.committed_term(snapshot.index) == Some(snapshot.term)
                    && expected == Some((snapshot.configuration_index, &snapshot.configuration))),
            "state machine safety: {snapshot:?} does not match the committed log"
        );
    }

    /// Whether a committed configuration has removed the member.
    pub fn is_removed(&self, member: MemberId) -> bool {
        let latest =
            self.latest_configuration(self.committed(), |index| self.committed_term(index));
        latest.is_some_and(|(_, configuration)| !configuration.contains(member))
    }

    fn committed_term(&self, index: Index) -> Option<Term> {
        Some(self.committed.get(index.checked_sub(1)? as usize)?.0)
    }

    /// The term of a member's entry, even if it is compacted.
    fn term_at(&self, raft: &Raft, index: Index) -> Option<Term> {
        raft.term_at(index).or_else(|| self.committed_term(index))
    }

    /// The last configuration up to an index, in the log that has these terms.
    fn latest_configuration(
        &self,
        up_to: Index,
        term_at: impl Fn(Index) -> Option<Term>,
    ) -> Option<(Index, &Configuration)> {
        let mut earlier = self.configurations.range(..=(up_to, Term::MAX));
        let found = earlier.rfind(|((index, term), _)| term_at(*index) == Some(*term));
        found.map(|((index, _), configuration)| (*index, configuration))
    }

    /// Checks a message that a member sends.
    pub fn sent(&mut self, from: MemberId, to: MemberId, message: &PeerMessage) {
        let PeerBody::Raft(message) = &message.body else {
            return;
        };
        match message.body {
            Body::VoteReply {
                pre: false,
                granted: true,
            } => self.vote(message.term, from, to),
            Body::AppendReply {
                result: Ok(index @ 1..),
                ..
            } => {
                let inherited = self
                    .leader_logs
                    .get(&message.term)
                    .and_then(|log| log.get(index as usize - 1));
                let term = inherited.copied().unwrap_or(message.term);
                assert!(
                    self.holds(from, index, term),
                    "durability: {from} acknowledges {index} of term {term}, which is not on its disk"
                );
            }
            _ => {}
        }
    }

    fn vote(&mut self, term: Term, voter: MemberId, candidate: MemberId) {
        let voted = *self.votes.entry((term, voter)).or_insert(candidate);
        assert!(
            voted == candidate,
            "election safety: {voter} voted for {voted} and {candidate} in term {term}"
        );
    }

    /// Checks a member after a round.
    pub fn observe(&mut self, raft: &Raft, counters: &mut Counters) {
        let id = raft.id();
        let before = self.seen.get(&id).cloned();
        if let Some(before) = &before {
            check_bound(raft, before, counters);
        }
        let was_leader = before
            .as_ref()
            .is_some_and(|seen| seen.role == Role::Leader && seen.term == raft.term());
        if raft.role() == Role::Leader && !was_leader {
            self.elected(raft, counters);
        }
        self.advance(raft, before.as_ref());
        self.check_log(raft, before.as_ref());
        let seen = PreviousState {
            role: raft.role(),
            term: raft.term(),
            last: raft.last_index(),
            commit: raft.commit(),
            applied: raft.applied(),
            full: raft.is_full(),
            configuration_index: raft.configuration_index(),
        };
        self.seen.insert(id, seen);
    }

    /// Compares what a member believes about its log with its disk and with the entries.
    fn check_log(&self, raft: &Raft, before: Option<&PreviousState>) {
        let (id, durable) = (raft.id(), raft.durable());
        assert!(
            durable <= raft.log_start().index
                || raft
                    .term_at(durable)
                    .is_some_and(|term| self.holds(id, durable, term)),
            "durability: {id} counts {durable}, which is not on its disk"
        );
        let latest =
            self.latest_configuration(raft.last_index(), |index| self.term_at(raft, index));
        let is_unchanged =
            before.is_some_and(|seen| seen.configuration_index == raft.configuration_index());
        assert!(
            latest.is_none_or(|(index, configuration)| {
                index == raft.configuration_index()
                    && (is_unchanged || configuration == raft.configuration())
            }),
            "configurations: {id} uses {:?}, but the latest in its log is {latest:?}",
            raft.configuration()
        );
    }

    /// Records a restart, which may lower the commit index and drop unsynced entries. The recovered entries are durable,
    /// and the state covers everything up to `start`.
    pub fn restarted(&mut self, member: MemberId, entries: &[(Index, Term)], start: Index) {
        self.seen.remove(&member);
        self.durable(member, entries);
        let snapshot = self.snapshots.entry(member).or_default();
        *snapshot = start.max(*snapshot);
    }

    fn elected(&mut self, raft: &Raft, counters: &mut Counters) {
        let (id, term) = (raft.id(), raft.term());
        let leader = *self.leaders.entry(term).or_insert(id);
        assert!(
            leader == id,
            "election safety: {leader} and {id} lead term {term}"
        );
        self.vote(term, id, id);
        let log = (1..=raft.last_index()).map_while(|index| self.term_at(raft, index));
        let log = log.collect();
        self.leader_logs.insert(term, log);
        if self
            .latest_leader
            .replace(id)
            .is_some_and(|latest| latest != id)
        {
            counters.hit(Reached::LeaderChange);
        }
        for (at, (entry, committed_in)) in self
            .committed
            .iter()
            .enumerate()
            .skip(raft.log_start().index as usize)
        {
            let index = at as Index + 1;
            assert!(
                *committed_in >= term || raft.term_at(index) == Some(*entry),
                "leader completeness: {id} leads term {term} without entry {index}, committed in term {committed_in}"
            );
        }
    }

    fn advance(&mut self, raft: &Raft, before: Option<&PreviousState>) {
        let from = before.map_or(raft.log_start().index, |seen| {
            seen.commit.max(raft.log_start().index)
        });
        for index in from + 1..=raft.commit() {
            let term = raft.term_at(index);
            assert!(
                term.is_some(),
                "{} committed {index}, which it does not have",
                raft.id()
            );
            let term = term.unwrap_or_default();
            match self.committed.get(index as usize - 1) {
                Some((committed, _)) => assert!(
                    *committed == term,
                    "state machine safety: {} commits {index} of term {term}, others of {committed}",
                    raft.id()
                ),
                None => {
                    assert!(
                        index == self.committed() + 1,
                        "{} commits {index} before what precedes it",
                        raft.id()
                    );
                    self.committed.push((term, raft.term()));
                    self.check_quorum(raft, index, term);
                }
            }
        }
    }

    /// A committed entry must be durable on a quorum. `RuleChecker` checks the outgoing voters of a
    /// joint configuration that this commit has ended.
    fn check_quorum(&self, raft: &Raft, index: Index, term: Term) {
        assert!(
            is_quorum(raft.configuration(), |member| self
                .holds(*member, index, term)),
            "durability: {} commits {index} of term {term}, which no quorum has on its disks",
            raft.id()
        );
    }

    fn holds(&self, member: MemberId, index: Index, term: Term) -> bool {
        self.holders.contains(&(index, term, member)) || self.snapshots.get(&member) >= Some(&index)
    }
}

/// A follower whose apply backlog is full must accept no entries.
fn check_bound(raft: &Raft, before: &PreviousState, counters: &mut Counters) {
    let follows = before.role == Role::Follower && raft.role() == Role::Follower;
    if !follows || !before.full || before.applied != raft.applied() {
        return;
    }
    counters.hit(Reached::FollowerFull);
    assert!(
        raft.last_index() <= before.last,
        "memory: {} accepts {} while it cannot apply {}",
        raft.id(),
        raft.last_index(),
        raft.commit()
    );
}

/// Whether the members that match the predicate form a majority in each voter set.
pub fn is_quorum(configuration: &Configuration, predicate: impl Fn(&MemberId) -> bool) -> bool {
    let halves = [&configuration.voters, &configuration.outgoing];
    let mut halves = halves.into_iter().filter(|half| !half.is_empty());
    halves.all(|half| half.iter().filter(|id| predicate(id)).count() > half.len() / 2)
}
