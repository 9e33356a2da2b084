//! Replaces Lua 5.1's `pcall` and `xpcall`, which push their status after the call, when its results may have filled the stack
//! frame. These reserve its slot first. A wrapper in Lua would add its own position to error messages.
#![expect(
    unsafe_code,
    reason = "mlua's safe calls turn error values into strings"
)]

use std::ffi::c_int;

use mlua::{Lua, Result, ffi};

pub(super) fn install(lua: &Lua) -> Result<()> {
    // SAFETY: Both follow Lua's calling convention, and own nothing that a Lua error would have to drop.
    unsafe {
        lua.globals().set("pcall", lua.create_c_function(pcall)?)?;
        lua.globals().set("xpcall", lua.create_c_function(xpcall)?)
    }
}

unsafe extern "C-unwind" fn pcall(state: *mut ffi::lua_State) -> c_int {
    // SAFETY: Lua passes a valid state, and the function is at index 1.
    unsafe {
        ffi::luaL_checkany(state, 1);
        call(state, 0)
    }
}

unsafe extern "C-unwind" fn xpcall(state: *mut ffi::lua_State) -> c_int {
    // SAFETY: Lua passes a valid state. The handler moves to index 1, and the function to index 2.
    unsafe {
        ffi::lua_settop(state, 2);
        ffi::lua_insert(state, 1);
        call(state, 1)
    }
}

/// Calls the function above the index `handler`, which is 0 if there is no error handler. Returns the number of results.
unsafe fn call(state: *mut ffi::lua_State, handler: c_int) -> c_int {
    let status = handler + 1;
    // SAFETY: A C function starts with 20 free slots, and a failed call leaves only one value.
    unsafe {
        let arguments = ffi::lua_gettop(state) - status;
        ffi::lua_pushboolean(state, 1);
        ffi::lua_insert(state, status);
        if ffi::lua_pcall(state, arguments, ffi::LUA_MULTRET, handler) != ffi::LUA_OK {
            ffi::lua_pushboolean(state, 0);
            ffi::lua_replace(state, status);
        }
        ffi::lua_gettop(state) - handler
    }
}
