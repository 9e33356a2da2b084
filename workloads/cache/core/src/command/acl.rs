//! Redis's `ACL` command. A change applies to one member, until it restarts or its ACL file changes.

use quorate_resp::Reply;
use quorate_resp::double;

use super::permissions::is_command;
use super::{Call, CommandError, Done, all, find};
use crate::acl::{CATEGORIES, User};
use crate::session::DEFAULT_USER;

fn reply_words<W: AsRef<[u8]>>(reply: &mut Reply<'_>, words: impl IntoIterator<Item = W>) {
    let words: Vec<_> = words.into_iter().collect();
    reply.array(words.len());
    words.iter().for_each(|word| reply.bulk(word.as_ref()));
}

pub(super) fn acl(call: &mut Call<'_>) -> Done {
    let name = &*String::from_utf8_lossy(call.arg(2));
    let (word, users) = (call.arg(1).to_ascii_lowercase(), call.services.acl.users());
    match (&word[..], call.args.len()) {
        (b"whoami", 2) => call.reply.bulk(call.session.user().as_bytes()),
        (b"users", 2) => reply_words(&mut call.reply, users.keys()),
        (b"list", 2) => reply_words(
            &mut call.reply,
            users.iter().map(|(name, user)| file_line(name, user)),
        ),
        (b"getuser", 3) => match users.get(name) {
            Some(user) => describe(user, &mut call.reply),
            None => call.reply.null(),
        },
        (b"setuser", 3..) => set_user(call, name)?,
        (b"deluser", 3..) => delete_users(call)?,
        (b"cat", 2) => reply_words(&mut call.reply, CATEGORIES),
        (b"cat", 3) => {
            let category = CATEGORIES
                .iter()
                .find(|known| known.eq_ignore_ascii_case(name));
            let category = category
                .ok_or_else(|| CommandError::other(format!("Unknown category '{name}'")))?;
            reply_words(
                &mut call.reply,
                all()
                    .iter()
                    .filter(|it| it.is_in(category, b""))
                    .map(|it| it.name),
            );
        }
        (b"dryrun", 4..) if !users.contains_key(name) => {
            return Err(CommandError::other(format!("User '{name}' not found")).into());
        }
        (b"dryrun", 4..) => {
            let args = call.args.from(3);
            let command = find(&args[0]).ok_or_else(|| CommandError::unknown(args))?;
            match command.authorize(args, &call.services.acl, name) {
                Ok(()) => call.reply.ok(),
                Err(denial) => {
                    let verb = if denial.reason == "command" {
                        "run"
                    } else {
                        "access"
                    };
                    call.reply.text(format_args!(
                        "This user has no permissions to {verb} the '{}' {}",
                        denial.object, denial.reason
                    ));
                }
            }
        }
        (b"log", 3) if call.arg_is(2, "reset") => {
            call.services.acl.log.clear();
            call.reply.ok();
        }
        (b"log", 2) => log(call, 10),
        (b"log", 3) => log(call, call.integer(2)?.max(0) as usize),
        (b"load" | b"save", 2) => {
            return Err(CommandError::other(
                "users come from the Secret in spec.acl, which is reloaded when it changes",
            )
            .into());
        }
        (b"help", 2) => call.help(&[
            "CAT [<category>]",
            "DELUSER <user> ...",
            "DRYRUN <user> <command> ...",
            "GETUSER <user>",
            "LIST",
            "LOG [<count> | RESET]",
            "SETUSER <user> <rule> ...",
            "USERS",
            "WHOAMI",
        ])?,
        (b"help", _) => return Err(CommandError::Arity("acl|help").into()),
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(())
}

fn set_user(call: &mut Call<'_>, name: &str) -> Done {
    if name.contains(|letter: char| letter.is_whitespace() || letter == '\0') {
        return Err(
            CommandError::other("Usernames can't contain spaces or null characters").into(),
        );
    }
    let mut user = call
        .services
        .acl
        .users()
        .get(name)
        .cloned()
        .unwrap_or_default();
    for rule in call.args.from(3).iter() {
        let applied = str::from_utf8(rule)
            .map_err(|_| "A rule must be UTF-8")
            .and_then(|rule| user.apply(rule, is_command));
        applied.map_err(|why| {
            CommandError::other(format!(
                "Error in ACL SETUSER modifier '{}': {why}",
                rule.escape_ascii()
            ))
        })?;
    }
    call.services.acl.set(name, user);
    call.services.outbox.has_acl_changed = true;
    call.reply.ok();
    Ok(())
}

fn delete_users(call: &mut Call<'_>) -> Done {
    let names = call.args.from(2);
    if names.iter().any(|name| name == DEFAULT_USER.as_bytes()) {
        return Err(CommandError::other("The 'default' user cannot be removed").into());
    }
    let deleted = names
        .iter()
        .filter(|name| call.services.acl.remove(&String::from_utf8_lossy(name)))
        .count();
    call.services.outbox.has_acl_changed = true;
    call.reply.integer(deleted as i64);
    Ok(())
}

fn file_line(name: &str, user: &User) -> String {
    let [commands, keys, channels] = user.rules();
    let reset = if channels == "&*" {
        ""
    } else {
        "resetchannels"
    };
    let mut words = vec![format!("user {name}"), user.flags().join(" ")];
    words.extend(user.password_hashes.iter().map(|hash| format!("#{hash}")));
    words.extend(
        [keys, reset.into(), channels, commands]
            .into_iter()
            .filter(|rules| !rules.is_empty()),
    );
    words.join(" ")
}

fn describe(user: &User, reply: &mut Reply<'_>) {
    reply.map(6);
    reply.bulk(b"flags");
    reply_words(reply, user.flags());
    reply.bulk(b"passwords");
    reply_words(reply, &user.password_hashes);
    for (field, rules) in ["commands", "keys", "channels"]
        .into_iter()
        .zip(user.rules())
    {
        reply.text(field);
        reply.text(rules);
    }
    reply.bulk(b"selectors");
    reply.array(0);
}

fn log(call: &mut Call<'_>, count: usize) {
    let (entries, reply) = (call.services.acl.log.iter().take(count), &mut call.reply);
    reply.array(entries.len());
    for entry in entries {
        reply.map(7);
        reply.bulk(b"count");
        reply.integer(entry.count);
        for (field, value) in [
            ("reason", entry.denial.reason),
            ("context", entry.context),
            ("object", &entry.denial.object),
            ("username", &entry.denial.user),
            ("client-info", &entry.client),
        ] {
            reply.text(field);
            reply.text(value);
        }
        reply.bulk(b"age-seconds");
        double::reply(
            reply,
            Some(call.keyspace.now.saturating_sub(entry.at) as f64 / 1000.0),
        );
    }
}
