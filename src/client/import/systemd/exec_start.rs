//! Converts `ExecStart` of systemd to `exec` or `command`. See "Command lines" in systemd.service(5).

use crate::client::import::carried::Carried;

use super::syntax;

/// The characters before a program that change how it runs.
const PREFIXES: [char; 6] = ['-', '@', ':', '+', '!', '|'];

/// A program with its arguments.
struct Line {
    words: Vec<Word>,
    may_fail: bool,
}

enum Word {
    Plain(String),
    /// A word with `${NAME}`, quoted for a shell.
    Quoted(String),
    /// The name in `$NAME`. Its value is split into words.
    Split(String),
}

impl Carried {
    /// A single program runs without a shell. Several programs, or one with variables, become a shell command. Reads `env` and `user`.
    pub(crate) fn set_commands(&mut self, values: &[String], unit: &str) -> Result<(), String> {
        let mut lines = Vec::new();
        for value in values {
            for words in syntax::words(value)?.split(|(written, _)| *written == ";") {
                let words = words.iter().map(|(written, word)| if *written == r"\;" { ";" } else { word.as_str() });
                lines.extend(self.line(words, unit)?);
            }
        }
        let words = || lines.iter().flat_map(|line| &line.words);
        let plain: Option<Vec<&str>> = words().map(|word| if let Word::Plain(text) = word { Some(text.as_str()) } else { None }).collect();
        match (lines.as_slice(), plain) {
            ([], _) => return Err("it has no `ExecStart`".to_owned()),
            ([Line { may_fail: false, .. }], Some(plain)) => self.set("exec", plain),
            _ => {
                // A shell would also replace `*` in the value of a variable by file names.
                let options = if words().any(|word| matches!(word, Word::Split(_))) { "set -f\n" } else { "" };
                self.set("command", format!("{options}{}", lines.iter().map(Line::for_shell).collect::<Vec<_>>().join(" &&\n")));
            }
        }
        if lines.len() > 1 && self.fields.contains_key("success_exit_codes") {
            self.note("Any exit code other than 0 skips the remaining commands, even if it is in `success_exit_codes`.");
        }
        Ok(())
    }

    fn line<'a>(&mut self, mut rest: impl Iterator<Item = &'a str>, unit: &str) -> Result<Option<Line>, String> {
        let Some(first) = rest.next() else { return Ok(None) };
        let (prefixes, program) = first.split_at(first.len() - first.trim_start_matches(PREFIXES).len());
        if prefixes.contains('|') {
            return Err("the prefix `|` of `ExecStart` is not supported. Write `/bin/sh -c` instead".to_owned());
        }
        if prefixes.contains('@') {
            let name = rest.next().unwrap_or_default();
            self.note(format!("systemd starts {program} under the name `{name}` (`@`). Here it has its own name."));
        }
        if prefixes.contains(['+', '!']) && self.fields.get("user").is_some_and(|user| user != "root") {
            self.note(format!("systemd runs {program} as root (`+` or `!`). Here it runs as `user`."));
        }
        let mut words = vec![Word::Plain(self.resolve(program, unit))];
        for word in rest {
            let word = self.resolve(word, unit);
            words.extend(if prefixes.contains(':') { Some(Word::Plain(word)) } else { self.argument(&word) });
        }
        Ok(Some(Line { words, may_fail: prefixes.contains('-') }))
    }

    /// systemd replaces only `$NAME` as a whole word, `${NAME}` and `$$`. Any other `$` is for the program.
    fn argument(&mut self, word: &str) -> Option<Word> {
        if let Some(name) = word.strip_prefix('$').filter(|name| !name.starts_with(['{', '$'])) {
            let value = self.fields.get("env").and_then(|env| env[name].as_str());
            if value.is_some_and(|value| value.contains(['"', '\'', '\\'])) {
                self.note(format!(
                    "systemd removes the quotes in the value of ${name}, but a shell doesn't. Put the value into the command."
                ));
            }
            return self.is_variable(name, word).then(|| Word::Split(name.to_owned()));
        }
        let (mut shell, mut text, mut rest) = (String::new(), String::new(), word);
        while let Some((before, after)) = rest.split_once('$') {
            text.push_str(before);
            // systemd doesn't know forms such as `${NAME:-default}`, and leaves them to the program.
            let reference = after.strip_prefix('{').and_then(|inside| inside.split_once('}')).filter(|(name, _)| !name.contains(':'));
            let Some((name, behind)) = reference else {
                text.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
                continue;
            };
            if self.is_variable(name, &format!("${{{name}}}")) {
                shell.extend([quoted_part(&std::mem::take(&mut text)).as_str(), "\"${", name, "}\""]);
            }
            rest = behind;
        }
        text.push_str(rest);
        Some(if shell.is_empty() { Word::Plain(text) } else { Word::Quoted(shell + quoted_part(&text).as_str()) })
    }

    /// Whether a name is valid. If not, adds a note.
    fn is_variable(&mut self, name: &str, written: &str) -> bool {
        let is_valid = name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        if !is_valid {
            self.note(format!("`{written}` is removed, because systemd reads it as a variable without a value."));
        }
        is_valid
    }
}

impl Line {
    fn for_shell(&self) -> String {
        let words = self.words.iter().map(|word| match word {
            Word::Plain(text) if text.is_empty() => "''".to_owned(),
            Word::Plain(text) => quoted_part(text),
            Word::Quoted(text) => text.clone(),
            Word::Split(name) => format!("${name}"),
        });
        let line = words.collect::<Vec<_>>().join(" ");
        if self.may_fail { format!("{{ {line} || true; }}") } else { line }
    }
}

/// Quotes a part of a word, so that a shell changes nothing in it.
fn quoted_part(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:=@%+,".contains(c);
    if text.chars().all(is_plain) { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn job(fields: &Value, value: &str) -> Carried {
        let mut job = Carried::new("f", "a");
        job.fields = fields.as_object().cloned().unwrap_or_default();
        job.set_commands(&[value.to_owned()], "a.service").unwrap();
        job
    }

    #[test]
    fn a_program_gets_the_same_arguments_as_from_systemd() {
        for (value, exec) in [
            ("sh -c 'for f in a b; do echo file=$f; done'", json!(["sh", "-c", "for f in a b; do echo file=$f; done"])),
            ("awk '{print $1}' $$5 ${A:-b}", json!(["awk", "{print $1}", "$5", "${A:-b}"])),
            (r#"printf "a\tb\n""#, json!(["printf", "a\tb\n"])),
            (r#"find \; ";" a;"#, json!(["find", ";", ";", "a;"])),
            (":echo $A ${B} $$", json!(["echo", "$A", "${B}", "$$"])),
        ] {
            let job = job(&Value::Null, value);
            assert_eq!((job.fields.get("exec"), job.notes.len()), (Some(&exec), 0), "{value}");
        }
    }

    #[test]
    fn a_shell_replaces_only_what_systemd_replaces() {
        let job = job(&Value::Null, r#"-false ; printf [%%s] $A "it's ${A} $A `x`" '' ; printf end"#);
        let command = job.fields["command"].as_str().unwrap();
        let output = std::process::Command::new("sh").args(["-c", command]).env("A", "1 *").output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), "[1][*][it's 1 * $A `x`][]end", "{command}");
    }

    #[test]
    fn differences_get_a_comment() {
        assert_eq!(job(&Value::Null, "@/bin/echo myname hello").fields["exec"], json!(["/bin/echo", "hello"]));
        let fields = json!({"user": "shop", "env": {"A": "'a b'"}, "success_exit_codes": [0, 3]});
        for (value, note) in [
            ("@/bin/echo myname hello", "`myname`"),
            ("+a", "as root"),
            ("a $A", "the quotes"),
            ("a $1", "`$1` is removed"),
            ("a x${1}", "`${1}` is removed"),
            ("a %h", "`%h`"),
            ("a ; b", "skips the remaining"),
        ] {
            assert!(job(&fields, value).notes.concat().contains(note), "{value}");
        }
    }
}
