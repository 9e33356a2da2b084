//! Calls a script, and implements the functions through which it reaches its [`Host`], with Lua's C API.
//!
//! A Lua error leaves a C function by `longjmp`. These functions therefore own nothing with a destructor while they call Lua:
//! their buffers are in the [`Invocation`], outside the protected call.
#![expect(unsafe_code, reason = "mlua's calls cost more than a short script")]

use std::any::Any;
use std::cell::Cell;
use std::ffi::c_int;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::ptr::null_mut;

use mlua::ffi::{self, LUA_REGISTRYINDEX, lua_State};
use mlua::{Function, Lua, RegistryKey, Table};
use quorate_resp::{Args, Reply, Request, Version};

use super::limits::{Abort, Limits};
use super::{Host, stack};

/// A longer `KEYS` or `ARGV` table is not reused.
const MAX_SPARE_LENGTH: usize = 16;
/// A larger buffer of a command's reply is freed at once, because the host counts that memory as free.
const MAX_SPARE_REPLY_BYTES: usize = 1 << 20;

/// One run of a script.
pub(super) struct Invocation<'a, 'r> {
    /// A function gets its keys and arguments as parameters, and a script as `KEYS` and `ARGV`.
    pub is_function: bool,
    /// The number of keys at the start of `args`.
    pub keys: usize,
    pub args: Args<'a>,
    pub host: &'a mut dyn Host,
    pub reply: &'a mut Reply<'r>,
    pub limits: &'a Limits,
    /// The current command and its reply.
    pub buffers: &'a mut (Request, Vec<u8>),
    /// Set by `redis.setresp`.
    pub version: Version,
    /// A panic of the host, which continues once Lua has returned.
    pub panic: Option<Box<dyn Any + Send>>,
}

thread_local! {
    /// The running invocation; null between scripts.
    static CURRENT: Cell<*mut ()> = const { Cell::new(null_mut()) };
}

/// The result must not be used after Lua code has run, because that may borrow the invocation too.
unsafe fn current<'a>() -> &'a mut Invocation<'a, 'a> {
    // SAFETY: `Runner::run` sets the pointer for the time of its exclusive borrow.
    unsafe { CURRENT.get().cast::<Invocation<'a, 'a>>().as_mut() }.expect("a script is running")
}

/// Adds the functions that need the invocation to the library `redis`.
pub(super) fn install(lua: &Lua, redis: &Table) -> mlua::Result<()> {
    let functions: [(_, ffi::lua_CFunction); 4] = [
        ("call", call),
        ("pcall", pcall),
        ("acl_check_cmd", acl_check_cmd),
        ("setresp", setresp),
    ];
    for (name, function) in functions {
        // SAFETY: They follow Lua's calling convention.
        redis.set(name, unsafe { lua.create_c_function(function) }?)?;
    }
    Ok(())
}

#[derive(Debug)]
pub(super) struct Runner {
    /// Keeps `state` alive.
    lua: Lua,
    state: *mut lua_State,
    error_handler: RegistryKey,
    enter: RegistryKey,
    globals: Table,
    /// Earlier `KEYS` and `ARGV` tables. Allocating and collecting them would take a third of a short script's time.
    spare_tables: Table,
}

impl Runner {
    /// `globals` receives `KEYS` and `ARGV`.
    pub fn new(lua: &Lua, globals: &Table, error_handler: Function) -> mlua::Result<Self> {
        let (mut state, spare_tables) = (null_mut(), lua.create_table()?);
        // SAFETY: The arguments become the upvalues. No coroutine runs, so the state is the main one.
        let enter: Function = unsafe {
            lua.exec_raw((globals, "KEYS", "ARGV", &spare_tables), |main| {
                state = main;
                ffi::lua_pushcclosure(main, enter, 4);
            })
        }?;
        Ok(Self {
            lua: lua.clone(),
            globals: globals.clone(),
            spare_tables,
            state,
            error_handler: lua.create_registry_value(error_handler)?,
            enter: lua.create_registry_value(enter)?,
        })
    }

    /// Lets the collector free the last script's arguments, and whatever it stored in them.
    pub fn clear_arguments(&self) {
        // The heap may be full, and mlua allocates for a protected call.
        let limit = self
            .lua
            .set_memory_limit(0)
            .expect("mlua owns the allocator");
        self.spare_tables.clear().expect("the heap has no limit");
        for name in ["KEYS", "ARGV"] {
            self.globals
                .raw_set(name, false)
                .expect("the heap has no limit");
        }
        self.lua
            .set_memory_limit(limit)
            .expect("mlua owns the allocator");
    }

    /// Runs a script and writes its result. Returns false if it raised an error.
    pub fn run(&self, script: &RegistryKey, mut invocation: Invocation<'_, '_>) -> bool {
        assert!(
            self.lua.owns_registry_value(script),
            "the script belongs to this interpreter"
        );
        let outer = CURRENT.replace((&raw mut invocation).cast());
        // SAFETY: An idle state has 20 free slots. Only the protected call can raise an error.
        let status = unsafe {
            let top = ffi::lua_gettop(self.state);
            for function in [&self.error_handler, &self.enter, script] {
                ffi::lua_rawgeti(self.state, LUA_REGISTRYINDEX, function.id().into());
            }
            let status = ffi::lua_pcall(self.state, 1, 0, top + 1);
            ffi::lua_settop(self.state, top);
            status
        };
        CURRENT.set(outer);
        if let Some(panic) = invocation.panic {
            resume_unwind(panic);
        }
        if status == ffi::LUA_ERRMEM {
            invocation.limits.record(Abort::Memory);
        }
        status == ffi::LUA_OK
    }
}

/// Sets `KEYS` and `ARGV`, calls the script that is its argument, and writes the result.
unsafe extern "C-unwind" fn enter(state: *mut lua_State) -> c_int {
    // SAFETY: A C function starts with 20 free slots. The invocation is borrowed again after the script.
    unsafe {
        let Invocation {
            is_function,
            keys,
            args,
            ..
        } = *current();
        let fill = |first: usize, count: usize| {
            for at in 0..count {
                stack::push_string(state, &args[first + at]);
                ffi::lua_rawseti(state, -2, at as ffi::lua_Integer + 1);
            }
        };
        for (name, first, count) in [(2, 0, keys), (3, keys, args.len() - keys)] {
            // A function may keep its tables for a later call, so they are not reused.
            if is_function {
                ffi::lua_createtable(state, count as c_int, 0);
                fill(first, count);
                continue;
            }
            ffi::lua_pushvalue(state, ffi::lua_upvalueindex(name));
            let (spares, slot) = (
                ffi::lua_upvalueindex(4),
                2 * count as ffi::lua_Integer + ffi::lua_Integer::from(name),
            );
            if ffi::lua_rawgeti(state, spares, slot) != ffi::LUA_TTABLE
                || !is_plain_array(state, count)
            {
                ffi::lua_settop(state, 2);
                ffi::lua_createtable(state, count as c_int, 0);
                if count <= MAX_SPARE_LENGTH {
                    ffi::lua_pushvalue(state, -1);
                    ffi::lua_rawseti(state, spares, slot);
                }
            }
            fill(first, count);
            ffi::lua_rawset(state, ffi::lua_upvalueindex(1));
        }
        ffi::lua_call(state, if is_function { 2 } else { 0 }, 1);
        let Invocation { reply, limits, .. } = current();
        if let Err(why) = stack::pop_reply(state, reply, limits, 0) {
            limits.record(why);
        }
    }
    0
}

/// Whether the table on top of the stack has exactly the keys 1 to `count` and no metatable, so that overwriting those leaves
/// nothing of an earlier script. If not, values may remain above it.
unsafe fn is_plain_array(state: *mut lua_State, count: usize) -> bool {
    // SAFETY: The caller has two free slots.
    unsafe {
        if ffi::lua_getmetatable(state, -1) != 0 {
            return false;
        }
        let mut seen = 0;
        ffi::lua_pushnil(state);
        while ffi::lua_next(state, -2) != 0 {
            seen += 1;
            if ffi::lua_type(state, -2) != ffi::LUA_TNUMBER
                || ffi::lua_tonumber(state, -2) != seen as f64
            {
                return false;
            }
            ffi::lua_pop(state, 1);
        }
        seen == count
    }
}

unsafe fn raise(state: *mut lua_State, message: &str) -> ! {
    // SAFETY: The callers have a free slot.
    unsafe {
        stack::push_string(state, message.as_bytes());
        ffi::lua_error(state)
    }
}

type Respond = fn(&mut dyn Host, Args<'_>, Version, &mut Vec<u8>) -> Result<(), Abort>;

/// Reads the arguments as a request, and pushes the reply that `respond` writes. Returns whether that is an error.
unsafe fn dispatch(state: *mut lua_State, respond: Respond) -> bool {
    // SAFETY: A C function starts with 20 free slots. Scripts have no finalizers, so an allocation runs none of their code.
    unsafe {
        let Invocation {
            host,
            limits,
            buffers,
            version,
            panic,
            ..
        } = current();
        let (request, out) = &mut **buffers;
        request.clear();
        out.clear();
        let responded = catch_unwind(AssertUnwindSafe(|| {
            limits.status()?;
            if stack::read_request(state, request, limits)? {
                return respond(*host, request.args(), *version, out);
            }
            out.extend_from_slice(
                b"-ERR Lua redis lib command arguments must be strings or integers\r\n",
            );
            Ok(())
        }))
        .unwrap_or_else(|payload| {
            *panic = Some(payload);
            Err(Abort::Time)
        });
        ffi::lua_settop(state, 0);
        if let Err(why) = responded {
            limits.record(why);
            raise(state, "aborted");
        }
        stack::push_reply(state, &mut &out[..]);
        let is_error = out[0] == b'-';
        if out.capacity() > MAX_SPARE_REPLY_BYTES {
            *out = Vec::new();
        }
        is_error
    }
}

fn execute(
    host: &mut dyn Host,
    args: Args<'_>,
    version: Version,
    out: &mut Vec<u8>,
) -> Result<(), Abort> {
    host.call(args, version, out)
}

fn authorize(
    host: &mut dyn Host,
    args: Args<'_>,
    _: Version,
    out: &mut Vec<u8>,
) -> Result<(), Abort> {
    let mut reply = Reply::new(out, Version::Resp3);
    match host.is_permitted(args) {
        Some(is_permitted) => reply.boolean(is_permitted),
        None => reply.error("ERR Invalid command passed to redis.acl_check_cmd()"),
    }
    Ok(())
}

unsafe extern "C-unwind" fn call(state: *mut lua_State) -> c_int {
    // SAFETY: Lua passes a valid state, and `dispatch` pushes one value.
    unsafe {
        if dispatch(state, execute) {
            ffi::lua_error(state)
        } else {
            1
        }
    }
}

unsafe extern "C-unwind" fn pcall(state: *mut lua_State) -> c_int {
    // SAFETY: As in `call`.
    unsafe { dispatch(state, execute) };
    1
}

unsafe extern "C-unwind" fn acl_check_cmd(state: *mut lua_State) -> c_int {
    // SAFETY: As in `call`.
    unsafe {
        if dispatch(state, authorize) {
            ffi::lua_error(state)
        } else {
            1
        }
    }
}

unsafe extern "C-unwind" fn setresp(state: *mut lua_State) -> c_int {
    // SAFETY: Lua passes a valid state, and reads a missing argument as 0.
    unsafe {
        current().version = match ffi::lua_tonumber(state, 1) {
            2.0 => Version::Resp2,
            3.0 => Version::Resp3,
            _ => raise(state, "RESP version must be 2 or 3."),
        };
    }
    0
}
