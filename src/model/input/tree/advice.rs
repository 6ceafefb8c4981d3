//! The messages for mistakes in YAML. They say what to write instead, and repeat no value.

use serde_saphyr::granit_parser::ErrorKind;

use super::node::{Flaw, Position};

pub const TAG: &str = "YAML reads `!` at the start of a value as a tag, and this tag is not supported here. If the `!` is part of the value, \
                       put the value in quotes. To name a secret, write `{secret: NAME}`";
pub const ANCHOR: &str = "YAML reads a word with `&` at the start of a value as an anchor, and drops it. No alias uses this anchor. If it is \
                          part of the value, put the value in quotes. Otherwise, remove it";
pub const KEY: &str = "a key must be a text. If this is a value that begins with `{` or `[`, put it in quotes";
pub const COMMENT: &str = "YAML reads ` #` as the start of a comment, so this value ends there. To keep the rest, put the whole \
                           value in quotes, or write it below a `|`";
pub const CARRIAGE_RETURN: &str =
    "this line has a carriage return (CR) inside it. Save the file with one kind of line ends. In a value, write `\\r` in double quotes";
pub const SECOND_DOCUMENT: &str =
    "the document has ended before this line. Check the indentation, or separate documents by a line with `---`";

/// Characters with a meaning at the start of a value.
const INDICATORS: &[char] = &['*', '&', '!', '@', '`', '%', '|', '>', ',', '?', '[', ']', '{', '}'];

/// Explains an error of the parser in this line.
pub fn of_syntax(kind: &ErrorKind, line: &str, at: Position) -> Flaw {
    use ErrorKind::*;
    let value = line.split_once(": ").map_or(line, |(_, value)| value).trim_start_matches([' ', '-']);
    let quote = |first: char| format!("YAML gives `{first}` at the start of a value a special meaning. Put the whole value in quotes");
    let why = match kind {
        RecursionLimitExceeded => return at.too_deep(),
        TabNotAllowed | TabInBlockIndentation | TabAtBlockScalarStart | TabInIndentation | TabInPlainScalar => {
            "YAML does not allow a tab here. Indent with blanks".to_owned()
        }
        UnknownAnchor | MissingAnchorOrAliasName if !value.starts_with('&') && line.contains('*') => {
            "YAML reads `*` at the start of a value as an alias, and this document has no such anchor. Put the value in quotes, as in \
             `schedule: \"*/5 * * * *\"`"
                .to_owned()
        }
        UnexpectedCharacter { character } if INDICATORS.contains(character) => quote(*character),
        UnexpectedCharacter { character } if character.is_control() || !character.is_ascii() => {
            format!("it has the character U+{:04X}. Remove it, or write it as an escape in double quotes", u32::from(*character))
        }
        BomInsideDocument => "it has an invisible byte order mark (U+FEFF). Remove it".to_owned(),
        UnclosedQuotedScalar | DocumentIndicatorInQuotedScalar | InvalidQuotedScalarIndent => {
            "a quote is not closed. Close it, and indent all further lines of the value".to_owned()
        }
        InvalidTrailingSingleQuotedScalar | InvalidTrailingDoubleQuotedScalar => {
            "the value continues after its closing quote. Put the whole value in quotes, or write it below a `|`".to_owned()
        }
        UnknownQuotedScalarEscape
        | InvalidQuotedScalarHexEscape
        | InvalidLowSurrogateHexEscape
        | InvalidLowSurrogate
        | MissingLowSurrogate
        | UnpairedLowSurrogate
        | InvalidUnicodeEscape => "a backslash in double quotes begins an escape. Write `\\\\`, or use single quotes".to_owned(),
        UnclosedFlowCollection { open } | MismatchedFlowCollectionEnd { open, .. } => {
            format!("a `{open}` is not closed. Close it. If it begins a text, put the whole value in quotes")
        }
        _ if line.trim_start_matches(' ').starts_with('\t') => "YAML does not allow a tab here. Indent with blanks".to_owned(),
        _ if line.trim_start_matches(' ').starts_with(char::is_whitespace) => {
            "the line is indented with a special space, such as U+00A0. Indent with blanks".to_owned()
        }
        ExpectedDocumentStart => SECOND_DOCUMENT.to_owned(),
        _ if line.starts_with(['{', '[']) => "expected `{key: value, key: value}`, with a line with `---` between documents".to_owned(),
        _ if let Some(first) = value.chars().next().filter(|first| INDICATORS.contains(first)) => quote(first),
        _ if value.contains(": ") || line.contains(": ") && value.ends_with(':') => {
            "YAML reads `: ` in a value as the end of a key. Put the whole value in quotes".to_owned()
        }
        _ => "expected `key: value` or `- item`. Check the blank after the colon, and the indentation of this line and the one before"
            .to_owned(),
    };
    at.flaw(format!("it is not valid YAML: {why}"))
}

/// Whether a value without quotes opens a quote that the comment `after` it closes, as in `echo "issue #5"`.
pub fn is_cut_by_comment(value: &str, after: &str) -> bool {
    let Some(comment) = after.trim_start_matches([' ', '\t']).strip_prefix('#') else { return false };
    let (mut open, mut chars) = (None, value.chars());
    while let Some(c) = chars.next() {
        match (c, open) {
            ('\\', None | Some('"')) => drop(chars.next()),
            ('"' | '\'', None) => open = Some(c),
            _ if open == Some(c) => open = None,
            _ => {}
        }
    }
    // As in `notify --channel #ops`.
    let is_word = after.starts_with(" #") && comment.starts_with(char::is_alphanumeric) && value.contains(char::is_alphabetic);
    is_word || open.is_some_and(|quote| comment.lines().next().is_some_and(|comment| comment.contains(quote)))
}
