//! Finds names for jobs: what a command does, and a number if the name is taken. Arguments can be secrets, so a name has only those that
//! are known to be subcommands or places.

use std::collections::HashMap;

use super::shell_words::commands;

/// Words of the shell before a command.
const KEYWORDS: &str = "if then else elif do while until ! {";
/// Commands that only prepare the main one.
const ASIDES: &str = "test [ [[ cd command export set . source sleep umask ulimit fi done } true : for exit which type";
/// Commands that give the name only if there is no other.
const MINOR: &str = "echo printf date mkdir touch cat logger pgrep pidof mountpoint";
/// Programs that run a script or code. A version can follow their names.
const INTERPRETERS: &str = "sh bash dash ash zsh ksh perl python php ruby node java Rscript";
/// Programs whose first arguments say what they do.
const WITH_SUBCOMMANDS: &str = "artisan rake rails manage django-admin console occ drush wp magento flask composer npm yarn pnpm make git \
    systemctl service invoke-rc.d docker podman docker-compose kubectl certbot apt apt-get dnf yum restic borg rclone aws zfs zpool btrfs \
    mailman gitlab-rake gitlab-backup";
/// Programs that start another command: the words that call them, their options with a value, and whether an operand precedes the command.
const WRAPPERS: &[(&str, &str, LeadingOperand)] = &[
    ("nice|ionice|chrt|timeout|time|exec|nohup|setsid|chronic|cronic|eatmydata|run-one|npx|xargs", "-s --signal", LeadingOperand::None),
    ("sudo|doas|env|systemd-cat", "-u -g -C -t -p --user", LeadingOperand::None),
    ("bundle exec|poetry run|pipenv run|uv run", "", LeadingOperand::None),
    ("flock|chroot", "-w -E --timeout", LeadingOperand::Unnamed),
    ("ssh", "-i -p -o -l -F -J", LeadingOperand::Named),
    (
        "docker exec|docker run|docker compose exec|docker compose run|docker-compose exec|docker-compose run|podman exec|podman run|kubectl exec",
        "-u -e -w -v -f -p -n -c -m --user --env --workdir --volume --file --name --network --env-file --mount --entrypoint --namespace",
        LeadingOperand::Named,
    ),
];
/// Options of other programs that have a value.
const VALUE_OPTIONS: &str = "-d -C -f -r -u -s -W -X -cp --file --path --repo --prefix";
const ENDINGS: &[&str] = &[".sh", ".bash", ".py", ".pl", ".php", ".rb", ".js", ".jar", ".R", ".html"];
/// Maximum length of a part of a name, and maximum number of programs that start each other.
const PART_CHARS_MAX: usize = 40;
const DEPTH_MAX: usize = 5;

/// A word between a wrapper and its command, such as a lock file or a container.
#[derive(Clone, Copy, PartialEq)]
enum LeadingOperand {
    None,
    Unnamed,
    Named,
}

/// The names in use, each with the last number that was appended to it.
#[derive(Default)]
pub struct Taken(HashMap<String, u64>);

impl Taken {
    /// Takes `wanted`, or else the first unused name of `wanted-2`, `wanted-3` and so on.
    pub fn unused(&mut self, wanted: &str) -> String {
        let mut name = wanted.to_owned();
        while self.0.contains_key(&name) {
            let number = self.0.entry(wanted.to_owned()).or_default();
            *number += 1;
            name = format!("{wanted}-{number}");
        }
        self.0.insert(name.clone(), 1);
        name
    }
}

/// For example `report` for `[ -x /usr/bin/report ] && nice -n 10 /usr/bin/report.sh --all`.
pub fn of_command(command: &str) -> String {
    of_line(command, 0).unwrap_or_else(|| "job".to_owned())
}

fn of_line(line: &str, depth: usize) -> Option<String> {
    let mut names = commands(line).filter_map(|words| of_words(&words.iter().map(String::as_str).collect::<Vec<_>>(), depth));
    let first = names.next()?;
    if is_among(&first, MINOR) { names.find(|name| !is_among(name, MINOR)).or(Some(first)) } else { Some(first) }
}

fn of_words(words: &[&str], depth: usize) -> Option<String> {
    let start = words.iter().position(|word| !is_among(word, KEYWORDS) && !word.contains('='))?;
    // The first word can be the rest of `a=$(b c)`.
    if words[..start].iter().any(|word| word.contains("$(") || word.contains('`')) || is_among(words[start], ASIDES) {
        return None;
    }
    let (program, arguments) = (part(words[start])?, &words[start + 1..]);
    if depth == DEPTH_MAX {
        return Some(program);
    }
    if let Some((operand, command)) = wrapped(&program, arguments) {
        let inner = match command {
            [line] | ["-c", line] => of_line(line, depth + 1),
            _ => of_words(command, depth + 1),
        };
        return joined([operand, inner]).or(Some(program));
    }
    let operands = operands(arguments, VALUE_OPTIONS);
    let name = match program.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.') {
        "curl" | "wget" => arguments.iter().find_map(|word| of_url(word)),
        "run-parts" => operands.first().and_then(|folder| part(folder)),
        "su" | "runuser" => match arguments.iter().position(|word| is_among(word, "-c --")).map(|at| &arguments[at..]) {
            Some(["-c", line, ..]) => return of_line(line, depth + 1),
            rest => rest.and_then(|rest| of_words(&rest[1..], depth + 1)),
        },
        interpreter if is_among(interpreter, INTERPRETERS) => {
            let script = self::operands(arguments, if interpreter == "php" { "-c -d" } else { "-o -W -X -cp" });
            let has_option = |options: &str| arguments[..arguments.len() - script.len()].iter().any(|word| is_among(word, options));
            match (interpreter.ends_with("sh"), script) {
                (true, [line, ..]) if has_option("-c -lc -ec -ic -xc") => return of_line(line, depth + 1),
                // Code on the command line is often only a random delay.
                (false, _) if has_option("-e -c -r") && interpreter != "php" => return None,
                (false, _) if has_option("-r") => None,
                _ => of_words(script, depth + 1),
            }
        }
        _ if is_among(&program, WITH_SUBCOMMANDS) => {
            let is_word = |word: &&&str| word.starts_with(char::is_alphabetic) && !word.contains(['/', '=', '@', ' ']);
            joined(std::iter::once(Some(program.clone())).chain(operands.iter().take(2).take_while(is_word).map(|word| part(word))))
        }
        _ => None,
    };
    name.or(Some(program))
}

/// The name in the leading operand of a wrapper, and its command.
fn wrapped<'a>(program: &str, arguments: &'a [&'a str]) -> Option<(Option<String>, &'a [&'a str])> {
    WRAPPERS.iter().find_map(|(calls, options, leading)| {
        let rest = calls.split('|').find_map(|call| {
            let mut words = call.split(' ');
            words.next().filter(|first| *first == program)?;
            words.try_fold(operands(arguments, options), |rest, word| Some(operands(rest.strip_prefix(&[word])?, options)))
        })?;
        let Some((name, command)) = rest.split_first().filter(|_| *leading != LeadingOperand::None) else { return Some((None, rest)) };
        // A user precedes a host, and a tag follows an image.
        let name =
            name.rsplit(['/', '@']).next().and_then(|name| part(name.split(':').next()?)).filter(|_| *leading == LeadingOperand::Named);
        Some((name, if command.first() == Some(&"-c") { command } else { operands(command, options) }))
    })
}

/// The arguments after the options and numbers.
fn operands<'a>(mut words: &'a [&'a str], value_options: &str) -> &'a [&'a str] {
    let is_number = |word: &str| word.trim_end_matches(['s', 'm', 'h', 'd']).parse::<u32>().is_ok();
    while let Some(word) = words.first().filter(|word| word.starts_with('-') || is_number(word)) {
        words = words.get(1 + usize::from(is_among(word, value_options))..).unwrap_or_default();
    }
    words
}

/// The host, and the end of the path unless it could be a token.
fn of_url(word: &str) -> Option<String> {
    let url = url::Url::parse(word).ok().filter(|url| url.scheme().starts_with("http"))?;
    let page = part(url.path()).filter(|page| page.len() < 20 && page.chars().all(|c| c.is_ascii_lowercase() || "-_".contains(c)));
    joined([part(url.host_str()?.trim_start_matches("www.")), page])
}

/// The last part of a path, without its ending and without special characters.
fn part(path: &str) -> Option<String> {
    let name = path.trim_end_matches('/').rsplit('/').next()?;
    let name = ENDINGS.iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(name);
    let name: String = name.chars().take(PART_CHARS_MAX).map(|c| if c.is_alphanumeric() || "._".contains(c) { c } else { '-' }).collect();
    Some(name.trim_matches(['-', '.']).to_owned()).filter(|name| !name.is_empty())
}

fn joined(parts: impl IntoIterator<Item = Option<String>>) -> Option<String> {
    parts.into_iter().flatten().reduce(|name, part| format!("{name}-{part}"))
}

fn is_among(word: &str, list: &str) -> bool {
    !word.is_empty() && list.split(' ').any(|known| known == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_named_by_what_it_does() {
        for (command, name) in [
            ("/usr/local/bin/backup.sh --full", "backup"),
            ("test -e /run/systemd/system || SERVICE_MODE=1 /usr/lib/e2fsprogs/e2scrub_all_cron", "e2scrub_all_cron"),
            (
                "[ -x /etc/init.d/anacron ] && if [ ! -d /run/systemd/system ]; then /usr/sbin/invoke-rc.d anacron start >/dev/null; fi",
                "invoke-rc.d-anacron-start",
            ),
            ("test -x /usr/bin/certbot && perl -e 'sleep int(rand(43200))' && certbot -q renew", "certbot-renew"),
            ("[ -f /usr/bin/x ] && flock -n /var/run/cron.minutely /usr/share/web/manage.py runjobs minutely", "manage-runjobs-minutely"),
            ("nice -n 10 php /srv/poll.php 2>&1", "poll"),
            ("cd /srv && ./run 'a b'", "run"),
            ("true", "job"),
            ("", "job"),
            ("\"my prog\"", "my-prog"),
            ("cd /var/www && php artisan schedule:run >> /dev/null 2>&1", "artisan-schedule-run"),
            ("/usr/bin/php8.2 -d memory_limit=1G -f /var/www/cron.php", "cron"),
            ("/bin/bash -l -c 'cd /app && RAILS_ENV=production bundle exec rake db:backup --silent'", "rake-db-backup"),
            (". venv/bin/activate; python3.11 -u -m shop.reports --all", "shop.reports"),
            ("docker exec -u www-data nextcloud php occ files:scan --all", "nextcloud-occ-files-scan"),
            ("docker compose -f /srv/a.yml run --rm backup", "backup"),
            ("docker run --rm -v /a:/b ghcr.io/acme/sync:1.2 --fast", "sync"),
            ("docker system prune -af", "docker-system-prune"),
            ("kubectl -n shop exec deploy/web -- ./cleanup", "web-cleanup"),
            ("curl -fsS -m 10 'https://me:pw@www.example.com:8443/wp-cron.php?key=1&b' >/dev/null", "example.com-wp-cron"),
            ("wget -qO- https://hc-ping.com/5b1f-77aa", "hc-ping.com"),
            ("test -x /usr/sbin/anacron || { cd / && run-parts --report /etc/cron.daily; }", "cron.daily"),
            ("sudo -u postgres timeout -k 5 1h ionice -c 3 pg_dump shop | gzip > a.gz", "pg_dump"),
            ("su - shop -c 'flock -w 5 /tmp/a.lock -c \"bin/sync now\"'", "sync"),
            ("d=$(date +%F; a | b); echo start; (mkdir -p x && java -Xmx1g -jar /opt/etl.jar)", "etl"),
            ("ssh -i key -p 22 db1 /opt/vacuum.sh", "db1-vacuum"),
            ("systemctl -q restart nginx.service # daily", "systemctl-restart-nginx.service"),
            ("mysql secret", "mysql"),
            ("echo hello", "echo"),
        ] {
            assert_eq!(of_command(command), name, "{command}");
        }
    }

    #[test]
    fn long_and_deep_commands_have_short_names() {
        assert_eq!(of_command(&"x".repeat(999)).len(), PART_CHARS_MAX);
        assert_eq!(of_command(&format!("{}a", "nice ".repeat(9_999))), "nice");
    }

    #[test]
    fn no_name_is_given_twice() {
        let mut taken = Taken::default();
        assert_eq!(["a", "a", "a-2", "a-3", "a"].map(|name| taken.unused(name)), ["a", "a-2", "a-2-2", "a-3", "a-4"]);
    }
}
