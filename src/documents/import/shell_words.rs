//! Splits command lines into words, and quotes words.

/// The words of a command without a shell. None if a quote is missing.
pub fn words(text: &str) -> Option<Vec<String>> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (c, quote) {
            (c, Some(open)) if c == open => quote = None,
            ('\\', None | Some('"')) => word.get_or_insert_default().push(chars.next()?),
            ('"' | '\'', None) => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (c, None) if c.is_whitespace() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

/// Quotes a word for the command of a job. Unlike `model::text::shell`, it keeps control characters, because `sh` has no escapes for them.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:=@%+,".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// Splits a line for a shell into its code and the text of its comment.
pub fn comment(line: &str) -> (&str, &str) {
    let found = unquoted(line).find(|(at, c)| *c == '#' && line[..*at].ends_with([' ', '\t']) && !line[..at - 1].ends_with('\\'));
    found.map_or((line, ""), |(at, _)| (&line[..at], line[at..].trim_start_matches('#').trim()))
}

/// The words of each simple command in a line for a shell, without redirections. This is good enough for a name, but not for running them.
pub fn commands(line: &str) -> impl Iterator<Item = Vec<String>> {
    let (line, mut from) = (comment(line).0, 0);
    let ends = unquoted(line).filter(move |(at, c)| ";|&()\n".contains(*c) && !line[..*at].ends_with(['>', '<'])).map(|(at, _)| at);
    ends.chain([line.len()]).map(move |end| {
        let text = &line[std::mem::replace(&mut from, end + 1)..end];
        let words = words(text).unwrap_or_else(|| text.split_whitespace().map(str::to_owned).collect());
        words.into_iter().take_while(|word| !word.trim_start_matches(['1', '2']).starts_with(['>', '<'])).collect()
    })
}

/// The characters outside of quotes, escapes and `$(…)`, with their positions.
fn unquoted(line: &str) -> impl Iterator<Item = (usize, char)> {
    let (mut closers, mut is_escaped) = (Vec::new(), false);
    line.char_indices().filter(move |&(at, c)| {
        match (c, closers.last().copied()) {
            _ if std::mem::take(&mut is_escaped) => {}
            (c, Some(closer)) if c == closer => drop(closers.pop()),
            (_, Some('\'')) => {}
            ('\\', _) => is_escaped = true,
            ('(', closer) if closer == Some(')') || line[..at].ends_with('$') => closers.push(')'),
            ('"' | '`', _) | ('\'', None | Some(')' | '`')) => closers.push(c),
            (_, closer) => return closer.is_none(),
        }
        false
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_split_without_a_shell() {
        assert_eq!(words(r#"a "b c" d\ e '' f"g"'h'"#).unwrap(), ["a", "b c", "d e", "", "fgh"]);
        assert_eq!(words("a 'b"), None);
    }

    #[test]
    fn only_an_unquoted_hash_after_a_blank_begins_a_comment() {
        assert_eq!(comment("a ' # b' ## c "), ("a ' # b' ", "c"));
        for line in ["a#b", r#"a "it's # b""#, r"a \# b", r"a\ # b", "a $(b # c)"] {
            assert_eq!(comment(line), (line, ""));
        }
    }
}
