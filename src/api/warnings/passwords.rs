//! Finds passwords and tokens that are written into a command.

use super::script::program;

/// The ends of the names of variables, options and parameters of URLs that hold a secret.
const SECRET_NAMES: &[&str] = &[
    "password",
    "passwd",
    "passphrase",
    "_pass",
    "_pwd",
    "secret",
    "token",
    "apikey",
    "api_key",
    "secret_key",
    "secret_access_key",
    "cron_key",
];
/// The programs that take a password directly behind `-p`.
const MYSQL: &[&str] = &["mysql", "maria"];
/// Programs that run one of those elsewhere.
const REMOTES: &[&str] = &["docker", "docker-compose", "podman", "kubectl", "ssh"];
/// Options such as `--no-password=true` have no secret.
const SWITCHES: &[&str] = &["true", "false", "yes", "no", "none", "on", "off", "0", "1"];

/// The place of the first password in the words of a command, for people.
pub fn find(command: &[String]) -> Option<String> {
    let of_program = program(command).and_then(|(name, arguments)| in_arguments(name, arguments));
    of_program.or_else(|| command.iter().find_map(|word| in_url(word).or_else(|| in_pair(word)).or_else(|| in_header(word))))
}

fn in_arguments(program: &str, arguments: &[String]) -> Option<String> {
    let is_mysql = |name: &str| MYSQL.iter().any(|start| name.starts_with(start));
    if REMOTES.contains(&program) {
        let inner = (1..arguments.len()).find(|at| is_mysql(&arguments[*at]) && !arguments[at - 1].starts_with("--"))?;
        return in_arguments(&arguments[inner], &arguments[inner + 1..]);
    }
    let joined = |option: &str| arguments.iter().find_map(|word| word.strip_prefix(option).filter(|value| !value.is_empty()));
    let behind = |is_option: fn(&str) -> bool| arguments.windows(2).find(|pair| is_option(&pair[0])).map(|pair| pair[1].as_str());
    let (option, password) = match program {
        _ if is_mysql(program) => ("-p", joined("-p")),
        "sshpass" => ("-p", behind(|word| word == "-p").filter(|_| arguments[0] == "-p").or_else(|| arguments.first()?.strip_prefix("-p"))),
        "redis-cli" => ("-a", behind(|word| word == "-a")),
        "curl" => {
            let login = behind(|word| word == "--user" || word.starts_with('-') && !word.starts_with("--") && word.ends_with('u'));
            ("-u", login.or_else(|| joined("-u")).and_then(|login| login.split_once(':')).map(|(_, password)| password))
        }
        // Their option only asks for a prompt.
        _ if program == "psql" || program.starts_with("pg_") => return None,
        _ => ("--password", behind(|word| word == "--password").filter(|next| !next.starts_with(['-', '>', '<']))),
    };
    password.filter(|password| is_literal(password)).map(|_| format!("behind `{option}`"))
}

/// As in `https://me:pw@host/?token=1`.
pub fn in_url(word: &str) -> Option<String> {
    let (_, rest) = word.split_once("://")?;
    let rest = rest.split(char::is_whitespace).next()?;
    let login = rest.split('/').next()?.rsplit_once('@').and_then(|(login, _)| login.split_once(':'));
    let in_query = || rest.split_once('?').is_some_and(|(_, query)| query.split('&').any(|pair| in_pair(pair).is_some()));
    (login.is_some_and(|(_, password)| is_literal(password)) || in_query()).then(|| "in a URL".into())
}

/// As in `PGPASSWORD=pw` and `--password=pw`.
fn in_pair(word: &str) -> Option<String> {
    let (name, value) = word.split_once('=')?;
    let plain = name.to_ascii_lowercase().replace('-', "_");
    let is_name = name.len() <= 60 && plain.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    // `--secret=db` names a secret of Docker or Kubernetes.
    let is_secret = is_name && plain != "__secret" && SECRET_NAMES.iter().any(|ending| plain.ends_with(ending));
    (is_secret && is_literal(value)).then(|| format!("in `{name}`"))
}

fn in_header(word: &str) -> Option<String> {
    let (name, value) = word.split_once(':')?;
    let is_secret = ["authorization", "x-api-key", "private-token"].iter().any(|known| name.eq_ignore_ascii_case(known));
    (is_secret && is_literal(value.trim())).then(|| format!("in the header `{name}`"))
}

/// Whether a value is the secret itself, and not a variable, a placeholder or a file that has it.
fn is_literal(value: &str) -> bool {
    let is_indirect = value.starts_with(['/', '@', '~', '{', '%']) || value.starts_with("./") || value.starts_with("file:");
    // `pa$$word` has no variable.
    let substitutes = |(at, _): (usize, &str)| value[at + 1..].starts_with(|c: char| c.is_ascii_alphanumeric() || "_({".contains(c));
    let has_variable = value.contains('`') || value.starts_with('$') || value.match_indices('$').any(substitutes) && !value.contains("$$");
    !value.is_empty() && !is_indirect && !has_variable && !SWITCHES.iter().any(|switch| value.eq_ignore_ascii_case(switch))
}
