//! The bugs that simulators must find here (`quorate_planted`).

quorate_planted::bugs! {
    /// A record counts as kept by a replica that has fetched it, flushed or not (Kafka's default).
    FetchedIsEnough,
    /// A leader acknowledges before its own disk has the record.
    AcknowledgedBeforeFlush,
    /// Most of those who are in sync are enough.
    MajorityIsEnough,
    /// A follower goes on at its end, whatever the leader's epochs say (Kafka before KIP-101).
    EpochsNotCompared,
    /// A leader drops a silent replica without asking the controller, and goes on alone.
    DroppedWithoutAsking,
    /// A replica counts from when it is listed in sync, not from when that was asked for.
    CountsWhenListed,
    /// A broker that comes back with another disk keeps its place.
    EmptyDiskKeepsPlace,
    /// A leader that comes back goes on in its epoch, though what it said before may still come.
    EpochOutlivesProcess,
    /// A broker whose machine lost its power keeps its place, whatever its logs have lost.
    TornIsUnacknowledged,
    /// If all lost their power, the first one that is back leads.
    FirstOneBackLeads,
    /// The only replica in sync takes damage to the end of its log for a torn write, when its machine lost its power.
    AloneWithoutWitness,
    /// A leader goes on without a broker that fell silent before the group has heard that it does.
    AcknowledgesUnheard,
    /// What is removed of a key is its latest value, too.
    CompactionDropsLatest,
    /// A follower that was away goes on where it was, though deletions after that are gone.
    DeletionsMissed,
    /// A new leader knows nothing of the producers before.
    ProducersForgotten,
    /// A new leader answers how far groups have come before it has read that.
    OffsetsBeforeLoaded,
    /// What is found to be damaged is taken for a torn end.
    DamageIsCutOff,
    /// What cannot be read stays in use, and in sync.
    LivesWithDamage,
    /// A reader for whom the rest of a segment is too much goes on with the next one.
    SkipsAtSegmentEnd,
}
