//! Splits a script for a shell into pipelines, commands and words. This is good enough for warnings, but not for running it.

use std::mem::take;

/// The words of a simple command, without their quotes. Substitutions stay as they are written.
pub type Command = Vec<String>;
pub type Pipeline = Vec<Command>;

/// The words of the shell that can stand before a program, and the programs that start another one.
const PREFIXES: &str = "if then else elif do while until ! { time exec command env sudo nice ionice timeout nohup chronic";
/// The options of those programs that have a value.
const VALUE_OPTIONS: &[&str] = &["-u", "-g", "-s"];

/// Leaves out comments, here-documents, the patterns of `case`, and the tests in `[[ ]]` and `(( ))`.
pub fn pipelines(script: &str) -> Vec<Pipeline> {
    let mut reader = Reader { rest: script, ..Reader::default() };
    while let Some(c) = reader.next() {
        reader.read(c);
    }
    reader.end_pipeline();
    reader.all
}

/// The name of the program of a command, without its directory, and its arguments.
pub fn program(command: &[String]) -> Option<(&str, &[String])> {
    let is_prefix = |(index, word): (usize, &String)| {
        let is_value = index > 0 && VALUE_OPTIONS.contains(&&*command[index - 1]);
        let is_option = word.starts_with(|c: char| c == '-' || c.is_ascii_digit()) && index > 0;
        is_value || is_option || word.contains(['=', '<', '>']) || PREFIXES.split(' ').any(|prefix| prefix == base_name(word))
    };
    let start = command.iter().enumerate().position(|word| !is_prefix(word))?;
    Some((base_name(&command[start]), &command[start + 1..]))
}

pub fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a str,
    all: Vec<Pipeline>,
    pipeline: Pipeline,
    command: Command,
    word: Option<String>,
    /// The number of open parentheses.
    depth: usize,
    /// The next word is the end of a here-document.
    is_before_end: bool,
    /// The ends of the here-documents that follow this line.
    ends: Vec<String>,
}

impl Reader<'_> {
    fn next(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    fn skips(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    fn skip_past(&mut self, end: &str) {
        self.rest = self.rest.split_once(end).map_or("", |(_, rest)| rest);
    }

    fn push(&mut self, c: char) {
        self.word.get_or_insert_default().push(c);
    }

    fn read(&mut self, c: char) {
        let is_in_redirection = self.word.as_ref().is_some_and(|word| word.ends_with(['>', '<']));
        match c {
            '\\' if self.skips("\n") => {}
            '\\' => self.next().into_iter().for_each(|c| self.push(c)),
            '\'' | '"' => self.read_quoted(c),
            '`' => self.read_substitution(c, '`'),
            '(' if is_in_redirection || self.word.as_ref().is_some_and(|word| word.ends_with('$')) => self.read_substitution(c, ')'),
            '#' if self.word.is_none() => self.rest = &self.rest[self.rest.find('\n').unwrap_or(self.rest.len())..],
            '[' if self.word.is_none() && self.skips("[") => self.skip_past("]]"),
            '(' if self.skips("(") => self.skip_past("))"),
            '<' if self.skips("<<") => self.end_word(),
            '<' if self.skips("<-") || self.skips("<") => {
                self.end_word();
                self.is_before_end = true;
            }
            '|' | '&' if is_in_redirection || c == '&' && self.rest.starts_with('>') => self.push(c),
            '|' if self.skips("|") => self.end_pipeline(),
            '|' => {
                self.skips("&");
                self.end_command();
            }
            ';' | '&' => self.end_pipeline(),
            '\n' => self.end_line(),
            '(' => {
                self.end_pipeline();
                self.depth += usize::from(!self.skips(")"));
            }
            ')' if self.depth > 0 => {
                self.end_pipeline();
                self.depth -= 1;
                self.command.push(c.into());
            }
            // Without an open parenthesis, the words so far were patterns of `case`.
            ')' => (self.pipeline, self.command, self.word) = Default::default(),
            c if c.is_whitespace() => self.end_word(),
            c => self.push(c),
        }
    }

    fn read_quoted(&mut self, quote: char) {
        self.word.get_or_insert_default();
        while let Some(c) = self.next().filter(|c| *c != quote) {
            match c {
                '\\' if quote == '"' => self.next().into_iter().for_each(|c| self.push(c)),
                '(' if quote == '"' && self.word.as_ref().is_some_and(|word| word.ends_with('$')) => self.read_substitution(c, ')'),
                c => self.push(c),
            }
        }
    }

    fn read_substitution(&mut self, opener: char, closer: char) {
        let mut closers = vec![closer];
        self.push(opener);
        while let Some(&closer) = closers.last()
            && let Some(c) = self.next()
        {
            self.push(c);
            match c {
                c if c == closer => drop(closers.pop()),
                _ if closer == '\'' => {}
                '\\' => self.next().into_iter().for_each(|c| self.push(c)),
                '(' if closer != '"' => closers.push(')'),
                '"' | '\'' if closer != '"' => closers.push(c),
                _ => {}
            }
        }
    }

    fn end_word(&mut self) {
        let Some(word) = self.word.take() else { return };
        if take(&mut self.is_before_end) { self.ends.push(word) } else { self.command.push(word) }
    }

    fn end_command(&mut self) {
        self.end_word();
        self.pipeline.extend(Some(take(&mut self.command)).filter(|command| !command.is_empty()));
    }

    fn end_pipeline(&mut self) {
        self.end_command();
        self.all.extend(Some(take(&mut self.pipeline)).filter(|pipeline| !pipeline.is_empty()));
    }

    fn end_line(&mut self) {
        self.end_word();
        // A line that ends with `|` goes on.
        if !self.command.is_empty() {
            self.end_pipeline();
        }
        for end in take(&mut self.ends) {
            while !self.rest.is_empty() {
                let is_end = self.rest.lines().next().is_some_and(|line| line.trim() == end);
                self.skip_past("\n");
                if is_end {
                    break;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn shown(script: &str) -> String {
        let pipeline = |pipeline: &Pipeline| pipeline.iter().map(|command| command.join(",")).collect::<Vec<_>>().join(" | ");
        pipelines(script).iter().map(pipeline).collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn only_a_bar_between_commands_is_a_pipe() {
        for (script, expected) in [
            ("a 'b|c' \"d\\\"|\" 2>&1 |& e || f && g &>h &", "a,b|c,d\"|,2>&1 | e; f; g,&>h"),
            ("a $(b | c ')') `d | e` \"$(f \"|\")\"", "a,$(b | c ')'),`d | e`,$(f \"|\")"),
            ("# it's a | b\na \\\n b |\n c # d | e", "a,b | c"),
            ("psql <<-'E' | tee\n a | b\n\tE\nc <<< d", "psql | tee; c,d"),
            ("case $a in\n b|c) d;;\nesac", "case,$a,in; d; esac"),
            ("[[ a =~ (b|c) ]] && (( 1 | 2 )); f() { g; }; (h; i) | j >| k", "f; {,g; }; h; i; ) | j,>|,k"),
        ] {
            assert_eq!(shown(script), expected, "{script}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(52), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_text_is_read_and_quoted_text_stays_one_word(text in "[a-cä |&;()<>#$`'\"\\\\\n\\[\\]=-]{0,40}") {
            pipelines(&text);
            let quoted = format!("'{}'", text.replace('\'', "'\\''"));
            prop_assert_eq!(pipelines(&quoted), [[[text]]]);
        }
    }
}
