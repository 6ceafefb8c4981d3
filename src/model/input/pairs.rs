//! Reads `NAME=VALUE`, from a flag or from a line of a form. Errors never repeat a value, because it may be a secret.

/// One name with its value, which is None without `=`. The value stays as typed, except for the blanks in `A = 1`.
pub fn split(text: &str) -> Result<(&str, Option<&str>), String> {
    let (typed, value) = text.split_once('=').map_or((text, None), |(name, value)| (name, Some(value)));
    let name = super::encoding::trim(typed);
    let value = if typed.ends_with(char::is_whitespace) { value.map(str::trim_start) } else { value };
    match name.split_once(char::is_whitespace) {
        _ if name.is_empty() => Err("a value without a name".to_owned()),
        Some((word @ ("export" | "set"), rest)) if value.is_some() => {
            Err(format!("`{word}` before `{}`, which only a shell reads", rest.trim()))
        }
        Some((first, _)) if first.ends_with(':') => Err(format!("`{first}`, with a colon in place of `=`")),
        _ if name.starts_with("$env:") => Err("`$env:`, which only PowerShell reads".to_owned()),
        _ if name.starts_with('#') => Err("a comment (`#`), which can't be stored".to_owned()),
        _ => Ok((name, value)),
    }
}

/// A name that needs a value.
pub fn pair(text: &str) -> Result<(&str, &str), String> {
    match split(text)? {
        (name, Some(value)) => Ok((name, value)),
        (_, None) => Err("text without `=`".to_owned()),
    }
}

/// Labels, without blanks around their values. `a=b,c=d` has two. `hosts=a,b` has one, because not each part is a pair.
pub fn labels(text: &str) -> Result<Vec<(&str, &str)>, String> {
    let is_list = text.split(',').all(|part| part.matches('=').count() == 1);
    let parts: Vec<&str> = if is_list { text.split(',').collect() } else { vec![text] };
    parts.into_iter().map(|part| pair(part).map(|(name, value)| (name, value.trim()))).collect()
}

/// The one label that release 2 read from this text, if today's labels are others.
pub fn label_of_release_2(text: &str) -> Option<(&str, &str)> {
    text.split_once('=').filter(|label| !label.0.is_empty() && labels(text).is_ok_and(|labels| labels != [*label]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_loses_its_blanks_and_a_value_stays() {
        for (text, value) in [("A=1=2", "1=2"), (" A = 1", "1"), ("A= 1 ", " 1 "), ("A=a,b=c", "a,b=c"), ("A=\"1\"", "\"1\""), ("A=", "")] {
            assert_eq!(pair(text), Ok(("A", value)), "{text}");
        }
        for text in
            ["export A=hunter2", "set A=hunter2", "$env:A=hunter2", "Authorization: Basic hunter2==", "#A=hunter2", "=hunter2", "hunter2"]
        {
            assert!(!pair(text).unwrap_err().contains("hunter2"), "{text}");
        }
    }

    #[test]
    fn labels_are_split_at_commas_only_between_pairs() {
        assert_eq!(labels("a=b, c = d "), Ok(vec![("a", "b"), ("c", "d")]));
        assert_eq!(["q=a,b=c", "k= v", "a=b", "h=a,b"].map(label_of_release_2), [Some(("q", "a,b=c")), Some(("k", " v")), None, None]);
        assert_eq!(labels("hosts=a,b"), Ok(vec![("hosts", "a,b")]));
        assert_eq!(labels("dn=cn=a,ou=b"), Ok(vec![("dn", "cn=a,ou=b")]));
    }
}
