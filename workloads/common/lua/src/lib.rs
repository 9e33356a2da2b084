//! The Lua 5.1 interpreter behind `EVAL` and `FCALL`, with its script cache. It reaches the keyspace only through a [`Host`].
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod bit;
mod commands;
mod convert;
mod json;
mod json_decode;
mod library;
mod limits;
mod msgpack;
mod pattern;
mod pcall;
mod runner;
mod sandbox;
mod stack;
mod structs;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use mlua::chunk::ChunkMode;
use quorate_resp::{Args, Reply, Request, Version};

use self::limits::Limits;
use self::runner::Invocation;
use self::sandbox::{CHUNK_NAME, LIBRARY_CHUNK_NAME, Sandbox, root_cause};

pub use commands::{NO_SCRIPT, key_count};
pub use library::{LibraryFunction, library_header};
pub use limits::{Abort, Stopwatch};

/// The capacity that the buffers for commands keep between scripts.
const RETAINED_BYTES: usize = 16 << 10;

/// Runs the commands of a script.
pub trait Host {
    /// Runs a command and appends its reply, which may be an error.
    fn call(&mut self, args: Args<'_>, version: Version, out: &mut Vec<u8>) -> Result<(), Abort>;
    /// Whether the user may run a command; `None` if it is unknown.
    fn is_permitted(&self, args: Args<'_>) -> Option<bool>;
}

/// The flags of a script's `#!lua` line.
#[derive(Clone, Copy, Debug, Default)]
pub struct ScriptFlags {
    /// Whether the script has that line.
    pub is_declared: bool,
    /// `no-writes`: write commands are refused.
    pub no_writes: bool,
    /// `allow-oom`: it also runs at the memory limit.
    pub allow_oom: bool,
    /// `no-cluster`: it is refused in cluster mode.
    pub no_cluster: bool,
}

impl ScriptFlags {
    const NAMES: [&str; 5] = [
        "no-writes",
        "allow-oom",
        "allow-stale",
        "no-cluster",
        "allow-cross-slot-keys",
    ];

    /// Returns false if there is no such flag. Every script may read stale data and use several slots.
    fn set(&mut self, name: &str) -> bool {
        self.no_writes |= name == "no-writes";
        self.allow_oom |= name == "allow-oom";
        self.no_cluster |= name == "no-cluster";
        Self::NAMES.contains(&name)
    }

    /// Returns the flags and the code after them.
    fn parse(source: &[u8]) -> Result<(Self, &[u8]), String> {
        let mut flags = Self {
            is_declared: source.starts_with(b"#!"),
            ..Self::default()
        };
        if !flags.is_declared {
            return Ok((flags, source));
        }
        let end = source
            .iter()
            .position(|byte| *byte == b'\n')
            .ok_or("ERR Invalid script shebang")?;
        let line = String::from_utf8_lossy(&source[..end]);
        let mut words = line.split_whitespace();
        if words.next() != Some("#!lua") {
            return Err(format!("ERR Unexpected engine in script shebang: {line}"));
        }
        for word in words {
            let names = word
                .strip_prefix("flags=")
                .ok_or_else(|| format!("ERR Unknown lua shebang option: {word}"))?;
            for name in names.split_terminator(',') {
                if !flags.set(name) {
                    return Err(format!("ERR Unexpected flag in script shebang: {name}"));
                }
            }
        }
        Ok((flags, &source[end..]))
    }
}

/// A compiled script, or a function of a library.
#[derive(Debug)]
pub struct Script {
    /// The SHA-1 of a script's source, in hexadecimal, or a function's name.
    pub name: String,
    /// A script's source, on the Lua heap. `None` for a function.
    source: Option<mlua::RegistryKey>,
    /// The flags of its first line.
    pub flags: ScriptFlags,
    /// Set by `SCRIPT LOAD`. Other scripts are evicted when the cache is full.
    is_pinned: Cell<bool>,
    /// In the registry, because Lua 5.1 has room for only 8000 direct references.
    function: mlua::RegistryKey,
}

/// A Lua state and its compiled scripts. Its errors are Redis error lines.
#[derive(Debug)]
pub struct Interpreter {
    sandbox: Sandbox,
    limits: Rc<Limits>,
    scripts: RefCell<BTreeMap<Vec<u8>, Rc<Script>>>,
    /// The heap size without any script, which does not count towards the cache.
    empty_bytes: usize,
    /// The heap size after the last full collection.
    live_bytes: Cell<usize>,
    /// The current command and its reply.
    buffers: RefCell<(Request, Vec<u8>)>,
}

impl Interpreter {
    /// Starts Lua with a heap of at most `max_bytes`, unless [`Self::set_spare_bytes`] allows more. `seed` seeds
    /// `math.random`, and scripts see `version` as `redis.REDIS_VERSION`.
    pub fn new(
        max_bytes: usize,
        stopwatch: Stopwatch,
        seed: u64,
        version: &str,
    ) -> Result<Self, String> {
        let limits = Rc::new(Limits {
            stopwatch,
            max_bytes,
            spare_bytes: Cell::new(0),
            reply_start: Cell::new(0),
            deadline: Cell::new(Duration::MAX),
            aborted: Cell::new(None),
        });
        let sandbox = Sandbox::new(&limits, seed, version)
            .map_err(|error| format!("ERR cannot start Lua: {error}"))?;
        sandbox
            .lua
            .gc_collect()
            .map_err(|error| format!("ERR cannot start Lua: {error}"))?;
        Ok(Self {
            empty_bytes: sandbox.lua.used_memory(),
            sandbox,
            limits,
            scripts: RefCell::default(),
            live_bytes: Cell::new(0),
            buffers: RefCell::default(),
        })
    }

    /// The size of the heap.
    pub fn bytes(&self) -> usize {
        self.sandbox.lua.used_memory()
    }

    /// Lets the heap grow by this much beyond its size or its limit, whichever is larger. One buffer beside it may exceed the limit
    /// by as much. The host may change this during a script, and it ends with the script.
    pub fn set_spare_bytes(&self, bytes: usize) {
        self.limits.spare_bytes.set(bytes);
        self.sandbox
            .lua
            .set_memory_limit(self.bytes().max(self.limits.max_bytes) + bytes)
            .expect("mlua owns the allocator");
    }

    /// Replaces the deadline of the running script.
    pub fn set_deadline(&self, deadline: Duration) {
        self.limits.deadline.set(deadline);
    }

    /// The number of cached scripts.
    pub fn count_scripts(&self) -> usize {
        self.scripts.borrow().len()
    }

    /// Looks up a cached script by its SHA-1.
    pub fn find(&self, sha: &[u8]) -> Option<Rc<Script>> {
        let scripts = self.scripts.borrow();
        scripts
            .get(sha)
            .or_else(|| scripts.get(&sha.to_ascii_lowercase()))
            .cloned()
    }

    /// Compiles a script, unless it is cached. The cache may take a quarter of the heap.
    pub fn load(&self, source: &[u8], pins: bool) -> Result<Rc<Script>, String> {
        let (lua, sha) = (
            &self.sandbox.lua,
            sha1_smol::Sha1::from(source).digest().to_string(),
        );
        if let Some(script) = self.find(sha.as_bytes()) {
            script.is_pinned.set(script.is_pinned.get() || pins);
            return Ok(script);
        }
        self.collect_if_grown();
        // In a small heap, Lua's own libraries already take a quarter.
        let is_full = || {
            self.count_scripts() > 0
                && self.live_bytes.get() > self.empty_bytes + self.limits.max_bytes / 4
        };
        if is_full() {
            self.scripts
                .borrow_mut()
                .retain(|_, script| script.is_pinned.get());
            self.collect();
        }
        if is_full() {
            return Err("OOM The script cache is full. Run SCRIPT FLUSH.".into());
        }
        let (flags, code) = ScriptFlags::parse(source)?;
        let stored = self.compile(code, CHUNK_NAME).and_then(|function| {
            let source = lua.create_registry_value(lua.create_string(source)?)?;
            Ok((lua.create_registry_value(function)?, source))
        });
        let (function, source) = stored.map_err(|error| {
            format!(
                "ERR Error compiling script (new function): {}",
                root_cause(&error)
            )
        })?;
        let script = Rc::new(Script {
            name: sha,
            source: Some(source),
            flags,
            is_pinned: Cell::new(pins),
            function,
        });
        self.scripts
            .borrow_mut()
            .insert(script.name.clone().into(), Rc::clone(&script));
        Ok(script)
    }

    fn compile(&self, code: &[u8], name: &str) -> mlua::Result<mlua::Function> {
        let chunk = self.sandbox.lua.load(code).set_name(name);
        chunk
            .set_mode(ChunkMode::Text)
            .set_environment(self.sandbox.environment.clone())
            .into_function()
    }

    fn collect(&self) {
        self.sandbox.runner.clear_arguments();
        self.sandbox.lua.expire_registry_values();
        // Only a finalizer could fail, and scripts cannot set one.
        let _ = self.sandbox.lua.gc_collect();
        self.live_bytes.set(self.bytes());
    }

    /// Lua 5.1 does not collect when an allocation fails, so one script's garbage would count against the next.
    fn collect_if_grown(&self) {
        let slack = self.limits.max_bytes / 8;
        let mut before = self.bytes();
        if before <= self.live_bytes.get() + slack {
            return;
        }
        self.collect();
        // A collection only halves the string table and the concatenation buffer.
        while self.bytes() > self.empty_bytes + slack && before > self.bytes() + slack {
            before = self.bytes();
            self.collect();
        }
    }

    /// Runs a script and writes its result or error. The first `keys` of `args` are its keys.
    /// After an abort, the caller must discard the reply and undo the script's writes.
    pub fn run(
        &self,
        script: &Script,
        (keys, args): (usize, Args<'_>),
        deadline: Duration,
        host: &mut dyn Host,
        reply: &mut Reply<'_>,
    ) -> Result<(), Abort> {
        self.limits.deadline.set(deadline);
        self.limits.aborted.set(None);
        self.limits.reply_start.set(reply.out.len());
        let buffers = &mut *self.buffers.borrow_mut();
        let is_function = script.source.is_none();
        let invocation = Invocation {
            is_function,
            keys,
            args,
            host,
            reply,
            limits: &self.limits,
            buffers,
            version: Version::Resp2,
            panic: None,
        };
        if !self.sandbox.runner.run(&script.function, invocation) {
            // The error handler itself fails if the stack has overflowed.
            let (text, line) = self
                .sandbox
                .last_error
                .take()
                .unwrap_or_else(|| ("ERR error in error handling".into(), None));
            let line = line.map(|line| format!(":{line}")).unwrap_or_default();
            if self.limits.aborted.get().is_none() {
                let chunk = if is_function {
                    LIBRARY_CHUNK_NAME
                } else {
                    CHUNK_NAME
                };
                reply.error(format_args!(
                    "{text} script: {}, on {chunk}{line}.",
                    script.name
                ));
            }
        }
        if buffers.0.size() + buffers.1.capacity() > RETAINED_BYTES {
            *buffers = Default::default();
        }
        self.collect_if_grown();
        self.set_spare_bytes(0);
        self.limits.aborted.get().map_or(Ok(()), Err)
    }
}
