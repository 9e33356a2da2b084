//! Runs commands with a bounded reply size. A short request can ask for gigabytes.

use quorate_resp::Args;

use super::Engine;
use super::room::FREELY;
use crate::Session;
use crate::command::{Call, Command, Flags, Stop};

/// The maximum journal overhead per argument.
const OF_WORD: usize = 8;

type Run = fn(&mut Call<'_>) -> Result<(), Stop>;

/// The bounds of the current reply in the output buffer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Making {
    pub start: usize,
    /// The offset at which the reply reaches its size limit.
    pub end: usize,
}

impl Making {
    /// Abandons the reply: nothing more is written.
    pub fn give_up(&mut self) {
        self.end = 0;
    }

    pub fn is_given_up(self) -> bool {
        self.end == 0
    }
}

impl Engine {
    /// Runs a write command. Its reply has at most one value, and memory is always reserved for that.
    pub(super) fn write(
        &mut self,
        (command, run): (&'static Command, Run),
        session: &mut Session,
        args: Args<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Stop> {
        self.space.may_write(|| brought(command, args))?;
        let mut call = self.call(command, session, args, out, self.making.end);
        let done = run(&mut call);
        if call.reply.left_out() > 0 {
            self.making.give_up();
        }
        self.space.settle();
        done
    }

    /// Runs a read command. For a large reply the first run only measures it, and a second builds it after reserving memory.
    pub(super) fn read(
        &mut self,
        (command, run): (&'static Command, Run),
        session: &mut Session,
        args: Args<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Stop> {
        let (start, statistics, random) = (out.len(), self.space.statistics, self.random.clone());
        let end = self.making.end.min(start + FREELY);
        let mut call = self.call(command, session, args, out, end);
        run(&mut call)?;
        let left_out = call.reply.left_out();
        if left_out == 0 {
            return Ok(());
        }
        let end = out.len() + left_out;
        if end > self.making.end {
            self.making.give_up();
            return Ok(());
        }
        out.truncate(start);
        (self.space.statistics, self.random) = (statistics, random);
        self.space.pass(end - self.making.start)?;
        out.reserve_exact(end - start);
        let mut call = self.call(command, session, args, out, self.making.end);
        let done = run(&mut call);
        if call.reply.left_out() > 0 {
            self.making.give_up();
        }
        done
    }
}

/// A command's journal size without its longest argument. It is checked up front, so that no command fails half done.
fn brought(command: &Command, args: Args<'_>) -> usize {
    if !command.flags.has(Flags::GROWS) {
        return 0;
    }
    let lengths = || args.iter().map(|word| word.len() + OF_WORD);
    lengths().sum::<usize>() - lengths().max().unwrap_or(0)
}
