//! Quotes names in the commands that messages suggest, so that users can paste them into a shell.

use super::is_deceptive;

/// Whether a character has no special meaning for a shell.
pub fn is_plain(c: char) -> bool {
    c.is_alphanumeric() || "_-./:@%+,=".contains(c)
}

/// A text as one word of a shell.
pub fn quoted(word: &str) -> String {
    // Zsh expands a word that begins with `=`.
    if !word.is_empty() && !word.starts_with('=') && word.chars().all(is_plain) {
        return word.to_owned();
    }
    // A terminal or a page would not show these as they are, and backticks mark code in messages.
    let is_unprintable = |c: char| is_deceptive(c) || c == '\t' || c == '`';
    if !word.contains(is_unprintable) {
        return format!("'{}'", word.replace('\'', "'\\''"));
    }
    let escaped = |c: char| match is_unprintable(c) || c == '\'' || c == '\\' {
        true => c.to_string().bytes().map(|byte| format!("\\{byte:03o}")).collect(),
        false => c.to_string(),
    };
    format!("$'{}'", word.chars().map(escaped).collect::<String>())
}

/// A name as the last argument of a command, where it must not look like a flag.
pub fn operand(name: &str) -> String {
    format!("{}{}", if name.starts_with('-') { "-- " } else { "" }, quoted(name))
}

/// A flag with its value, which must not look like another flag.
pub fn flag(name: &str, value: &str) -> String {
    format!("{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, quoted(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_that_need_quotes_get_them() {
        for (word, expected) in [
            ("zone=eu-1,b/ü", "zone=eu-1,b/ü"),
            ("", "''"),
            ("a=$(x);b", "'a=$(x);b'"),
            ("it's *", "'it'\\''s *'"),
            ("a\u{202e}'`1", "$'a\\342\\200\\256\\047\\1401'"),
        ] {
            assert_eq!(quoted(word), expected);
        }
        assert_eq!([operand("a-b"), operand("-a b")], ["a-b", "-- '-a b'"]);
        assert_eq!([flag("--x", "a b"), flag("--x", "-a")], ["--x 'a b'", "--x=-a"]);
    }
}
