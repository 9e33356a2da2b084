//! What the user does in the operator simulation: edits the spec, promotes or aborts rollouts, and deletes and recreates the
//! custom resource.

use fastrand::Rng;
use quorate_plan::testing::Example;
use quorate_plan::{ADOPT_CLAIMS, ROLLOUT};

use super::cluster::Cluster;
use super::members::Members;
use super::parameters::weighted;
use super::rollout::{BROKEN, Policy, user_response};
use super::settings::{self, Bursts, Setting};
use super::user::{Edit, Storage, User};

/// A user with a random initial spec.
pub(super) fn any_user<M: Members>(example: &'static Example, rng: &mut Rng) -> User {
    let initial = M::SCENARIOS.sizes.map(|(initial, _)| initial);
    let sizes = example
        .pools
        .iter()
        .map(|pool| initial.unwrap_or(pool.members));
    // One draw for all pools keeps the number of different initial clusters small.
    let position = rng.usize(..60);
    let members = sizes.map(|sizes| sizes[position % sizes.len()]);
    let mut user = User::new(example, members.collect());
    if let Some(voters) = user.max_voters()
        && rng.u8(..3) == 0
    {
        user.members[0] = voters + 1;
    }
    user.policy = Policy::any(rng);
    user.omits_version = rng.bool();
    user.aborts_next_pause = rng.bool();
    if rng.u8(..) < 16 {
        user.version = BROKEN.into();
    }
    let mut edits = M::SCENARIOS.edits.iter();
    user.storage = edits
        .any(|(_, edit)| *edit == Edit::GrowVolumes)
        .then(|| Storage {
            gibibytes: 1,
            deletes: (rng.bool(), rng.bool()),
        });
    user
}

/// Takes the user's next action, if one is due.
pub(super) fn step<M: Members>(members: &mut M, cluster: &mut Cluster) {
    if cluster.api.is_deleting() {
        if M::SCENARIOS.recreates {
            recreate(members, cluster);
        }
        return;
    }
    clear_claims(cluster);
    Bursts::step(cluster);
    let may_edit = !cluster.parameters.edits.is_empty();
    let risky = members.risky_edit(cluster).filter(|_| may_edit);
    if let Some(risky) = risky
        && cluster.parameters.aimed_edits > 0
        && cluster.user.is_done()
    {
        cluster.parameters.aimed_edits -= 1;
        cluster.faults.end = cluster.faults.end.max(cluster.now + 1000);
        cluster.user.next_edit = cluster.now + cluster.parameters.max_edit_interval;
        return edit::<M>(cluster, risky);
    }
    let acts_early = risky.is_some() && cluster.chance(250);
    if cluster.now < cluster.user.next_edit && !acts_early {
        return;
    }
    cluster.user.next_edit =
        cluster.now + cluster.rng.i64(800..cluster.parameters.max_edit_interval);
    let status = &cluster.api.resource["status"];
    if let Some((what, text)) = user_response(
        status,
        &cluster.user.version,
        cluster.user.aborts_next_pause,
    ) {
        cluster.user.aborts_next_pause = false;
        cluster.record(what, &text);
        cluster.api.annotate(ROLLOUT, &text);
    } else if !cluster.user.is_done() {
        revert(cluster);
    } else if may_edit && cluster.faults_allowed() {
        if !cluster.user.settings.is_empty() && cluster.rng.u8(..4) > 0 {
            if let Some(what) = settings::edit(cluster) {
                write_spec(cluster, what);
            }
            return;
        }
        let risky = risky.filter(|_| cluster.rng.bool());
        let drawn = weighted(&mut cluster.rng, &cluster.parameters.edits);
        edit::<M>(cluster, risky.unwrap_or(M::SCENARIOS.edits[drawn].1));
    }
}

/// Resumes, and replaces a bad version with the last good one or a new one.
fn revert(cluster: &mut Cluster) {
    let user = &mut cluster.user;
    user.paused = false;
    if user.is_bad() && !user.relies_on_rollback {
        if cluster.rng.u8(..3) == 0 {
            user.release();
        }
        user.version.clone_from(&user.good);
    }
    write_spec(cluster, "edit: revert to the working version");
}

fn edit<M: Members>(cluster: &mut Cluster, edit: Edit) {
    let (user, rng) = (&mut cluster.user, &mut cluster.rng);
    // The replacement of a Cache's StatefulSet is no rollout, and waits for a working image.
    let can_roll_back = !cluster.api.resource["status"]["stable"].is_null()
        && !user.settings.contains(&Setting::Persistence);
    let what = match (edit, &mut user.storage) {
        (Edit::Scale, _) => {
            let pool = rng.usize(..user.members.len());
            let later = M::SCENARIOS.sizes.map(|(_, later)| later);
            let sizes = later.unwrap_or(user.example.pools[pool].members);
            user.members[pool] = sizes[rng.usize(..sizes.len())];
            "edit: scale"
        }
        (Edit::ScaleTo(size), _) => {
            user.members[0] = size;
            "edit: scale"
        }
        (Edit::Upgrade, _) => {
            user.release();
            "edit: version"
        }
        (Edit::BrokenUpgrade, _) => {
            user.version = BROKEN.into();
            user.relies_on_rollback = can_roll_back && user.policy != Policy::Never;
            "edit: broken version"
        }
        (Edit::FaultyUpgrade, _) if can_roll_back && user.policy.analyses() => {
            user.release_faulty();
            "edit: version that returns errors"
        }
        (Edit::Pause, _) => {
            user.paused = true;
            "edit: pause"
        }
        (Edit::ChangeRetention, Some(storage)) => {
            storage.deletes = (rng.bool(), rng.bool());
            "edit: retention"
        }
        (Edit::GrowVolumes, Some(storage)) => {
            storage.gibibytes += 1;
            "edit: larger volumes"
        }
        (Edit::Delete, _) if !user.has_deleted => {
            user.has_deleted = true;
            record(cluster, "deleted", "the resource");
            return cluster.delete_resource();
        }
        _ => return,
    };
    write_spec(cluster, what);
}

fn write_spec(cluster: &mut Cluster, what: &'static str) {
    let spec = cluster.user.spec();
    record(cluster, what, &spec.to_string());
    cluster.api.edit_spec(spec);
    cluster.aim(None);
}

fn record(cluster: &mut Cluster, what: &'static str, detail: &str) {
    cluster.record(what, detail);
    if cluster.has_orphaned_pods() {
        cluster
            .counters
            .add("edited or deleted without a StatefulSet");
    }
}

/// Recreates the resource once it and its terminating claims are gone. The retained claims are deleted later.
fn recreate(members: &mut impl Members, cluster: &mut Cluster) {
    let mut claims = cluster.api.claims.values();
    let has_terminating = claims.any(|claim| claim.metadata.deletion_timestamp.is_some());
    if !cluster.api.resource.is_null() || has_terminating {
        return;
    }
    cluster.record("deleted and recreated", "the resource");
    cluster.secrets.delete_owned();
    cluster.create_resource();
    if cluster.user.adopts_claims {
        return cluster.api.annotate(ADOPT_CLAIMS, "true");
    }
    members.on_recreate();
    let (user, rng) = (&mut cluster.user, &mut cluster.rng);
    user.relies_on_rollback = false;
    user.clears_claims = Some(cluster.now + rng.i64(1000..8000));
    user.next_edit = cluster.now + rng.i64(2000..14_000);
}

fn clear_claims(cluster: &mut Cluster) {
    let due = cluster
        .user
        .clears_claims
        .take_if(|due| *due <= cluster.now);
    if due.is_none() {
        return;
    }
    for (name, claim) in cluster.api.claims.clone() {
        if !cluster.is_own_claim(&claim) {
            cluster.delete_claim(&name, &claim.metadata.uid.unwrap_or_default());
        }
    }
}
