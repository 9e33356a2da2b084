//! The `CLIENT` subcommands for client-side caching.

use super::{Call, CommandError, Done};
use crate::tracking::{Mode, Options};

/// The limits of one client's prefixes. Every write is compared with each prefix.
const MAX_PREFIXES: usize = 256;
const MAX_PREFIX_BYTES: usize = 256;
const MODES: [(Mode, &str); 3] = [
    (Mode::Broadcast, "bcast"),
    (Mode::OptIn, "optin"),
    (Mode::OptOut, "optout"),
];

fn add_prefix(options: &mut Options, prefix: &[u8]) -> Result<(), CommandError> {
    let overlaps = |known: &&Vec<u8>| {
        *known != prefix && (known.starts_with(prefix) || prefix.starts_with(known))
    };
    if let Some(known) = options.prefixes.iter().find(overlaps) {
        return Err(CommandError::other(format!(
            "Prefix '{}' overlaps with prefix '{}'",
            prefix.escape_ascii(),
            known.escape_ascii()
        )));
    }
    if options.prefixes.len() == MAX_PREFIXES || prefix.len() > MAX_PREFIX_BYTES {
        return Err(CommandError::other(format!(
            "A client can track {MAX_PREFIXES} prefixes of up to {MAX_PREFIX_BYTES} bytes"
        )));
    }
    options.prefixes.insert(prefix.to_vec());
    Ok(())
}

fn read_options(call: &Call<'_>) -> Result<Options, CommandError> {
    let (mut options, mut prefixes, mut at) = (Options::default(), Vec::new(), 3);
    while at < call.args.len() {
        if let Some((mode, _)) = MODES.into_iter().find(|(_, word)| call.arg_is(at, word)) {
            if ![Mode::Reads, mode].contains(&options.mode) {
                return Err(CommandError::other(
                    "BCAST, OPTIN and OPTOUT are not compatible",
                ));
            }
            options.mode = mode;
        } else if call.arg_is(at, "noloop") {
            options.no_loop = true;
        } else {
            let value = call.args.get(at + 1).ok_or(CommandError::Syntax)?;
            match call.choice(at, ["prefix", "redirect"])? {
                false => prefixes.push(value),
                true => options.redirect = Some(call.integer(at + 1)? as u64),
            }
            at += 1;
        }
        at += 1;
    }
    if let Some(before) = call.services.tracking.options(call.session.id) {
        let modes = [before.mode, options.mode];
        if before.mode != options.mode
            && (modes.contains(&Mode::Broadcast) || !modes.contains(&Mode::Reads))
        {
            return Err(CommandError::other(
                "Turn tracking off before you switch BCAST, OPTIN or OPTOUT",
            ));
        }
        options.prefixes = before.prefixes.clone();
    }
    match (options.mode == Mode::Broadcast, prefixes.is_empty()) {
        (true, true) => {
            options.prefixes.insert(Vec::new());
        }
        (false, false) => {
            return Err(CommandError::other(
                "PREFIX option requires BCAST mode to be enabled",
            ));
        }
        _ => prefixes
            .iter()
            .rev()
            .try_for_each(|prefix| add_prefix(&mut options, prefix))?,
    }
    Ok(options)
}

/// `CLIENT TRACKING`.
pub(super) fn tracking(call: &mut Call<'_>) -> Done {
    let is_on = call.choice(2, ["off", "on"])?;
    if is_on {
        let options = read_options(call)?;
        if options
            .redirect
            .is_some_and(|target| !call.services.tracking.connected.contains(&target))
        {
            return Err(
                CommandError::other("The client ID you want redirect to does not exist").into(),
            );
        }
        // A broadcast reveals the names of keys.
        let user = call.services.acl.users().get(call.session.user());
        if !options
            .prefixes
            .iter()
            .all(|prefix| user.is_some_and(|user| user.allows_prefix(prefix)))
        {
            return Err(CommandError::NoAccess("key").into());
        }
        call.services.tracking.enable(call.session.id, options);
    } else {
        call.services.tracking.disable(call.session.id);
        call.session.has_opted = false;
    }
    call.session.is_tracking = is_on;
    call.reply.ok();
    Ok(())
}

/// `CLIENT CACHING`.
pub(super) fn caching(call: &mut Call<'_>) -> Done {
    let needed = if call.choice(2, ["no", "yes"])? {
        Mode::OptIn
    } else {
        Mode::OptOut
    };
    if call
        .services
        .tracking
        .options(call.session.id)
        .is_none_or(|options| options.mode != needed)
    {
        return Err(CommandError::other(
            "CLIENT CACHING YES needs tracking in OPTIN mode, and NO needs OPTOUT",
        )
        .into());
    }
    call.session.has_opted = true;
    call.reply.ok();
    Ok(())
}

/// `CLIENT GETREDIR`.
pub(super) fn redirect(call: &Call<'_>) -> i64 {
    call.services
        .tracking
        .options(call.session.id)
        .map_or(-1, |options| options.redirect.unwrap_or(0) as i64)
}

/// `CLIENT TRACKINGINFO`.
pub(super) fn info(call: &mut Call<'_>) {
    let (tracking, redirect) = (&call.services.tracking, redirect(call));
    let options = tracking
        .options(call.session.id)
        .cloned()
        .unwrap_or_default();
    let flags = [
        Some(if redirect < 0 { "off" } else { "on" }),
        MODES
            .iter()
            .find(|(mode, _)| *mode == options.mode)
            .map(|(_, word)| *word),
        match options.mode {
            Mode::OptIn if call.session.has_opted => Some("caching-yes"),
            Mode::OptOut if call.session.has_opted => Some("caching-no"),
            _ => None,
        },
        options.no_loop.then_some("noloop"),
        options
            .redirect
            .filter(|target| !tracking.connected.contains(target))
            .map(|_| "broken_redirect"),
    ];
    let reply = &mut call.reply;
    reply.map(3);
    reply.bulk(b"flags");
    reply.set(flags.iter().flatten().count());
    flags.iter().flatten().for_each(|flag| reply.text(flag));
    reply.bulk(b"redirect");
    reply.integer(redirect);
    reply.bulk(b"prefixes");
    reply.array(options.prefixes.len());
    options
        .prefixes
        .iter()
        .for_each(|prefix| reply.bulk(prefix));
}
