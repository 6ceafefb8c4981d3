//! Parses the line of a job.

use crate::import::shell_words::quoted;

use super::schedule::{self, looks_like_field};

const WORDS: &[&str] = &["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly", REBOOT];
pub const REBOOT: &str = "@reboot";
/// The options of cronie and the BSDs: mail only after a failure, don't log, and never run twice at once.
const OPTIONS: [char; 3] = ['n', 'q', 's'];

pub struct Entry<'a> {
    pub schedule: String,
    pub user: Option<&'a str>,
    /// The letters of its options.
    pub options: String,
    pub command: String,
    pub stdin: Option<String>,
}

/// The first word, and the text after it.
pub fn word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_at(text.find([' ', '\t']).unwrap_or(text.len()));
    (word, rest.trim_start_matches([' ', '\t']))
}

/// Whether a text begins with something like a schedule, valid or not, and has more after it.
pub fn looks_like_entry(text: &str) -> bool {
    let words: Vec<&str> = text.split_ascii_whitespace().take(6).collect();
    match words[..] {
        [first, _, ..] if WORDS.contains(&first) => true,
        [minute, hour, day, _, weekday, _] => [minute, hour, day, weekday].into_iter().all(looks_like_field),
        _ => false,
    }
}

/// Whether the writer of a line wanted to continue it.
pub fn is_continued(line: &str) -> bool {
    line.trim_end().bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

pub fn parse(line: &str, has_users: bool) -> Result<Entry<'_>, String> {
    if is_continued(line) {
        return Err("the line ends in a backslash, but cron doesn't continue lines. Write the whole command on one line".to_owned());
    }
    // In cronie, a dash before the schedule is like `-q`.
    let (mut options, line) = line.strip_prefix('-').map_or((String::new(), line), |line| ("q".to_owned(), line));
    let (schedule, mut rest) = schedule(line, has_users)?;
    let mut user = None;
    if has_users {
        let (name, behind) = word(rest);
        if !behind.is_empty() && (name.starts_with('-') || !name.chars().all(|c| c.is_alphanumeric() || "_-.@$\\".contains(c))) {
            return Err(format!("`{name}` is not the name of a user. If the file has no column for the user, add `--system=false`"));
        }
        (user, rest) = (Some(name), behind);
    }
    while let (Some(letters), behind) = (word(rest).0.strip_prefix('-'), word(rest).1) {
        if letters.is_empty() || !letters.trim_matches(OPTIONS).is_empty() {
            return Err(format!("`-{letters}` before the command is not a known option of cron. The options are `-n`, `-q` and `-s`"));
        }
        options.push_str(letters);
        rest = behind;
    }
    let (command, stdin) = split(rest);
    if command.trim().is_empty() || command.starts_with('#') {
        return Err(format!("there is no command{}", user.map(|user| format!(" after the user `{user}`")).unwrap_or_default()));
    }
    Ok(Entry { schedule, user, options, command, stdin })
}

/// The schedule in our syntax, and the text after it.
fn schedule(line: &str, has_users: bool) -> Result<(String, &str), String> {
    let (first, mut rest) = word(line);
    if first.starts_with('@') {
        return match word(rest).0 {
            _ if !WORDS.contains(&first) => Err(format!("`{first}` is not valid in cron, which allows {}", WORDS.join(", "))),
            next if looks_like_field(next) && !next.starts_with(char::is_alphabetic) => {
                Err(format!("`{next}` after `{first}` is not a command. If it is a delay of anacron, remove it and the name after it"))
            }
            _ => Ok((first.to_owned(), rest)),
        };
    }
    rest = line;
    let fields: [&str; 5] = std::array::from_fn(|_| {
        let (field, behind) = word(rest);
        rest = behind;
        field
    });
    if fields.contains(&"") {
        return Err(format!("`{first}` begins neither a job with five fields and a command, nor a variable such as NAME=value"));
    }
    let (sixth, behind) = word(rest);
    // A user or a program can have the name of a weekday.
    let is_name = sixth.bytes().all(|byte| byte.is_ascii_lowercase()) && (has_users || behind.is_empty());
    if sixth.starts_with(['*', '?']) || looks_like_field(sixth) && !is_name {
        let six = quoted(&format!("{} {sixth}", fields.join(" ")));
        return Err(format!(
            "`{sixth}` looks like a sixth field, but cron has only five. Remove the field for the second or the year. To keep the seconds, \
             check the schedule with `chrono-flow schedule next {six}`, and create the job by hand"
        ));
    }
    Ok((schedule::convert(fields)?, rest))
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
