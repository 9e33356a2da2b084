//! The Redis commands that accompany a simulated write.
//!
//! They change companion keys, which share the written key's slot. The checksum of a key covers its companions, so the oracle
//! checks their replication, migration and failover without a model of each command.

use fastrand::Rng;

/// The key that gets most requests in a skewed seed, and whose slot is huge in a large one.
pub const HOT_KEY: u8 = 1;
const HUGE_SLOT_KEYS: usize = 4000;
const BULK_KEYS: usize = 250;
const FILLER_BYTES: usize = 12 << 10;

/// The data that a seed stores besides its numbered keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dataset {
    /// Companions.
    Mixed,
    /// Companions, and one slot with thousands of keys and a long list.
    HugeSlot,
    /// More strings than fit in memory, so that any key may be evicted.
    Evicting,
}

/// Per data type: the commands that read a whole value, and the writes. `A` and `B` stand for the companions, and `#` for a digit.
const TYPES: [(&str, &[&str]); 7] = [
    (
        "GET A",
        &[
            "SET A # KEEPTTL",
            "MSET A # B #",
            "MSETNX A # B #",
            "INCRBY A #",
            "INCRBYFLOAT A 0.#",
            "APPEND A #",
            "SETRANGE A # ##",
            "SETBIT A ## 1",
            "BITOP XOR A A B",
            "BITFIELD A INCRBY u5 # #",
            "GETDEL A",
            "GETEX A EX 9###",
            "SETEX A 9### #",
        ],
    ),
    (
        "LRANGE A 0 -1",
        &[
            "RPUSH A # # # #",
            "LPUSH A # # #",
            "LPOP A",
            "RPOP A 2",
            "LSET A -# #",
            "LINSERT A BEFORE # #",
            "LREM A -# #",
            "LTRIM A 1 #",
            "LMOVE A B LEFT RIGHT",
            "RPOPLPUSH A A",
            "LMPOP 2 A B RIGHT",
        ],
    ),
    (
        "HGETALL A",
        &[
            "HSET A # ### # #",
            "HSETNX A # #",
            "HDEL A # #",
            "HINCRBY A # ##",
            "HINCRBYFLOAT A # 0.#",
        ],
    ),
    (
        "SMEMBERS A",
        &[
            "SADD A # # # ##",
            "SREM A # #",
            "SPOP A",
            "SPOP A 2",
            "SMOVE A B #",
            "SUNIONSTORE A A B",
            "SINTERSTORE A A B",
            "SDIFFSTORE A B A",
        ],
    ),
    (
        "ZRANGE A 0 -1 WITHSCORES",
        &[
            "ZADD A # # # # # ##",
            "ZADD A GT # #",
            "ZINCRBY A 0.# #",
            "ZREM A # #",
            "ZPOPMIN A",
            "ZMPOP 2 A B MAX",
            "ZREMRANGEBYSCORE A # #",
            "ZREMRANGEBYRANK A 1 2",
            "ZUNIONSTORE A 2 A B",
            "ZRANGESTORE A B 0 #",
        ],
    ),
    (
        "XRANGE A - +,XINFO GROUPS A,XPENDING A g",
        &[
            "XADD A * # #",
            "XADD A 1-* # #",
            "XADD A MAXLEN # * # #",
            "XDEL A 1-#",
            "XGROUP CREATE A g 0 MKSTREAM",
            "XREADGROUP GROUP g # COUNT # STREAMS A >",
            "XAUTOCLAIM A g # 0 0",
            "XACK A g 1-#",
            "XGROUP DELCONSUMER A g #",
        ],
    ),
    ("GET A", &["PFADD A ## ##", "PFMERGE A B"]),
];

/// Writes to any type. The TTLs outlast the run. The script fails after its write.
const GENERIC: [&str; 6] = [
    "DEL A",
    "RENAME A B",
    "COPY A B REPLACE",
    "EXPIRE A 9###",
    "PERSIST A",
    "EVAL redis.call('del',KEYS[1]);error() 1 A",
];

impl Dataset {
    fn data_type(self, number: u8) -> Option<(&'static str, &'static [&'static str])> {
        let index = number
            .checked_sub(HOT_KEY)
            .filter(|_| self != Self::Evicting)?;
        TYPES.get(usize::from(index)).copied()
    }

    /// The commands that read a key's companions.
    pub fn reads(self, number: u8) -> Vec<String> {
        let mut commands = Vec::new();
        if let Some((read, _)) = self.data_type(number) {
            for template in read.split(',').chain(["PEXPIRETIME A"]) {
                commands.extend([false, true].map(|swaps| with_keys(template, number, swaps)));
            }
        }
        if self == Self::HugeSlot && number == HOT_KEY {
            commands.push(format!("LLEN {{{}}}list", key(number)));
        }
        commands
    }

    /// Draws the commands that accompany a write to a key whose slot has `slot_keys` keys. They may fail.
    pub fn writes(self, number: u8, slot_keys: usize, rng: &mut Rng) -> Vec<String> {
        let (tag, mut commands) = (key(number), Vec::new());
        if let Some((_, writes)) = self.data_type(number) {
            for _ in 0..rng.u8(1..5) {
                let templates = if rng.u8(..6) == 0 { &GENERIC } else { writes };
                let template =
                    with_keys(templates[rng.usize(..templates.len())], number, rng.bool());
                commands.push(
                    template
                        .chars()
                        .map(|it| if it == '#' { rng.digit(10) } else { it })
                        .collect(),
                );
            }
            if rng.bool() {
                commands.insert(0, "MULTI".into());
                commands.push("EXEC".into());
            }
        }
        if self == Self::HugeSlot && number == HOT_KEY && slot_keys < HUGE_SLOT_KEYS {
            commands.extend(
                (slot_keys..slot_keys + BULK_KEYS).map(|index| format!("SET {{{tag}}}{index} x")),
            );
            commands.push(format!("RPUSH {{{tag}}}list{}", " x".repeat(BULK_KEYS)));
        }
        if self == Self::Evicting {
            commands.push(format!(
                "SETRANGE {{{tag}}}{} {} x",
                rng.u32(..),
                rng.usize(FILLER_BYTES..2 * FILLER_BYTES)
            ));
        }
        commands
    }
}

fn with_keys(template: &str, number: u8, swaps: bool) -> String {
    let words = template.split(' ').map(|word| match word {
        "A" | "B" => format!(
            "{{{}}}{}",
            key(number),
            if (word == "A") == swaps { 'b' } else { 'a' }
        ),
        _ => word.to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}

/// The name of a key.
pub fn key(number: u8) -> String {
    format!("key-{number}")
}
