use quorate_etcd_proto::{AuthUserGrantRoleRequest, PutRequest};
use quorate_multi_raft_core::StateMachine;

use super::*;
use crate::model::Stored;
use crate::{Command, KeyValue, MVCC_LEVEL, Op, Operation, Proposal};

#[test]
fn a_write_without_the_mark_is_refused_after_auth_enable() {
    let mut stored = Stored::default();
    let mut change = |op| stored.run(Op::Auth(AuthCommand { op: Some(op) })).map(drop);
    assert_eq!(
        change(AuthOp::Enable(true)),
        Err(EtcdError::RootUserNotExist)
    );
    change(AuthOp::UserAdd(UserPassword {
        name: ROOT.into(),
        password: None,
    }))
    .unwrap();
    assert_eq!(
        change(AuthOp::Enable(true)),
        Err(EtcdError::RootRoleNotExist)
    );
    change(AuthOp::UserGrantRole(AuthUserGrantRoleRequest {
        user: ROOT.into(),
        role: ROOT.into(),
    }))
    .unwrap();
    change(AuthOp::Enable(true)).unwrap();
    assert_eq!(change(AuthOp::Enable(false)), Err(EtcdError::UserEmpty));
    stored.tick(1);

    let put = Proposal::from(Op::Put(PutRequest {
        key: "a".into(),
        ..PutRequest::default()
    }));
    let delete = Command::single(Vec::new(), Operation::Delete { key: "a".into() });
    for (before, command) in (0..).zip([put.to_bytes(), delete.encode()]) {
        stored.apply(command.clone()).unwrap();
        assert_eq!(stored.changes.len(), before);
        stored.apply(mark(&command)).unwrap();
        assert_eq!(stored.changes.len(), before + 1);
        assert_eq!(
            KeyValue.required_level(&mark(&command)).unwrap(),
            MVCC_LEVEL
        );
    }
}
