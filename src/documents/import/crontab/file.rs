//! Makes the jobs of a crontab, with what cron does without being told.

use std::path::Path;

use crate::import::carried::{Carried, Import, Source};
use crate::import::{names, shell_words};
use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::limits::DESCRIPTION_BYTES_MAX;

use super::comments::Comments;
use super::entry::{self, Entry, REBOOT, is_continued, looks_like_entry, word};
use super::variables::{self, Variables};

/// Crontabs with a column for the user.
const SYSTEM_FILE: &str = "/etc/crontab";
const SYSTEM_FOLDER: &str = "cron.d";
/// The folders with the crontabs of all users, by name.
const SPOOLS: &[&str] = &["crontabs", "spool/cron", "cron/tabs"];
/// Users that are common in system crontabs. A command that begins with one shows that the file has a column for the user.
const SYSTEM_USERS: &[&str] = &["root", "www-data", "nobody"];
/// How the options of Dillon's cron begin. Other crons take them for variables of the command.
const DCRON_OPTIONS: &[&str] = &["ID=", "FREQ=", "AFTER="];
/// The beginnings of commands that choose their folder themselves.
const OWN_FOLDER: &[&str] = &["cd /", "cd \"/", "cd '/", "cd ~", "cd $HOME", "cd \"$HOME", "cd ${HOME}", "cd;", "cd &&"];

/// Whether cron reads a file with this name in /etc/cron.d.
pub fn is_read(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-')
}

/// What the place of a crontab says about its jobs.
struct Crontab<'a> {
    has_users: bool,
    /// Whether neither the path nor a flag has decided `has_users`.
    is_guess: bool,
    owner: Option<&'a str>,
    /// The folder for its jobs.
    folder: Option<&'a str>,
    zone: &'a str,
}

/// Parses a crontab. `has_users` tells whether it has a column for the user. By default, the path decides.
pub fn read(source: &Source, has_users: Option<bool>, zone: &str, import: &mut Import) {
    let Source { path, full_path, text } = source;
    let crontab = Crontab::at(full_path, has_users, zone);
    let (mut variables, mut comments, mut copied_bytes) = (Variables::default(), Comments::default(), 0);
    let mut lines = text.lines().map(|line| line.trim_start_matches([' ', '\t'])).zip(1..).peekable();
    while let Some((line, number)) = lines.next() {
        if let Some(comment) = line.strip_prefix('#') {
            comments.add(comment);
            continue;
        }
        let description = comments.take();
        if line.trim().is_empty() {
            continue;
        }
        let (place, is_guessed) = (format!("{path}:{number}"), text.is_guessed(number));
        if let Some((name, value)) = variables::parse(line) {
            match variables::hidden_job(line, name, value) {
                Some(why) => import.fail(place, why),
                None => match variables.set(name, value, number, is_guessed) {
                    Ok(warning) => warning.into_iter().for_each(|what| import.lose(&place, what)),
                    Err(why) => return import.fail(place, format!("{why}. The rest of the file is not converted")),
                },
            }
            continue;
        }
        // Each job has a copy of the variables, so a small file can need much memory.
        copied_bytes += variables.memory_bytes();
        let bytes_max = import.bytes_max();
        if copied_bytes > bytes_max {
            let why = format!("with their copies of the variables, the jobs up to this line need more than {bytes_max} bytes");
            return import.fail(place, format!("{why}. The rest of the file is not converted. Split it, or remove variables"));
        }
        let added = entry::parse(line, crontab.has_users).and_then(|entry| match entry {
            // Only a warning, because the line is valid and can never be a job.
            _ if entry.schedule == REBOOT => {
                import.lose(&place, "@reboot: a cluster doesn't boot. Use a systemd service on the machine instead");
                Ok(())
            }
            _ if is_guessed && !entry.is_ascii() => Err(Text::GUESSED.to_owned()),
            _ => crontab.add(&entry, &place, &description, &variables, import),
        });
        if let Err(why) = added {
            import.fail(place, why);
        }
        // The rest of a continued command is part of the same mistake, and must not become a variable.
        let mut last = line;
        while let Some((next, _)) = lines.next_if(|(next, _)| is_continued(last) && !looks_like_entry(next)) {
            last = next;
        }
    }
    if (crontab.owner.is_some() || is_system(full_path)) && !text.ends_with('\n') {
        import.lose(path, "the last line has no line end, so Debian's cron ignores the file. Check that its jobs should run");
    }
}

fn is_in(path: &Path, folder: &str) -> bool {
    path.parent().is_some_and(|parent| parent.ends_with(folder))
}

fn is_system(path: &Path) -> bool {
    path == Path::new(SYSTEM_FILE) || is_in(path, SYSTEM_FOLDER)
}

impl<'a> Crontab<'a> {
    fn at(path: &'a Path, has_users: Option<bool>, zone: &'a str) -> Crontab<'a> {
        let is_guess = has_users.is_none() && !is_system(path);
        let has_users = has_users.unwrap_or(is_system(path));
        let file = path.file_name().and_then(|name| name.to_str());
        let owner = file.filter(|_| SPOOLS.iter().any(|spool| is_in(path, spool)));
        Crontab { has_users, is_guess, owner, folder: owner.or(file.filter(|_| has_users && is_in(path, SYSTEM_FOLDER))), zone }
    }

    fn add(&self, entry: &Entry<'_>, place: &str, description: &str, variables: &Variables<'_>, import: &mut Import) -> Result<(), String> {
        let name = names::of_command(&entry.command);
        let mut job =
            Carried::new(place, self.folder.filter(|folder| *folder != name).map_or(name.clone(), |folder| format!("{folder}/{name}")));
        job.set("schedule", entry.schedule.as_str());
        job.set("time_zone", self.zone);
        job.set("catch_up", "none");
        if entry.schedule.contains("H(") {
            job.note("`~` is now `H`. Cron chooses a new random time at each start, but `H` always has the same one.");
        }
        if let Some(user) = entry.user.or(self.owner) {
            job.set("user", user);
        }
        if let Some(stdin) = &entry.stdin {
            job.set("stdin", stdin.as_str());
            job.note("In cron, `%` ends the command, so the rest of the line is now `stdin`. If you meant a percent sign, move it back.");
        }
        let description = if description.is_empty() { shell_words::comment(&entry.command).1 } else { description };
        if !description.is_empty() {
            job.set("description", &description[..description.floor_char_boundary(DESCRIPTION_BYTES_MAX)]);
        }
        if description.len() > DESCRIPTION_BYTES_MAX {
            job.note(format!("The description has only the first {DESCRIPTION_BYTES_MAX} bytes of the comments."));
        }
        set_options(&mut job, &entry.options);
        set_command(&mut job, &entry.command, variables);
        variables.apply(&mut job)?;
        if let Some(doubt) = self.doubt(word(&entry.command).0) {
            job.note(format!("The {doubt}."));
            import.lose(place, format!("the {doubt}"));
        }
        import.add(job);
        Ok(())
    }

    /// Why the first word of a command may not be a part of it.
    fn doubt(&self, first: &str) -> Option<String> {
        let advice = if self.is_guess && SYSTEM_USERS.contains(&first) {
            "If the file has a column for the user, import it as a system crontab (`--system`)"
        } else if DCRON_OPTIONS.iter().any(|option| first.starts_with(option)) {
            "Here it sets a variable. If it is an option of dcron, remove it and check the schedule"
        } else {
            return None;
        };
        Some(format!("command begins with `{first}`. {advice}"))
    }
}

impl Entry<'_> {
    /// Whether everything but a comment of the shell is ASCII.
    fn is_ascii(&self) -> bool {
        let parts = [self.user, Some(shell_words::comment(&self.command).0), self.stdin.as_deref()];
        parts.into_iter().flatten().all(str::is_ascii)
    }
}

fn set_options(job: &mut Carried, options: &str) {
    if options.contains('n') {
        job.note("`-n` is removed. With it, cron mails the output only after a failure. Use `notify` for that.");
    }
    if options.contains('q') {
        job.note("Cron doesn't log this job. Here all runs are in the history.");
    }
    if options.contains('s') {
        job.set("overlap", "skip");
    }
}

fn set_command(job: &mut Carried, command: &str, variables: &Variables<'_>) {
    let code = shell_words::comment(command).0.trim_end();
    let in_front = code.strip_suffix('&').filter(|rest| !rest.ends_with(['&', '\\']));
    if in_front.is_some() {
        job.note("The `&` at the end is removed, because background processes are stopped soon after the command ends.");
    }
    let command = in_front.unwrap_or(command).trim_end();
    if ["test ", "[ "].iter().any(|test| command.starts_with(test)) && command.contains("&&") && !command.contains("||") {
        job.note("If the test before the command fails, the run counts as failed. In cron, nobody notices.");
    }
    if command.contains("flock -n") {
        job.note("`overlap: skip` can replace `flock -n`. It works across all machines.");
    }
    // `working_dir` can't say "the home folder", and only the worker knows where that is.
    if variables.get("HOME").is_some() || OWN_FOLDER.iter().any(|start| command.starts_with(start)) {
        job.set("command", command);
    } else if variables.get("SHELL").is_none_or(|shell| word(shell).0.ends_with("sh")) {
        job.set("command", format!("cd; {command}"));
        job.note("`cd` starts the command in the home folder of its user, as cron does.");
    } else {
        job.set("command", command);
        job.note("Cron starts the command in the home folder of its user. If it needs that, set `working_dir`.");
    }
}
