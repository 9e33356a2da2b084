//! A command is run so that its reply takes no memory for which there is no room: a few words can ask for gigabytes.

use quorate_resp::Args;

use super::Engine;
use super::room::FREELY;
use crate::Session;
use crate::command::{Call, Command, Flags, Stop};

/// What the journal says of a word besides its bytes, at most.
const OF_WORD: usize = 8;

type Run = fn(&mut Call<'_>) -> Result<(), Stop>;

/// Where in its output the reply lies that is being made.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Making {
    pub start: usize,
    /// Where it would be as long as one may be.
    pub end: usize,
}

impl Making {
    /// Nobody will get it: nothing more is written.
    pub fn give_up(&mut self) {
        self.end = 0;
    }

    pub fn is_given_up(self) -> bool {
        self.end == 0
    }
}

impl Engine {
    /// Runs a command that writes. It tells one value at most, for which there always is room.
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

    /// Runs one that does not. Of a long reply the first run only finds the length; it is made when there is room.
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

/// What a command brings for the journal, without its longest word: known before, so that none is refused half done.
fn brought(command: &Command, args: Args<'_>) -> usize {
    if !command.flags.has(Flags::GROWS) {
        return 0;
    }
    let lengths = || args.iter().map(|word| word.len() + OF_WORD);
    lengths().sum::<usize>() - lengths().max().unwrap_or(0)
}
