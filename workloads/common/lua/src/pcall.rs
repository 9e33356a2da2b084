//! Replaces Lua 5.1's `pcall`, which pushes its status after the call, when its results may have filled the stack frame. This one
//! reserves its slot first. A wrapper in Lua would add its own position to error messages.
#![expect(
    unsafe_code,
    reason = "mlua's safe calls turn error values into strings"
)]

use std::ffi::c_int;

use mlua::{Lua, Result, ffi};

pub(super) fn install(lua: &Lua) -> Result<()> {
    // SAFETY: It follows Lua's calling convention, and owns nothing that a Lua error would have to drop.
    lua.globals()
        .set("pcall", unsafe { lua.create_c_function(pcall) }?)
}

unsafe extern "C-unwind" fn pcall(state: *mut ffi::lua_State) -> c_int {
    // SAFETY: A C function starts with 20 free slots, and a failed call leaves only one value.
    unsafe {
        ffi::luaL_checkany(state, 1);
        let arguments = ffi::lua_gettop(state) - 1;
        ffi::lua_pushboolean(state, 1);
        ffi::lua_insert(state, 1);
        if ffi::lua_pcall(state, arguments, ffi::LUA_MULTRET, 0) != ffi::LUA_OK {
            ffi::lua_pushboolean(state, 0);
            ffi::lua_replace(state, 1);
        }
        ffi::lua_gettop(state)
    }
}
