//! Converts between the Lua stack and RESP, by the rules of Redis's Lua API.
//!
//! All functions need a state that is inside a protected call. A Lua error leaves them by `longjmp`, so they own nothing with a
//! destructor while they call Lua.
#![expect(unsafe_code, reason = "mlua's values cost more than a short script")]

use std::ffi::{CStr, c_int};

use mlua::ffi::{self, lua_State};
use quorate_resp::{Reply, Request, double, integer};

use super::convert::MAX_DEPTH;
use super::limits::{Abort, Limits};

/// The stack slots that one level of nesting needs.
const SLOTS: c_int = 4;

/// The string at an index, which must stay on the stack while the result is used.
unsafe fn string<'a>(state: *mut lua_State, index: c_int) -> &'a [u8] {
    let mut length = 0;
    // SAFETY: The value is a string, so Lua returns its bytes and converts nothing.
    unsafe {
        let start = ffi::lua_tolstring(state, index, &mut length);
        std::slice::from_raw_parts(start.cast(), length)
    }
}

/// Needs one free slot.
pub(super) unsafe fn push_string(state: *mut lua_State, bytes: &[u8]) {
    // SAFETY: Lua copies the bytes.
    unsafe { ffi::lua_pushlstring(state, bytes.as_ptr().cast(), bytes.len()) };
}

/// Reads the arguments of the running function. Returns false if one is neither a string nor a number.
pub(super) unsafe fn read_request(
    state: *mut lua_State,
    request: &mut Request,
    limits: &Limits,
) -> Result<bool, Abort> {
    // SAFETY: The indexes are within the stack, and none of these calls raises an error.
    unsafe {
        for index in 1..=ffi::lua_gettop(state) {
            match ffi::lua_type(state, index) {
                ffi::LUA_TSTRING => request.push(string(state, index)),
                ffi::LUA_TNUMBER => match ffi::lua_tonumber(state, index) {
                    whole if whole as i64 as f64 == whole => {
                        request.push(itoa::Buffer::new().format(whole as i64).as_bytes())
                    }
                    number => request.push(double::format(number).as_bytes()),
                },
                _ => return Ok(false),
            }
            if request.size() / 2 > limits.max_bytes {
                return Err(Abort::Memory);
            }
        }
    }
    Ok(true)
}

/// Consumes one reply of the host, and pushes it. Needs two free slots.
pub(super) unsafe fn push_reply(state: *mut lua_State, input: &mut &[u8]) {
    let end = input
        .iter()
        .position(|byte| *byte == b'\r')
        .expect("the host writes a whole reply");
    let (kind, line) = (input[0], &input[1..end]);
    *input = &input[end + 2..];
    let count = integer(line).unwrap_or(0);
    // SAFETY: Each arm leaves one value, and an aggregate reserves the slots for its elements.
    unsafe {
        match kind {
            b':' => ffi::lua_pushnumber(state, count as f64),
            b'+' | b'-' => push_string(state, line),
            b',' => ffi::lua_pushnumber(state, double::parse(line).unwrap_or(f64::NAN)),
            b'_' => ffi::lua_pushnil(state),
            b'#' => ffi::lua_pushboolean(state, (line == b"t").into()),
            _ if count < 0 => ffi::lua_pushboolean(state, 0),
            b'$' | b'=' => {
                push_string(state, &input[..count as usize]);
                *input = &input[count as usize + 2..];
            }
            _ => {
                ffi::luaL_checkstack(state, SLOTS, c"reply".as_ptr());
                ffi::lua_createtable(state, if kind == b'*' { count as c_int } else { 0 }, 0);
                for index in 1..=count {
                    push_reply(state, input);
                    match kind {
                        b'%' => push_reply(state, input),
                        b'~' => ffi::lua_pushboolean(state, 1),
                        _ => {
                            ffi::lua_rawseti(state, -2, index);
                            continue;
                        }
                    }
                    ffi::lua_rawset(state, -3);
                }
            }
        }
        let tag = match kind {
            b'+' => c"ok",
            b'-' => c"err",
            b',' => c"double",
            b'%' => c"map",
            b'~' => c"set",
            _ => return,
        };
        ffi::lua_createtable(state, 0, 1);
        ffi::lua_insert(state, -2);
        ffi::lua_setfield(state, -2, tag.as_ptr());
    }
}

/// Pops a script's result and writes it. It calls no metamethods.
pub(super) unsafe fn pop_reply(
    state: *mut lua_State,
    reply: &mut Reply<'_>,
    limits: &Limits,
    depth: usize,
) -> Result<(), Abort> {
    // SAFETY: The value is on top of the stack, and is read as its own type.
    unsafe {
        let top = ffi::lua_gettop(state);
        let kind = ffi::lua_type(state, top);
        let mut bytes = reply.out.len() - limits.reply_start.get();
        if kind == ffi::LUA_TSTRING {
            bytes += string(state, top).len();
        }
        if bytes > limits.max_buffer_bytes() {
            return Err(Abort::Memory);
        }
        match kind {
            ffi::LUA_TSTRING => reply.bulk(string(state, top)),
            ffi::LUA_TNUMBER => reply.integer(ffi::lua_tonumber(state, top) as i64),
            ffi::LUA_TBOOLEAN if ffi::lua_toboolean(state, top) != 0 => reply.integer(1),
            ffi::LUA_TTABLE if depth >= MAX_DEPTH => reply.error("ERR reached lua stack limit"),
            ffi::LUA_TTABLE => write_table(state, reply, limits, depth + 1)?,
            _ => reply.null(),
        }
        ffi::lua_settop(state, top - 1);
    }
    if reply.omitted() > 0 {
        Err(Abort::Reply)
    } else {
        Ok(())
    }
}

/// Writes the table on top of the stack, and may leave other values above it.
unsafe fn write_table(
    state: *mut lua_State,
    reply: &mut Reply<'_>,
    limits: &Limits,
    depth: usize,
) -> Result<(), Abort> {
    limits.status()?;
    // SAFETY: At most a field, a key, a value and a copy of the key are above the table. No Lua code runs, so the table does not
    // change between counting and writing.
    unsafe {
        ffi::luaL_checkstack(state, SLOTS, c"reply".as_ptr());
        let table = ffi::lua_gettop(state);
        let has = |name: &CStr, kind| {
            ffi::lua_settop(state, table);
            push_string(state, name.to_bytes());
            ffi::lua_rawget(state, table) == kind
        };
        if has(c"err", ffi::LUA_TSTRING) {
            reply.error(String::from_utf8_lossy(string(state, -1)));
        } else if has(c"ok", ffi::LUA_TSTRING) {
            reply.simple(&String::from_utf8_lossy(string(state, -1)));
        } else if has(c"double", ffi::LUA_TNUMBER) {
            double::reply(reply, Some(ffi::lua_tonumber(state, -1)));
        } else if let Some(tag) = [c"map", c"set"]
            .iter()
            .find(|tag| has(tag, ffi::LUA_TTABLE))
        {
            let (is_map, mut count) = (*tag == c"map", 0);
            ffi::lua_pushnil(state);
            while ffi::lua_next(state, -2) != 0 {
                ffi::lua_pop(state, 1);
                count += 1;
            }
            if is_map {
                reply.map(count)
            } else {
                reply.set(count)
            }
            ffi::lua_pushnil(state);
            while ffi::lua_next(state, -2) != 0 {
                ffi::lua_pushvalue(state, -2);
                pop_reply(state, reply, limits, depth)?;
                if is_map {
                    pop_reply(state, reply, limits, depth)?
                } else {
                    ffi::lua_pop(state, 1)
                }
            }
        } else {
            let mut count = 0;
            while ffi::lua_rawgeti(state, table, count + 1) != ffi::LUA_TNIL {
                ffi::lua_pop(state, 1);
                count += 1;
            }
            reply.array(count as usize);
            for index in 1..=count {
                ffi::lua_rawgeti(state, table, index);
                pop_reply(state, reply, limits, depth)?;
            }
        }
    }
    Ok(())
}
