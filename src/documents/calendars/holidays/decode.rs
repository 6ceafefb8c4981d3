//! Finds the encoding of a file with holidays. Governments publish them in that of their language.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::Encoding;

use chrono_flow_model::input::encoding::{self, Text};

/// The encoding with this name, as a browser knows it.
pub fn encoding_named(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("allowed: the name of an encoding, such as utf-8, shift_jis, big5 or windows-1251")
}

/// The text, and the name of its encoding if that is a guess.
pub fn decode(bytes: &[u8], given: Option<&'static Encoding>) -> Result<(Text, Option<&'static str>), String> {
    let strictly = |encoding: &'static Encoding| encoding.decode_without_bom_handling_and_without_replacement(bytes);
    if let Some(encoding) = given {
        let text = strictly(encoding).ok_or_else(|| format!("it is not valid {}. Check --encoding", encoding.name()))?;
        return Ok((encoding::document(text.as_bytes()).map_err(|why| why.to_string())?, None));
    }
    let usual = encoding::document(bytes).map_err(|why| why.to_string())?;
    if is_mostly_unicode(&usual) {
        return Ok((usual, None));
    }
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    let guess = detector.guess(None, Utf8Detection::Deny);
    Ok(strictly(guess).map_or((usual, None), |text| (Text::from(&*text), Some(guess.name()))))
}

/// Files that were joined mix encodings. And iCalendar may break a line inside a character, so that two lines are not UTF-8.
fn is_mostly_unicode(text: &Text) -> bool {
    let lines: Vec<&str> = text.lines().collect();
    let is_folded = |index: usize| lines.get(index).is_some_and(|line| line.starts_with([' ', '\t']));
    let telling = (0..lines.len()).filter(|index| !lines[*index].is_ascii() && !is_folded(*index) && !is_folded(index + 1));
    let (others, unicode): (Vec<usize>, Vec<usize>) = telling.partition(|index| text.is_guessed(index + 1));
    others.len() <= unicode.len()
}
