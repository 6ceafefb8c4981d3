//! The likely mistakes in the command or the request of a job.

use url::Url;

use chrono_flow_model::flows::member::DATE_VARIABLE;
use chrono_flow_model::proxy_variables::ProxyVariables;
use chrono_flow_model::{Action, Code, EnvValue, HttpRequest, JobSpec, OnWorkerLost, Warning};

use super::passwords;
use super::script::{self, Command, Pipeline, base_name, program};

pub const SHELLS: &[&str] = &["sh", "bash", "dash", "ash", "ksh", "zsh", "busybox"];
/// Programs that only make, list or filter text. Their failure in a pipe is rare, or means that they have found nothing.
pub const HELPERS: &str = "echo printf yes true : date seq cat ls find ps pgrep df du free uptime who hostname grep egrep fgrep awk sed \
    sort uniq head tail cut tr wc tee rev tac paste column jq ts";
/// Their exit code is the answer that the script asks for, or they close the pipe early, which `pipefail` takes for a failure.
const DECIDERS: &[&str] = &["grep", "egrep", "fgrep", "head"];
/// In a shell, the name of a program can follow these words.
const PREFIXES: [&str; 10] = ["if", "then", "else", "do", "{", "(", "env", "exec", "command", "busybox"];
const SECRET_FORM: &str = "A secret is the whole value, written as {\"secret\": \"NAME\"}, with the quotes.";
/// A warning repeats this much of a name or of a `#!` line.
const QUOTED_CHARS_MAX: usize = 200;

pub fn warnings(spec: &JobSpec) -> Vec<Warning> {
    let found = match spec.action() {
        Some(Action::Command(text)) => {
            let shell = spec.shell.as_deref();
            let script = if is_for_shell(text, shell) { script::pipelines(text) } else { Vec::new() };
            let password =
                in_commands(&script).or_else(|| text.split_whitespace().find_map(passwords::in_url).filter(|_| script.is_empty()));
            let all =
                [ignored_shebang(text, shell), pipe_in_command(spec, text, &script), password.map(password_at), carriage_return(text)];
            all.map(|warning| warning.map(|warning| warning.at("command"))).to_vec()
        }
        Some(Action::Exec(_)) | None => of_program(spec),
        Some(Action::Http(request)) => secrets_as_text(request).map(Some).chain([unused_proxy(spec, request)]).collect(),
    };
    let is_text = |value: &EnvValue| matches!(value, EnvValue::Text(text) if looks_like_secret(text));
    let of_env =
        spec.env.iter().filter(|(_, value)| is_text(value)).map(|(name, _)| {
            Code::SecretAsText.warn(format!("The variable `{name}` gets this text, and no secret."), SECRET_FORM).at("env")
        });
    let mut all = Vec::from_iter(found.into_iter().flatten().chain(of_env));
    for warning in all.iter_mut().filter(|warning| spec.container.is_some() && warning.is(Code::PipeHidesFailure)) {
        warning.remedy += " In an image without bash, such as Alpine, give these options to `/bin/sh`.";
    }
    all
}

/// The warnings about `exec` and `container.args`, which make one command.
fn of_program(spec: &JobSpec) -> Vec<Option<Warning>> {
    let check = |words: &Command, field: &str| {
        let script = [vec![words.clone()]];
        [inner_pipe(&script), in_commands(&script).map(password_at)].map(|warning| warning.map(|it| it.at(field)))
    };
    let mut words = Vec::from_iter(spec.exec.iter().flatten().map(|word| word.to_string()));
    let of_exec = check(&words, "exec");
    let Some(container) = &spec.container else { return of_exec.to_vec() };
    if words.is_empty() && container.args.first().is_some_and(|first| first.starts_with('-')) {
        // An image usually has the name of its entry point.
        words.extend(base_name(&container.image).split([':', '@']).next().map(str::to_owned));
    }
    words.extend(container.args.iter().map(|word| word.to_string()));
    of_exec.into_iter().zip(check(&words, "container.args")).map(|(of_exec, of_all)| of_exec.or(of_all)).collect()
}

pub fn idle_hides_failure(spec: &JobSpec) -> Option<Warning> {
    let is_retried = spec.retry.max_attempts > 1 || spec.on_worker_lost == OnWorkerLost::Retry;
    let text = "If this job takes its input away and then fails, its retry finds nothing to do, and nobody is told.";
    let remedy = "Leave the retries to the next poll, or let only a later step remove the input.";
    (is_retried && !spec.idle_exit_codes.is_empty()).then(|| Code::IdleHidesFailure.warn(text, remedy).at("idle_exit_codes"))
}

/// The scripts that commands such as `bash -c '…'` have, each with the words of its shell.
fn inner_scripts(script: &[Pipeline]) -> impl Iterator<Item = (&Command, Vec<Pipeline>)> {
    script.iter().flatten().filter_map(|command| {
        let (_, arguments) = program(command).filter(|(name, _)| SHELLS.contains(name))?;
        let pair = arguments.windows(2).find(|pair| pair[0].starts_with('-') && pair[0].ends_with('c'))?;
        Some((command, script::pipelines(&pair[1])))
    })
}

/// The place of the first password.
fn in_commands(script: &[Pipeline]) -> Option<String> {
    let find = |script: &[Pipeline]| script.iter().flatten().find_map(|command| passwords::find(command));
    find(script).or_else(|| inner_scripts(script).find_map(|(_, inner)| find(&inner)))
}

fn quoted(text: &str) -> String {
    format!("`{}`", text.chars().filter(|c| *c != '`').take(QUOTED_CHARS_MAX).collect::<String>())
}

/// The words of a `shell` or of a `#!` line, without an `env` in front. A program without a slash is searched in `PATH` anyway.
fn interpreter(text: &str) -> Vec<&str> {
    let words: Vec<&str> = text.split_whitespace().collect();
    match &words[..] {
        [env, "-S", rest @ ..] | [env, rest @ ..]
            if base_name(env) == "env" && rest.first().is_some_and(|name| !name.starts_with('-') && !name.contains('=')) =>
        {
            rest.to_vec()
        }
        _ => words,
    }
}

/// The value of `shell` that obeys the `#!` line of a command. None if it has none, or asks for the default.
pub fn shell_of_shebang(command: &str) -> Option<String> {
    let words = interpreter(command.trim_start().strip_prefix("#!")?.lines().next()?);
    match words[..] {
        [] => None,
        [only] | [only, "-"] if base_name(only) == "sh" => None,
        _ => Some(words.join(" ")),
    }
}

/// `python` for `/usr/bin/python3.12`.
fn language(path: &str) -> &str {
    base_name(path).trim_end_matches(|c: char| c.is_ascii_digit() || c == '.')
}

pub fn is_for_shell(command: &str, shell: Option<&str>) -> bool {
    let named = shell.map(str::to_owned).or_else(|| shell_of_shebang(command));
    named.is_none_or(|named| interpreter(&named).first().is_some_and(|name| SHELLS.contains(&language(name))))
}

fn ignored_shebang(command: &str, shell: Option<&str>) -> Option<Warning> {
    let wanted = shell_of_shebang(command)?;
    let shell = shell.unwrap_or("/bin/sh");
    let (words, own) = (interpreter(&wanted), interpreter(shell));
    let letters: String = own.iter().filter(|word| !word.starts_with("--")).filter_map(|word| word.strip_prefix('-')).collect();
    let is_obeyed = |word: &&str| own.contains(word) || word.strip_prefix('-').is_some_and(|all| all.chars().all(|c| letters.contains(c)));
    // A program in a folder of its own, as in a virtual environment, is not the one in `PATH`.
    let is_usual = words[0].rsplit_once('/').is_none_or(|(folder, _)| ["/bin", "/usr/bin", "/usr/local/bin"].contains(&folder));
    let is_alike = |name: &str| language(name) == language(words[0]) || (language(name), language(words[0])) == ("bash", "sh");
    let is_same = own.first().is_some_and(|name| *name == words[0] || is_usual && is_alike(name));
    // Perl reads the options of that line itself.
    if is_same && (language(words[0]) == "perl" || words[1..].iter().all(is_obeyed)) {
        return None;
    }
    let text = format!("The `#!` line has no effect: {} runs the command.", quoted(shell));
    Some(Code::IgnoredShebang.warn(text, format!("Set `shell` to {}.", quoted(&wanted))))
}

fn has_pipefail(words: &[impl AsRef<str>]) -> bool {
    words.windows(2).any(|pair| pair[0].as_ref().starts_with('-') && pair[1].as_ref() == "pipefail")
}

fn sets_pipefail(pipeline: &Pipeline) -> bool {
    program(&pipeline[0]).is_some_and(|(name, arguments)| name == "set" && has_pipefail(arguments))
}

fn pipe_in_command(spec: &JobSpec, command: &str, script: &[Pipeline]) -> Option<Warning> {
    let shell = spec.shell.as_deref();
    // A `#!` line that is ignored has a warning of its own, so this goes by the shell that it asks for.
    let wanted = shell_of_shebang(command).filter(|_| ignored_shebang(command, shell).is_some());
    let mut words = interpreter(wanted.as_deref().or(shell).unwrap_or("/bin/sh"));
    let knows_pipefail = words.first().is_some_and(|name| ["bash", "zsh", "ksh"].contains(&language(name)));
    let Some((index, text)) = hiding_pipe(script).filter(|_| !has_pipefail(&words)) else {
        // The `/bin/sh` of many images knows it.
        let is_unknown = spec.container.is_none() && shell.is_none() && wanted.is_none() && script.iter().any(sets_pipefail);
        let text = "On Debian and Ubuntu, `/bin/sh` may not know `set -o pipefail`, and then stops there.";
        return is_unknown.then(|| Code::PipeHidesFailure.warn(text, "Set `shell` to `/bin/bash`.")).or_else(|| inner_pipe(script));
    };
    if !knows_pipefail {
        words.splice(..words.len().min(1), ["/bin/bash"]);
    }
    // Without `-e`, a later command would hide the failure again.
    let stops = words.iter().any(|word| word.starts_with('-') && !word.starts_with("--") && word.contains('e'));
    words.extend((index + 1 < script.len() && !stops).then_some("-e").into_iter().chain(["-o", "pipefail"]));
    Some(Code::PipeHidesFailure.warn(text, format!("Set `shell` to {}.", quoted(&words.join(" ")))))
}

fn inner_pipe(script: &[Pipeline]) -> Option<Warning> {
    let (_, text) = inner_scripts(script).filter(|(words, _)| !has_pipefail(words)).find_map(|(_, inner)| hiding_pipe(&inner))?;
    Some(Code::PipeHidesFailure.warn(text, "Run that script by `bash -o pipefail -c`."))
}

/// The position of the first pipeline that hides a failure, and the sentence that says so.
fn hiding_pipe(script: &[Pipeline]) -> Option<(usize, String)> {
    if script.iter().flatten().flatten().any(|word| word.to_ascii_lowercase().contains("pipestatus")) {
        return None;
    }
    script.iter().take_while(|pipeline| !sets_pipefail(pipeline)).enumerate().find_map(|(index, pipeline)| {
        let programs: Vec<_> = pipeline.iter().filter_map(|command| program(command)).collect();
        let (last, _) = programs.last()?;
        let worker =
            programs[..programs.len() - 1].iter().position(|(name, _)| !HELPERS.split_whitespace().any(|helper| helper == *name))?;
        // With `-v`, grep only filters. With `q`, sed is like head.
        let decides = |(name, arguments): &(&str, &[String])| match *name {
            "sed" => arguments.iter().any(|word| word.ends_with('q')),
            name => DECIDERS.contains(&name) && !arguments.iter().any(|word| word.starts_with('-') && word.contains('v')),
        };
        let hidden = match programs[worker].0 {
            ")" | "}" | "done" | "fi" | "esac" => "a command before the pipe".to_owned(),
            name => quoted(name),
        };
        let text = format!("A failure of {hidden} would be hidden: a pipe has the exit code of its last command, here {}.", quoted(last));
        (!programs[worker + 1..].iter().any(decides)).then_some((index, text))
    })
}

fn password_at(place: String) -> Warning {
    Code::PasswordInCommand.warn(
        format!("The command seems to have a password or a token {place}. Everybody who sees the job or its old versions can read it."),
        "Put it into `env`, best as `{\"secret\": \"NAME\"}`, and use that variable.",
    )
}

/// A CR is usually a line end from Windows.
pub fn carriage_return(command: &str) -> Option<Warning> {
    let text = "`command` has a carriage return (`\\r`). The shell takes it for a part of the word before it.";
    command.contains('\r').then(|| Code::CarriageReturn.warn(text, "End lines with `\\n` alone.").at("command"))
}

fn squeezed(text: &str) -> String {
    text.replace([' ', '"', '\''], "")
}

fn looks_like_secret(text: &str) -> bool {
    text.trim_start().starts_with('{') && squeezed(text).starts_with("{secret:") && !text.contains(',')
}

/// One for each text that looks like the name of a secret, but is sent as it is.
fn secrets_as_text(request: &HttpRequest) -> impl Iterator<Item = Warning> {
    let headers = request.headers.iter().filter(|(_, value)| squeezed(value).contains("{secret:"));
    let headers =
        headers.map(|(name, _)| Code::SecretAsText.warn(format!("The header `{name}` is sent as text."), SECRET_FORM).at("http.headers"));
    let remedy = "For a secret, use --http-body-secret, or an object in a file.";
    let body = request.body.as_deref().filter(|body| looks_like_secret(body));
    headers.chain(body.map(|_| Code::SecretAsText.warn("The body is sent as text.", remedy).at("http.body")))
}

fn unused_proxy(spec: &JobSpec, request: &HttpRequest) -> Option<Warning> {
    let value = |value: &EnvValue| match value {
        EnvValue::Text(text) | EnvValue::Secret(text) => text.clone(),
    };
    let proxies = ProxyVariables::of(spec.env.iter().map(|(name, given)| (name.clone(), value(given))));
    let url = Url::parse(&request.url).ok()?;
    let text = format!("As in curl, `{}` has no effect on this request, so it uses no proxy.", proxies.unused_for(&url)?);
    let remedy = format!("Set `{}_proxy` in `env`, or `CHRONO_FLOW_COMPAT=proxy` on the workers.", url.scheme());
    Some(Code::ProxyUnused.warn(text, remedy).at("env"))
}

/// All texts of a job that can be a script.
pub fn script_texts(spec: &JobSpec) -> impl Iterator<Item = &str> {
    let arguments = spec.container.iter().flat_map(|container| &container.args);
    spec.command.iter().chain(spec.exec.iter().flatten()).chain(arguments).chain(&spec.stdin).map(|text| &**text)
}

/// Whether a command asks the clock for the date, and never names its due time.
pub fn reads_clock(spec: &JobSpec) -> bool {
    let texts = || script_texts(spec);
    texts().any(calls_date) && !texts().any(|text| text.contains(DATE_VARIABLE) || text.contains("CHRONO_FLOW_SCHEDULED_AT"))
}

fn calls_date(script: &str) -> bool {
    let commands = script.split("$(").flat_map(|part| part.split([';', '|', '&', '`', '\n']));
    let mut programs =
        commands.filter_map(|command| command.split_whitespace().find(|word| !word.contains('=') && !PREFIXES.contains(word)));
    programs
        .any(|word| word.trim_start_matches('(').split([')', '>']).next().is_some_and(|name| name == "date" || name.ends_with("bin/date")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn codes(command: &str, shell: Option<&str>) -> String {
        let found = warnings(&JobSpec { shell: shell.map(Into::into), ..JobSpec::new("a", "@daily", command) });
        assert!(found.iter().all(|warning| !warning.to_string().contains("hunter2")), "{found:?}");
        found.iter().map(|warning| &*warning.code).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_shebang_is_warned_of_unless_the_shell_does_what_it_says() {
        for (line, shell, is_ignored) in [
            ("/bin/bash -e", None, true),
            ("/bin/sh -e", None, true),
            ("/usr/bin/env python3", None, true),
            ("/bin/bash -eu", Some("/bin/bash -e"), true),
            ("/bin/bash", Some("python3"), true),
            ("/opt/venv/bin/python3", Some("python3"), true),
            ("/bin/sh -e", Some("/bin/bash -e"), false),
            ("/bin/sh", None, false),
            ("/usr/bin/env sh", None, false),
            ("/bin/bash -eu", Some("bash -u -e -o pipefail"), false),
            ("/usr/bin/env -S python -u", Some("/usr/bin/python3 -u"), false),
        ] {
            let command = format!("#!{line}\ntrue");
            assert_eq!(codes(&command, shell), if is_ignored { "ignored_shebang" } else { "" }, "{line}");
            assert_eq!(codes(&command, shell_of_shebang(&command).as_deref()), "", "the remedy works: {line}");
        }
    }

    #[test]
    fn a_pipe_is_warned_of_if_it_hides_the_failure_of_real_work() {
        for command in
            ["pg_dump shop | gzip > a.gz", "cd /a && ./b 2>&1 | logger -t b", "echo x | mysql | tee a", "(a; b) | mail x", "a | grep -v x"]
        {
            assert_eq!(codes(command, None), "pipe_hides_failure", "{command}");
            assert_eq!(codes(command, Some("/bin/bash -o pipefail")), "", "{command}");
        }
        for command in [
            "a || b",
            "echo 'select 1' | psql",
            "find /tmp -mtime +1 | xargs rm",
            "curl -s a | grep -q ok || restart",
            "ps aux | grep a | awk '{print $2}' | xargs kill",
            "sudo -u root cat a | gzip",
            "nice -n 19 find . | xargs rm",
            "a | sed 1q",
            "grep -E 'a|b' f",
            "a \"$(b | c)\"",
        ] {
            assert_eq!(codes(command, None), "", "{command}");
        }
        assert_eq!(codes("flags = a | b", Some("python3")), "");
        assert_eq!(codes("set -euo pipefail; a | b", Some("bash")), "");
        for (command, shell, remedy) in [
            ("# pipefail\nsudo -u a b | c", None, "`/bin/bash -o pipefail`"),
            ("a | b; set -o pipefail", Some("/bin/sh -u"), "`/bin/bash -u -e -o pipefail`"),
            ("#!/bin/bash -eu\na | b\nc", None, "`/bin/bash -eu -o pipefail`"),
            ("set -o pipefail; a | b", None, "`/bin/bash`"),
            ("bash -lc 'a | b'", None, "`bash -o pipefail -c`"),
        ] {
            let found = warnings(&JobSpec { shell: shell.map(Into::into), ..JobSpec::new("a", "@daily", command) });
            assert!(found.last().unwrap().remedy.contains(remedy), "{command}: {found:?}");
            assert!(remedy.ends_with("-c`") || codes(command, Some(remedy.trim_matches('`'))).is_empty(), "{command}");
        }
        let exec = JobSpec { exec: Some(["sh", "-c", "a | b"].map(Into::into).into()), ..JobSpec::default() };
        assert!(warnings(&exec)[0].is(Code::PipeHidesFailure));
    }

    #[test]
    fn a_password_is_warned_of_but_not_the_way_to_one() {
        for command in [
            "PGPASSWORD=hunter2 pg_dump shop",
            "export AWS_SECRET_ACCESS_KEY='hunter2'; aws s3 ls",
            "/usr/bin/mysqldump -u root -phunter2 shop",
            "docker exec db mysqldump -p'hunter2' shop",
            "mongodump --password hunter2",
            "sshpass -p hunter2 ssh a",
            "curl -su me:hunter2 a",
            "redis-cli -a hunter2 save",
            "sh -c 'sshpass -phunter2 ssh a'",
            "curl -H 'Authorization: Bearer hunter2' a",
            "psql postgres://me:hunter2@db/shop",
            "wget 'https://a/cron.php?a=1&token=hunter2'",
        ] {
            assert_eq!(codes(command, None), "password_in_command", "{command}");
        }
        for command in [
            "PGPASSWORD=\"$DB\" pg_dump shop",
            "RESTIC_PASSWORD_FILE=a restic --password-file=b backup",
            "MYSQL_PWD=$(cat /a) mysql -p shop",
            "mysql -p$PW",
            "sudo -u a find /var/lib/mysql -print",
            "docker run --name mysql -p3306:3306 a",
            "psql --password shop -H \"Authorization: Bearer $1\"",
            "curl -u \"me:$PW\" -H \"Authorization: Bearer $T\" https://a:8080/b@c?token=$T",
            "cleanup --reset-password=false --token=/run/token",
        ] {
            assert_eq!(codes(command, None), "", "{command}");
        }
    }

    #[test]
    fn only_a_call_of_date_without_the_due_time_reads_the_clock() {
        let warns = |command| reads_clock(&JobSpec::new("a", "@daily", command));
        for command in ["load --day=$(date +%F)", "x `/bin/date`", "echo \"$(date)\"", "a && TZ=UTC date>day", "if a; then date -I; fi"] {
            assert!(warns(command), "{command}");
        }
        for command in
            ["update --date x", "psql -c 'select max(date) from t'", "date -d $CHRONO_FLOW_DATE", "date; x $CHRONO_FLOW_SCHEDULED_AT"]
        {
            assert!(!warns(command), "{command}");
        }
        assert!(reads_clock(&JobSpec { exec: Some(["sh", "-c", "date +%F"].map(Into::into).into()), ..JobSpec::default() }));
    }
}
