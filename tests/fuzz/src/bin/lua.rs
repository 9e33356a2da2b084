//! Fuzzes the boundary between Rust and Lua's C code. The input chooses nested library calls, the
//! replies of commands, and the points at which memory and time run out.
#![no_main]

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use libfuzzer_sys::arbitrary::{Result, Unstructured};
use quorate_lua::{Abort, Host, Interpreter};
use quorate_resp::{Args, Reply, Request, Version};

const FUNCTIONS: &str = "redis.call redis.pcall redis.setresp redis.sha1hex redis.error_reply \
    redis.status_reply redis.acl_check_cmd redis.log cjson.encode cjson.decode cmsgpack.pack \
    cmsgpack.unpack struct.pack struct.unpack struct.size bit.tohex bit.lshift bit.bxor \
    string.find string.match string.gmatch string.gsub string.format string.rep string.byte \
    string.sub table.concat table.sort table.insert table.remove unpack select setmetatable \
    rawset next pcall xpcall error tostring tonumber collectgarbage math.random";
const CONSTANTS: &str = "nil true 0 1 3 -1 0.5 7999 2^31-1 -2^31 2^53 0/0 1/0 KEYS ARGV ARGV[1] \
    ARGV[2] t cjson.null '(.)' '%s%q' '>i4c0s' '[1,{\"a\":null}]' ('x'):rep(70000)";
const FIELDS: &str = "ok err map set double big_number verbatim_string __index __tostring __call";

fn word(input: &mut Unstructured<'_>, words: &'static str) -> Result<&'static str> {
    input.choose(&Vec::from_iter(words.split(' '))).copied()
}

fn expressions(input: &mut Unstructured<'_>, depth: u8) -> Result<String> {
    let all = (0..input.int_in_range(1..=4)?).map(|_| expression(input, depth));
    Ok(all.collect::<Result<Vec<_>>>()?.join(","))
}

fn expression(input: &mut Unstructured<'_>, depth: u8) -> Result<String> {
    let Some(depth) = depth.checked_sub(1) else {
        return word(input, CONSTANTS).map(String::from);
    };
    Ok(match input.int_in_range(0..=9)? {
        0..=3 => word(input, CONSTANTS)?.into(),
        4 => word(input, FUNCTIONS)?.into(),
        5 => format!("{{{}}}", expressions(input, depth)?),
        6 => format!("{{{}={}}}", word(input, FIELDS)?, expression(input, depth)?),
        7 => format!("function() return {} end", expressions(input, depth)?),
        _ => format!(
            "{}({})",
            word(input, FUNCTIONS)?,
            expressions(input, depth)?
        ),
    })
}

fn write_reply(input: &mut Unstructured<'_>, reply: &mut Reply<'_>, depth: u8) {
    let count = input.int_in_range(0..=3).unwrap_or(0);
    match input.int_in_range(0..=6).unwrap_or(0) {
        0 => reply.ok(),
        1 => reply.integer(i64::MIN >> (20 * count)),
        2 => reply.bulk(&vec![b'x'; 1 << (6 * count)]),
        3 => reply.error("ERR refused"),
        4 if depth > 0 => {
            reply.array(count);
            (0..count).for_each(|_| write_reply(input, reply, depth - 1));
        }
        5 if depth > 0 => {
            reply.map(1);
            reply.bulk(b"field");
            write_reply(input, reply, depth - 1);
        }
        _ => reply.null(),
    }
}

struct FakeHost<'a>(Unstructured<'a>);

impl Host for FakeHost<'_> {
    fn call(&mut self, _: Args<'_>, version: Version, out: &mut Vec<u8>) -> Result<(), Abort> {
        write_reply(&mut self.0, &mut Reply::new(out, version), 5);
        Ok(())
    }

    fn is_permitted(&self, args: Args<'_>) -> Option<bool> {
        args.get(1).map(<[u8]>::is_empty)
    }
}

/// Advances with each reading, so that a timeout can be reproduced.
fn stopwatch() -> Duration {
    static MILLIS: AtomicU64 = AtomicU64::new(0);
    Duration::from_millis(MILLIS.fetch_add(1, Relaxed))
}

fn run(host: &mut FakeHost<'_>) -> Result<()> {
    let heap_bytes = host.0.int_in_range(512 << 10..=2 << 20)?;
    let lua = Interpreter::new(heap_bytes, stopwatch, 0).expect("the heap is large enough");
    // Scripts share the interpreter, so each also tests what an aborted one has left behind.
    while !host.0.is_empty() {
        let input = &mut host.0;
        let call = format!("{}({})", word(input, FUNCTIONS)?, expressions(input, 3)?);
        let source = format!("local t = {{1, 'a'}} t.self = t return {call}");
        let mut args = Request::of(["key"]);
        for _ in 0..2 {
            let length = input.int_in_range(0..=32)?;
            args.push(input.bytes(length)?);
        }
        let version = *input.choose(&[Version::Resp2, Version::Resp3])?;
        let deadline = stopwatch() + Duration::from_millis(input.int_in_range(0..=50)?);
        // The raw bytes exercise the compiler.
        for source in [source.as_bytes(), &args.args()[1]] {
            if let Ok(script) = lua.load(source, false) {
                let mut out = Vec::new();
                let mut reply = Reply::new(&mut out, version);
                let _ = lua.run(&script, (1, args.args()), deadline, host, &mut reply);
            }
        }
    }
    Ok(())
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let _ = run(&mut FakeHost(Unstructured::new(input)));
});
