//! Each operation as one Redis command. Those with several steps are scripts, which are atomic.

use redis::{Cmd, ToRedisArgs, cmd};
use serde_json::{Value, json};

use crate::kv::{self, Action, Command, LEASE};

/// Sets the second key if the first holds the expected value.
const COMPARE_AND_SET: &str = "
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[2], ARGV[2])
return 1";

const COMPARE_AND_DELETE: &str = "
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])";

const TRANSFER: &str = "
if tonumber(redis.call('GET', KEYS[1]) or 0) < tonumber(ARGV[1]) then return 0 end
redis.call('DECRBY', KEYS[1], ARGV[1])
redis.call('INCRBY', KEYS[2], ARGV[1])
return 1";

/// An empty argument reads its key.
const LIST_APPEND: &str = "
local results = {}
for i, key in ipairs(KEYS) do
  if ARGV[i] == '' then results[i] = redis.call('LRANGE', key, 0, -1)
  else results[i] = redis.call('RPUSH', key, ARGV[i]) end
end
return results";

const ACQUIRE: &str = "
if redis.call('EXISTS', KEYS[1]) == 1 then return false end
local token = redis.call('INCR', KEYS[2])
redis.call('SET', KEYS[1], token, 'PX', ARGV[1])
return token";

pub(super) fn encode(prefix: &str, command: &Command) -> Cmd {
    // The hash tag puts all keys of one command into one slot.
    let key = &format!("{{{prefix}:{}}}", command.key);
    let numbered = |number: u64| format!("{key}:{number}");
    match command.action {
        Action::Read | Action::ReadCounter => call("GET", key),
        Action::Write(value) => call("SET", (key, value)),
        Action::Delete => call("DEL", key),
        Action::Cas { old, new } => call("EVAL", (COMPARE_AND_SET, 2, key, key, old, new)),
        Action::EventualRead(_) | Action::EventualWrite(..) => {
            unreachable!("Redis does not support the mixed workload")
        }
        Action::Increment(amount) => call("INCRBY", (key, amount)),
        Action::ReadSet => call("SMEMBERS", key),
        Action::Add(element) => call("SADD", (key, element)),
        Action::Remove(element) => call("SREM", (key, element)),
        Action::Enqueue(element) => call("RPUSH", (key, element)),
        Action::Dequeue => call("LPOP", key),
        Action::Drain => call("LRANGE", (key, 0, -1)),
        Action::OpenAccounts { accounts, balance } => call(
            "MSETNX",
            Vec::from_iter((0..accounts).map(|it| (numbered(it), balance))),
        ),
        Action::Transfer { from, to, amount } => {
            call("EVAL", (TRANSFER, 2, numbered(from), numbered(to), amount))
        }
        Action::ReadAccounts { accounts } => {
            call("MGET", Vec::from_iter((0..accounts).map(numbered)))
        }
        Action::Txn(ref steps) => {
            let name = if command.action.is_read() {
                "EVAL_RO"
            } else {
                "EVAL"
            };
            let keys = steps.iter().map(|step| numbered(step.key));
            let elements = steps
                .iter()
                .map(|step| step.append.map_or_else(String::new, |it| it.to_string()));
            call(
                name,
                (
                    LIST_APPEND,
                    steps.len(),
                    Vec::from_iter(keys.chain(elements)),
                ),
            )
        }
        Action::Acquire => call(
            "EVAL",
            (
                ACQUIRE,
                2,
                key,
                format!("{key}:token"),
                LEASE.as_millis() as u64,
            ),
        ),
        Action::Release(token) => call("EVAL", (COMPARE_AND_DELETE, 1, key, token)),
        Action::FencedWrite(token) => call(
            "EVAL",
            (
                COMPARE_AND_SET,
                2,
                key,
                format!("{key}:resource"),
                token,
                token,
            ),
        ),
    }
}

fn call(name: &str, arguments: impl ToRedisArgs) -> Cmd {
    let mut command = cmd(name);
    command.arg(arguments);
    command
}

/// The result of an action, from its reply.
pub(super) fn decode(action: &Action, reply: redis::Value) -> Value {
    use Action::*;
    match (action, to_json(reply)) {
        (Write(_) | Delete | Increment(_) | Add(_) | Remove(_) | Enqueue(_), _) => Value::Null,
        (Cas { .. } | Transfer { .. } | Release(_) | FencedWrite(_), reply) => json!(reply == 1),
        (ReadCounter, Value::Null) => json!(0),
        (Acquire, Value::Null) => json!(false),
        (ReadSet, Value::Array(mut elements)) => {
            elements.sort_by_key(Value::as_u64);
            elements.into()
        }
        (ReadAccounts { .. }, Value::Array(balances)) => {
            let present = balances
                .into_iter()
                .enumerate()
                .filter(|(_, balance)| !balance.is_null());
            present
                .map(|(account, balance)| (account.to_string(), balance))
                .collect()
        }
        (Txn(steps), Value::Array(lists)) => steps
            .iter()
            .zip(lists)
            .map(|(step, list)| step.to_json(list))
            .collect(),
        (_, reply) => reply,
    }
}

fn to_json(reply: redis::Value) -> Value {
    match reply {
        redis::Value::Nil => Value::Null,
        redis::Value::Int(number) => number.into(),
        redis::Value::BulkString(bytes) => kv::decode(&bytes),
        redis::Value::Array(items) => items.into_iter().map(to_json).collect(),
        other => format!("{other:?}").into(),
    }
}
