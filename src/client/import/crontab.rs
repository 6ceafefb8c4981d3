//! Parses crontab(5) like Debian's cron. Refuses the same lines as cron, because cron never ran them.

use std::path::Path;

use serde_json::{Map, Value};

use super::carried::{Carried, Import, Source};
use super::names;
use crate::model::limits;

/// Crontabs with a column for the user.
const SYSTEM_FILE: &str = "/etc/crontab";
const SYSTEM_FOLDER: &str = "cron.d";
/// The folder with the crontabs of all users, by name.
const SPOOL: &str = "crontabs";
/// Users that are common in system crontabs. A command that begins with one shows that the file has a column for the user.
const SYSTEM_USERS: &[&str] = &["root", "www-data", "nobody"];
/// Variables for cron itself.
const FOR_CRON: &[&str] = &["MAILFROM", "CONTENT_TYPE", "CONTENT_TRANSFER_ENCODING", "LOGNAME"];
const WORDS: &[&str] = &["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"];

struct Field {
    name: &'static str,
    first: u32,
    last: u32,
    /// The number of values. A longer step means once.
    count: u32,
    names: &'static [&'static str],
}

const MONTHS: &[&str] = &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: &[&str] = &["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
const FIELDS: [Field; 5] = [
    Field { name: "minute", first: 0, last: 59, count: 60, names: &[] },
    Field { name: "hour", first: 0, last: 23, count: 24, names: &[] },
    Field { name: "day of the month", first: 1, last: 31, count: 31, names: &[] },
    Field { name: "month", first: 1, last: 12, count: 12, names: MONTHS },
    Field { name: "day of the week", first: 0, last: 7, count: 7, names: WEEKDAYS },
];

/// Whether cron reads a file with this name in /etc/cron.d.
pub fn is_read(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-')
}

/// Parses a crontab. `has_users` tells whether it has a column for the user. By default, the path decides.
pub fn read(source: &Source, has_users: Option<bool>, zone: &str, import: &mut Import) {
    let Source { path, full_path, text } = source;
    let is_in = |folder: &str| full_path.parent().is_some_and(|parent| parent.ends_with(folder));
    let is_system = full_path == Path::new(SYSTEM_FILE) || is_in(SYSTEM_FOLDER);
    let is_guess = has_users.is_none() && !is_system;
    let has_users = has_users.unwrap_or(is_system);
    let file = path.rsplit('/').next().unwrap_or_default();
    let owner = is_in(SPOOL).then_some(file);
    let folder = owner.or((has_users && is_in(SYSTEM_FOLDER)).then_some(file));
    let mut variables = Map::new();
    for (index, line) in text.lines().enumerate() {
        let (place, line) = (format!("{path}:{}", index + 1), line.trim_start_matches([' ', '\t']));
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some((name, value)) = variable(line) {
            if name == "MAILTO" && !value.is_empty() {
                import.lose(&place, format!("MAILTO={value}: Chrono-Flow doesn't mail the output. It is in the history of each run"));
            }
            variables.insert(name, value.into());
            continue;
        }
        // Only a warning, because the line is valid and can never be a job.
        if word(line).0 == "@reboot" {
            import.lose(&place, "@reboot: a cluster doesn't boot. Use a systemd service on the machine instead");
            continue;
        }
        match entry(line, has_users) {
            Ok(entry) => {
                let user = SYSTEM_USERS.iter().find(|user| is_guess && word(&entry.command).0 == **user);
                let mut job = entry.job(&place, &variables, zone, owner);
                if let Some(user) = user {
                    let advice = "If the file has a column for the user, import it with `--system`";
                    job.note(format!("The command begins with `{user}`. {advice}."));
                    import.lose(&place, format!("the command begins with `{user}`. {advice}"));
                }
                job.name = match folder {
                    Some(folder) if folder != job.name => format!("{folder}/{}", job.name),
                    _ => job.name,
                };
                import.jobs.push(job);
            }
            Err(why) => import.fail(&place, why),
        }
    }
}

/// Parses `NAME=value`. Both can be in quotes, and there can be blanks around the `=`.
fn variable(line: &str) -> Option<(String, String)> {
    let (name, rest) = match line.chars().next()? {
        quote @ ('"' | '\'') => line[1..].split_once(quote).filter(|(name, _)| !name.contains('='))?,
        _ => line.split_at(line.find(|c: char| c == '=' || c.is_whitespace())?),
    };
    let value = rest.trim_start().strip_prefix('=')?.trim_start();
    let value = match value.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            let (value, rest) = value[1..].split_once(quote)?;
            rest.trim().is_empty().then_some(value)?
        }
        _ => value.trim_end(),
    };
    Some((name.to_owned(), value.to_owned()))
}

struct Entry {
    schedule: String,
    user: Option<String>,
    command: String,
    stdin: Option<String>,
}

fn word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_at(text.find([' ', '\t']).unwrap_or(text.len()));
    (word, rest.trim_start_matches([' ', '\t']))
}

fn entry(line: &str, has_users: bool) -> Result<Entry, String> {
    let (first, mut rest) = word(line);
    let schedule = if first.starts_with('@') {
        WORDS.contains(&first).then(|| first.to_owned()).ok_or_else(|| format!("`{first}` is not valid in cron"))?
    } else {
        rest = line;
        let mut fields = Vec::new();
        for field in &FIELDS {
            let (text, behind) = word(rest);
            fields.push(field.read(text)?);
            rest = behind;
        }
        fields.join(" ")
    };
    let user = has_users.then(|| {
        let (user, behind) = word(rest);
        rest = behind;
        user.to_owned()
    });
    let (command, stdin) = split(rest.trim_end_matches('\r'));
    if command.trim().is_empty() {
        return Err("there is no command".to_owned());
    }
    Ok(Entry { schedule, user, command, stdin })
}

impl Field {
    fn number(&self, text: &str) -> Result<u32, String> {
        let named = self.names.iter().position(|name| name.eq_ignore_ascii_case(text)).map(|index| index as u32 + self.first);
        let number = named.or_else(|| text.parse().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_digit())));
        let number = number.filter(|number| (self.first..=self.last).contains(number));
        number.ok_or_else(|| format!("`{text}` is not a valid {} in cron", self.name))
    }

    /// Converts a field to our syntax.
    fn read(&self, text: &str) -> Result<String, String> {
        if text.is_empty() {
            return Err("this line is not valid; an entry of a crontab has five fields and a command".to_owned());
        }
        text.split(',').map(|item| self.item(item)).collect::<Result<Vec<_>, _>>().map(|items| items.join(","))
    }

    fn item(&self, item: &str) -> Result<String, String> {
        // In other versions of cron, this is a random time that changes at each start.
        if let Some((from, to)) = item.split_once('~') {
            let from = if from.is_empty() { self.first } else { self.number(from)? };
            let to = if to.is_empty() { self.first + self.count - 1 } else { self.number(to)? };
            return Ok(format!("H({from}-{to})"));
        }
        let (range, step) = item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
        let is_range = match range.split_once('-') {
            _ if range == "*" => true,
            None => self.number(range).map(|_| false)?,
            Some((from, to)) if self.number(from)? > self.number(to)? => {
                return Err(format!("`{range}` is a backward range, so cron never runs this entry. Split it into two ranges"));
            }
            Some(_) => true,
        };
        let Some(step) = step else { return Ok(item.to_owned()) };
        match step.parse::<u32>() {
            _ if !is_range => Err(format!("`{item}` is not a valid {} in cron: a step needs a range", self.name)),
            // A longer step matches only the first value.
            Ok(step @ 1..) => Ok(format!("{range}/{}", step.min(self.count))),
            _ => Err(format!("`{item}` is not a valid {} in cron", self.name)),
        }
    }
}

/// Splits a line at the first `%`. The text after it is the standard input, where each further `%` ends a line.
fn split(text: &str) -> (String, Option<String>) {
    let (mut command, mut chars) = (String::new(), text.chars());
    while let Some(c) = chars.next() {
        match (c, chars.as_str().chars().next()) {
            ('%', _) => return (command, Some(input(chars.as_str())).filter(|input| !input.is_empty())),
            ('\\', Some(next @ ('%' | '\\'))) => {
                command.push(next);
                chars.next();
            }
            _ => command.push(c),
        }
    }
    (command, None)
}

fn input(text: &str) -> String {
    let mut input = text.replace("\\%", "\0").replace('%', "\n").replace('\0', "%");
    if !input.is_empty() && !input.ends_with('\n') {
        input.push('\n');
    }
    input
}

impl Entry {
    fn job(self, place: &str, variables: &Map<String, Value>, zone: &str, owner: Option<&str>) -> Carried {
        let mut job = Carried::new(place, names::of_command(&self.command));
        job.set("schedule", self.schedule.as_str());
        job.set("time_zone", zone);
        job.set("catch_up", "none");
        if self.schedule.contains("H(") {
            job.note("`~` is now `H`. Cron chooses a new random time at each start, but `H` always has the same one.");
        }
        if let Some(user) = self.user.as_deref().or(owner) {
            job.set("user", user);
        }
        job.set_command(&self.command);
        if let Some(stdin) = self.stdin {
            job.set("stdin", stdin);
            job.note("In cron, `%` ends the command, so the rest of the line is now `stdin`. If you meant a percent sign, move it back.");
        }
        job.set_variables(variables);
        job
    }
}

impl Carried {
    fn set_command(&mut self, command: &str) {
        let in_front = command.trim_end().strip_suffix('&').filter(|rest| !rest.ends_with(['&', '\\']));
        if in_front.is_some() {
            self.note("The `&` at the end is removed, because background processes are stopped soon after the command ends.");
        }
        let command = in_front.unwrap_or(command).trim_end();
        self.set("command", command);
        if ["test ", "[ "].iter().any(|test| command.starts_with(test)) && command.contains("&&") && !command.contains("||") {
            self.note("If the test before the command fails, the run counts as failed. In cron, nobody notices.");
        }
        if command.contains("flock -n") {
            self.note("`overlap: skip` replaces `flock -n`. It works across all machines.");
        }
    }

    fn set_variables(&mut self, variables: &Map<String, Value>) {
        let mut env = Map::new();
        for (name, value) in variables {
            let text = value.as_str().unwrap_or_default();
            match name.as_str() {
                "SHELL" if text == "/bin/sh" => {}
                "SHELL" => self.set("shell", text),
                "MAILTO" => {}
                name if FOR_CRON.contains(&name) => {}
                "CRON_TZ" => {
                    self.set("time_zone", text);
                    self.note("CRON_TZ is now the time zone of the job. Debian's cron ignores it, so check the time.");
                }
                "RANDOM_DELAY" => match text.parse::<u64>() {
                    Ok(minutes) => self.set_at_most("jitter_s", minutes.saturating_mul(60), limits::JITTER_S_MAX),
                    Err(_) => self.note(format!("RANDOM_DELAY={text} is ignored, because it is not a valid number of minutes.")),
                },
                name => {
                    if name == "HOME" {
                        self.set("working_dir", text);
                    }
                    env.insert(name.to_owned(), text.into());
                }
            }
        }
        if !env.is_empty() {
            self.set("env", env);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn import_as(path: &str, text: &str, has_users: Option<bool>) -> Import {
        let mut import = Import::default();
        read(&Source { path: path.into(), full_path: path.into(), text: text.into() }, has_users, "Europe/Berlin", &mut import);
        import
    }

    fn import(path: &str, text: &str) -> Import {
        import_as(path, text, None)
    }

    /// The fields of the only job.
    fn job(path: &str, text: &str) -> Value {
        let import = import(path, text);
        assert_eq!((import.jobs.len(), import.lost.len()), (1, 0), "{:?}", import.lost);
        Value::Object(import.jobs[0].fields.clone())
    }

    #[test]
    fn unescaped_percent_signs_start_lines_of_input() {
        let of = |command: &str| {
            let job = job("f", &format!("* * * * * {command}\n"));
            (job["command"].as_str().unwrap().to_owned(), job["stdin"].as_str().map(str::to_owned))
        };
        assert_eq!(of("date +\\%F"), ("date +%F".into(), None));
        assert_eq!(of("mail -s hi a%Hello,%%bye 5\\% \\x"), ("mail -s hi a".into(), Some("Hello,\n\nbye 5% \\x\n".into())));
        assert_eq!(of("cat%a%"), ("cat".into(), Some("a\n".into())));
        assert_eq!(of("cat%"), ("cat".into(), None));
        assert_eq!(of(r"sed 's/\\./x/; s/\d//'"), (r"sed 's/\./x/; s/\d//'".into(), None), "cron takes one of two backslashes");
    }

    #[test]
    fn variables_apply_to_the_lines_below_them() {
        let text = "0 1 * * * first\nPATH = \"/opt/bin:/bin\"\nSHELL=/bin/bash\nHOME=/srv\n'A B' = ' x '\nEMPTY=\"\"\n0 2 * * * second\nA=1 \n0 3 * * * X=1 third\n";
        let import = import("f", text);
        let fields = |index: usize| Value::Object(import.jobs[index].fields.clone());
        let common = json!({"catch_up": "none", "time_zone": "Europe/Berlin"});
        let with = |more: Value| {
            let mut all = common.clone();
            all.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            all
        };
        assert_eq!(fields(0), with(json!({"schedule": "0 1 * * *", "command": "first"})));
        let env = json!({"PATH": "/opt/bin:/bin", "HOME": "/srv", "A B": " x ", "EMPTY": ""});
        let second = json!({"schedule": "0 2 * * *", "command": "second", "shell": "/bin/bash", "working_dir": "/srv", "env": env});
        assert_eq!(fields(1), with(second));
        assert_eq!((&fields(2)["command"], &fields(2)["env"]["A"]), (&json!("X=1 third"), &json!("1")));
    }

    #[test]
    fn mail_and_reboots_are_reported() {
        let import = import("f", "MAILTO=root\n@reboot start\n@daily run\nMAILTO=\"\"\n");
        let lost: Vec<String> = import.lost.iter().map(|(place, what)| format!("{place}: {what}")).collect();
        assert_eq!((lost.len(), import.jobs.len()), (2, 1));
        assert!(
            lost[0].starts_with("f:1: MAILTO=root: Chrono-Flow doesn't mail the output") && lost[1].starts_with("f:2: @reboot: "),
            "{lost:?}"
        );
        assert_eq!(import.jobs[0].fields.get("env"), None);
    }

    #[test]
    fn system_files_have_a_column_with_the_user() {
        let entry = job("/etc/cron.d/php", "09,39 *     * * *     root   [ -x /usr/lib/php/sessionclean ] && /usr/lib/php/sessionclean\n");
        assert_eq!((&entry["user"], &entry["schedule"]), (&json!("root"), &json!("09,39 * * * *")));
        assert_eq!(entry["command"], "[ -x /usr/lib/php/sessionclean ] && /usr/lib/php/sessionclean");
        assert_eq!(job("/var/spool/cron/crontabs/www-data", "@daily x")["user"], "www-data");
        assert_eq!(import_as("copy", "@daily root x", Some(true)).jobs[0].fields["user"], "root");
        assert!(is_read("e2scrub_all") && !is_read("php.dpkg-old") && !is_read(".placeholder") && !is_read("x~"));
    }

    #[test]
    fn fields_keep_their_cron_meaning() {
        let schedule = |fields: &str| {
            let import = import("f", &format!("{fields} x\n"));
            import.jobs.first().map(|job| job.fields["schedule"].as_str().unwrap().to_owned()).ok_or_else(|| import.failed[0].1.clone())
        };
        for (fields, here) in [
            ("0 0 13 * fri", "0 0 13 * fri"),
            ("0 0 */2 * 7", "0 0 */2 * 7"),
            ("*/90 5-8/40 * jan-mar *", "*/60 5-8/24 * jan-mar *"),
            ("0~30 ~ * * *", "H(0-30) H(0-23) * * *"),
        ] {
            assert_eq!(schedule(fields).as_deref(), Ok(here));
        }
        for refused in [
            "5/20 * * * *",
            "60 * * * *",
            "* * 0 * *",
            "* * * 13 *",
            "* * * * 8",
            "0 22-2 * * *",
            "0 0 * * fri-mon",
            "*/0 * * * *",
            "0 0 * * monday",
            "? * * * *",
            "0 0 L * *",
            "0 0 * *",
        ] {
            assert!(schedule(refused).is_err(), "{refused}");
        }
    }

    #[test]
    fn a_background_command_is_imported_as_a_normal_one() {
        let entry = job("f", "0 0 * * * [ -d /run/systemd/system ] || /usr/share/atop/atop.daily&\n");
        assert_eq!(entry["command"], "[ -d /run/systemd/system ] || /usr/share/atop/atop.daily");
    }

    #[test]
    fn a_command_that_begins_with_a_user_suggests_the_flag() {
        let guessed = import("mine", "@daily root x");
        assert_eq!(guessed.jobs[0].fields["command"], "root x");
        assert!(guessed.lost[0].1.contains("`--system`") && guessed.jobs[0].notes[0].contains("`--system`"));
        assert!(import_as("mine", "@daily root x", Some(false)).lost.is_empty());
    }

    #[test]
    fn an_unescaped_percent_sign_gets_a_comment() {
        assert!(import("f", "@daily date +%F").jobs[0].notes[0].contains("`%` ends the command"));
        assert!(import("f", r"@daily date +\%F").jobs[0].notes.is_empty());
    }
}
