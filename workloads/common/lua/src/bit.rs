//! The `bit` library of scripts: operations on 32-bit integers, with the interface of LuaBitOp.

use mlua::{Lua, Result, Table, Variadic};

type Unary = fn(i32) -> i32;
type Binary = fn(i32, i32) -> i32;

fn bits(number: f64) -> i32 {
    number.round_ties_even() as i64 as i32
}

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table()?;
    let unary: [(&str, Unary); 3] = [
        ("tobit", |a| a),
        ("bnot", |a| !a),
        ("bswap", i32::swap_bytes),
    ];
    for (name, apply) in unary {
        library.set(
            name,
            lua.create_function(move |_, number| Ok(apply(bits(number))))?,
        )?;
    }
    let binary: [(&str, Binary); 8] = [
        ("band", |a, b| a & b),
        ("bor", |a, b| a | b),
        ("bxor", |a, b| a ^ b),
        ("lshift", |a, b| a << (b & 31)),
        ("rshift", |a, b| (a as u32 >> (b & 31)) as i32),
        ("arshift", |a, b| a >> (b & 31)),
        ("rol", |a, b| a.rotate_left(b as u32)),
        ("ror", |a, b| a.rotate_right(b as u32)),
    ];
    for (name, apply) in binary {
        let fold = move |_: &Lua, (first, rest): (f64, Variadic<f64>)| {
            Ok(rest.into_iter().map(bits).fold(bits(first), apply))
        };
        library.set(name, lua.create_function(fold)?)?;
    }
    library.set("tohex", lua.create_function(to_hex)?)?;
    Ok(library)
}

/// A negative number of digits asks for upper case.
fn to_hex(_: &Lua, (number, digits): (f64, Option<f64>)) -> Result<String> {
    let digits = digits.map_or(8, bits);
    let text = format!("{:08x}", bits(number)).split_off(8 - digits.unsigned_abs().min(8) as usize);
    Ok(if digits < 0 {
        text.to_uppercase()
    } else {
        text
    })
}
