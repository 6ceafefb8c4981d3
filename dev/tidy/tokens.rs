//! Splits Rust code into tokens, so that comments, texts and line breaks neither hide code nor count as code.

/// A word, a literal with its quotes, `::`, or one other sign.
#[derive(Clone, Copy)]
pub struct Token {
    pub line: usize,
    pub text: &'static str,
}

/// The tokens point into a copy of the code that stays until the test ends.
pub fn of(code: &str) -> Vec<Token> {
    let (mut tokens, mut rest, mut line) = (Vec::new(), &*code.to_owned().leak(), 1);
    while !rest.is_empty() {
        let (text, after) = rest.split_at(length(rest));
        if !matches!(text.as_bytes()[0], b' ' | b'\n') && !text.starts_with("//") && !text.starts_with("/*") {
            tokens.push(Token { line, text });
        }
        line += text.bytes().filter(|byte| *byte == b'\n').count();
        rest = after;
    }
    tokens
}

/// The length of the first token, comment or space.
fn length(code: &str) -> usize {
    let through = |from: usize, end: &str| code[from..].find(end).map_or(code.len(), |at| from + at + end.len());
    match code.as_bytes() {
        [b' ', ..] => code.len() - code.trim_start_matches(' ').len(),
        [b'/', b'/', ..] => through(2, "\n"),
        [b'/', b'*', ..] => through(2, "*/"),
        [b':', b':', ..] => 2,
        [b'\'', b'\\', ..] => through(3, "'"),
        [b'\'', _, b'\'', ..] => 3,
        [b'"', ..] => {
            let mut end = 1;
            while code.as_bytes()[end] != b'"' {
                end += if code.as_bytes()[end] == b'\\' { 2 } else { 1 };
            }
            end + 1
        }
        _ => match code.split_at(code.find(|c| !is_in_word(c)).unwrap_or(code.len())) {
            ("", _) => code.chars().next().unwrap().len_utf8(),
            (prefix @ ("r" | "br" | "cr"), rest) if rest.trim_start_matches('#').starts_with('"') => {
                let hashes = &rest[..rest.find('"').unwrap()];
                through(prefix.len() + hashes.len() + 1, &format!("\"{hashes}"))
            }
            (word, _) => word.len(),
        },
    }
}

pub fn is_in_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// The lines on which this code begins.
pub fn find(tokens: &[Token], code: &str) -> Vec<usize> {
    let code = of(code);
    tokens.windows(code.len()).filter(|window| begins_with(window, &code)).map(|window| window[0].line).collect()
}

fn begins_with(tokens: &[Token], code: &[Token]) -> bool {
    tokens.len() >= code.len() && tokens[0].text == code[0].text && tokens.iter().zip(code).all(|(one, other)| one.text == other.text)
}

/// Leaves out each item with `#[cfg(test)]`, and nothing after it.
pub fn without_tests(mut tokens: &[Token]) -> Vec<Token> {
    let (mark, mut kept) = (of("#[cfg(test)]"), Vec::new());
    while let Some((first, rest)) = tokens.split_first() {
        if begins_with(tokens, &mark) {
            tokens = &tokens[item_length(tokens)..];
        } else {
            kept.push(*first);
            tokens = rest;
        }
    }
    kept
}

/// The number of tokens of the first item, statement, field or variant.
pub fn item_length(tokens: &[Token]) -> usize {
    let (mut depth, mut may_have_generics) = (0, false);
    for (at, token) in tokens.iter().enumerate() {
        match (token.text, depth) {
            ("(" | "[" | "{", _) => depth += 1,
            (")" | "]" | "}", 0) => return at,
            (";", 0) | ("}", 1) => return at + 1,
            (",", 0) if !may_have_generics => return at + 1,
            (")" | "]" | "}", _) => depth -= 1,
            ("fn" | "impl" | "struct" | "enum" | "trait" | "type" | "const" | "static" | "let", 0) => may_have_generics = true,
            _ => {}
        }
    }
    tokens.len()
}

#[test]
fn comments_and_literals_hide_nothing_and_are_not_code() {
    let code = r###"// bad()
        let url = "http://a\"bad()"; bad();
        let quote = ('é', '"', '\'', b'\\'); bad(); /* bad()
        */ fn f<'a>(text: &'a str) { r#"bad() " bad()"#; bad
        () }"###;
    assert_eq!(find(&of(code), "bad()"), [2, 3, 4]);
}

#[test]
fn code_after_a_test_item_is_seen() {
    let code = "#[cfg(test)] mod tests; bad();
        #[cfg(test)] use a::{b, bad}; bad();
        #[cfg(test)] #[must_use] fn f<A, B>(a: [u8; 2]) -> Result<A, B> { bad(); } bad();
        struct S { #[cfg(test)] a: bad, b: bad, #[cfg(test)] c: bad } bad();
        #[cfg(test)] mod tests { fn f() { \"}\"; bad(); } }";
    assert_eq!(find(&without_tests(&of(code)), "bad"), [1, 2, 3, 4, 4]);
}
