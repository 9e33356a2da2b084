//! Tests that a group is bootstrapped exactly once.

use serde_json::json;

use super::situation::Situation;
use crate::Refusal;

#[test]
fn a_new_resource_gets_its_pods_and_nobody_is_asked_to_found_a_group_before_all_have_answered() {
    let mut new = Situation::nothing();
    assert_eq!(new.step(), "replicas 3 partition 0");
    new.make_pods(3);
    new.silence(1);
    assert_eq!(new.refusals(), [Refusal::MemberSilent]);
    assert_eq!(new.step(), "replicas 3 partition 0");
}

#[test]
fn the_founder_is_written_to_status_then_to_its_claim_and_asked_when_status_says_so() {
    let mut new = Situation::nothing();
    new.make_pods(3);
    assert_eq!(new.step(), "replicas 3 partition 0");
    let founder =
        |asked| json!({ "id": 1, "incarnation": "id-0", "asked": asked, "formed": false });
    assert_eq!(new.write_status()["group"], founder(false));
    assert_eq!(new.step(), "replicas 3 partition 0, mark data-demo-rcl-0");
    new.carry_out_marks();
    assert_eq!(new.step(), "replicas 3 partition 0");
    assert_eq!(new.write_status()["group"], founder(true));
    assert_eq!(
        new.step(),
        "replicas 3 partition 0, Bootstrap by demo-rcl-0"
    );
}

#[test]
fn another_founds_the_group_where_the_first_was_lost_before_it_was_asked() {
    // The disk was erased under its claim, so the annotation is updated to the new identity.
    let mut wiped = Situation::nothing();
    wiped.make_pods(3);
    wiped.write_status();
    wiped.carry_out_marks();
    wiped.empty(0, "new");
    assert_eq!(wiped.write_status()["group"]["incarnation"], "new");
    assert_eq!(wiped.step(), "replicas 3 partition 0, mark data-demo-rcl-0");
    // After the bootstrap request, the founder may have accepted writes.
    wiped.carry_out_marks();
    assert_eq!(wiped.write_status()["group"]["asked"], true);
    wiped.empty(0, "newer");
    assert_eq!(wiped.step(), "replicas 3 partition 0");
    assert_eq!(wiped.refusals(), [Refusal::GroupKnown]);
}

#[test]
fn the_founder_is_known_from_its_claim_where_status_was_lost() {
    let mut lost = Situation::nothing();
    lost.make_pods(3);
    lost.write_status();
    lost.carry_out_marks();
    lost.write_status();
    lost.resource["status"] = json!({});
    assert_eq!(lost.refusals(), []);
    let founder = json!({ "id": 1, "incarnation": "id-0", "asked": true, "formed": false });
    assert_eq!(lost.write_status()["group"], founder);
}

#[test]
fn an_empty_disk_founds_nothing_while_a_claim_knows_a_group_though_status_was_lost() {
    let mut lost = Situation::formed(3);
    lost.resource["status"] = json!({});
    lost.silence(0);
    lost.silence(1);
    lost.empty(2, "new");
    assert_eq!(lost.step(), "replicas 3 partition 0");
    assert_eq!(lost.refusals(), [Refusal::GroupKnown]);
}
