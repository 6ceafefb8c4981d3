//! Reads words from a fixed list, such as `Skip`, `queue-one` or `yes`.

/// The choice whose name is this word. Ignores case, blanks, `-` and `_`.
pub fn choose<'a, T: Copy>(text: &str, choices: impl IntoIterator<Item = T>, name_of: impl Fn(T) -> &'a str) -> Option<T> {
    choices.into_iter().find(|choice| letters(name_of(*choice)).eq(letters(text)))
}

fn letters(word: &str) -> impl Iterator<Item = char> {
    word.chars().filter(|c| !c.is_whitespace() && !"-_".contains(*c)).map(|c| c.to_ascii_lowercase())
}

pub fn boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// The items of a list on one line or several, such as `ops, pager`.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', '\n']).map(str::trim).filter(|item| !item.is_empty())
}
