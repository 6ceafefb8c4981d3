//! The token for requests. It is sent only over TLS, or to this machine.

use std::path::Path;

use crate::cli::TOKEN_VARIABLE;
use chrono_flow_model::form::is_private_url;
use chrono_flow_model::input::encoding;
use chrono_flow_model::rights::token;
use chrono_flow_platform::os::files;

use super::failure::Failure;

/// The token from the file, otherwise from the environment.
pub fn read(file: Option<&Path>) -> Result<Option<String>, Failure> {
    let (text, source) = match file {
        Some(path) => {
            let text = files::word(path);
            (text.map_err(|error| Failure::Usage(format!("can't read the token in {}: {error}", path.display())))?, "the file")
        }
        None => match std::env::var_os(TOKEN_VARIABLE) {
            Some(text) => (text.to_string_lossy().into_owned(), TOKEN_VARIABLE),
            None => return Ok(None),
        },
    };
    match encoding::unwrapped(&text).as_str() {
        // A script whose token is missing must not go on with all rights of the server's user.
        "" if file.is_none() => Err(Failure::Usage(format!("{source} is empty. Put a token into it, or unset it"))),
        text if token::read(text).is_some() || token::is_of_provider(text) => Ok(Some(text.to_owned())),
        _ => Err(Failure::Usage(format!(
            "the token in {source} is not valid; a token starts with `{}`. Check that you have copied all of it",
            token::PREFIX
        ))),
    }
}

/// Refuses a server to which the token would be sent in plain text over a network.
pub fn check(server: &str) -> Result<(), Failure> {
    if is_private_url(server) {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "the client doesn't send a token to {server} in plain text. Use an https:// URL, or a tunnel to this machine"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_goes_over_tls_or_stays_on_this_machine() {
        for good in ["https://a.example", "http://localhost:8080", "http://127.0.0.1:1", "http://127.8.8.8", "http://[::1]:8080"] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        for bad in
            ["http://a.example", "http://10.0.0.1:8080", "http://127.0.0.1@a.example", "http://localhost.a.example", "http://[2001:db8::1]"]
        {
            assert!(check(bad).is_err(), "{bad}");
        }
    }
}
