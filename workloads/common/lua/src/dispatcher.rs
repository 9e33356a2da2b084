//! The Lua function behind `redis.call`, which forwards to a closure that borrows the engine for one script.
//!
//! `Lua::scope` does this safely, but creates a function with a finalizer per script. Collecting those dominated short scripts.

use std::cell::Cell;
use std::rc::Rc;

use mlua::{Error, Function, Lua, Result, Value, Variadic};

type Handler<'a> = dyn FnMut(&Lua, Option<u8>, Variadic<Value>) -> Result<(Value, bool)> + 'a;
type Slot = Cell<Option<&'static mut Handler<'static>>>;

pub(super) struct Dispatcher {
    pub function: Function,
    handler: Rc<Slot>,
}

/// Empties the slot, also in a panic.
struct ClearOnDrop<'a>(&'a Slot);

impl Drop for ClearOnDrop<'_> {
    fn drop(&mut self) {
        self.0.set(None);
    }
}

impl Dispatcher {
    pub fn new(lua: &Lua) -> Result<Self> {
        let handler = Rc::<Slot>::default();
        let slot = Rc::clone(&handler);
        let function = lua.create_function(move |lua, (protocol, values)| {
            let handler = slot.take().ok_or(Error::CallbackDestructed)?;
            let reply = handler(lua, protocol, values);
            slot.set(Some(handler));
            reply
        })?;
        Ok(Self { function, handler })
    }

    /// Forwards calls to `handler` while `body` runs.
    #[expect(unsafe_code, reason = "a lasting Lua function cannot borrow")]
    pub fn scope<T>(&self, handler: &mut Handler<'_>, body: impl FnOnce() -> T) -> T {
        let _guard = ClearOnDrop(&self.handler);
        // SAFETY: Only lifetimes change. The reference is in the private slot, or in a call of `function` within `body`, which
        // cannot be suspended. The guard removes it before the borrow ends.
        let handler = unsafe {
            std::mem::transmute::<&mut Handler<'_>, &'static mut Handler<'static>>(handler)
        };
        self.handler.set(Some(handler));
        body()
    }
}

impl std::fmt::Debug for Dispatcher {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Dispatcher").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_handler_is_neither_reentered_nor_called_after_its_scope() {
        let lua = Lua::new();
        let dispatcher = Dispatcher::new(&lua).unwrap();
        let call = || dispatcher.function.call::<(Value, bool)>(());
        let reply = dispatcher.scope(&mut |_, _, _| Ok((Value::Nil, call().is_err())), call);
        assert!(reply.unwrap().1 && call().is_err());
    }
}
