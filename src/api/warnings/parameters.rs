//! A parameter that may be missing where the command needs it, as in `rm -r /customers/$CUSTOMER`, and one that chooses the code of a run.

use chrono_flow_model::{Code, EnvValue, JobSpec, Warning};

use super::action::is_for_shell;
use super::script::{self, program};

/// The variables by which a shell, the loader or an interpreter finds code to run.
const CODE_VARIABLES: &str = "PATH BASH_ENV ZDOTDIR SHELLOPTS PS4 LD_PRELOAD LD_LIBRARY_PATH LD_AUDIT GCONV_PATH PYTHONPATH PYTHONHOME \
    PYTHONUSERBASE PERL5OPT PERL5LIB PERLLIB RUBYOPT RUBYLIB NODE_OPTIONS NODE_PATH CLASSPATH JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS \
    _JAVA_OPTIONS PHPRC PHP_INI_SCAN_DIR LUA_INIT LUA_PATH DOTNET_STARTUP_HOOKS GIT_SSH GIT_SSH_COMMAND GIT_EXEC_PATH";

pub fn choose_code(spec: &JobSpec) -> Vec<Warning> {
    let mut warnings = Vec::new();
    // A request runs no program.
    if spec.http.is_some() {
        return warnings;
    }
    for parameter in spec.declared().iter() {
        let name = parameter.name;
        let has_choices = parameter.rule.is_some_and(|rule| !rule.choices.is_empty());
        let is_replaced = spec.env.get(name).is_some_and(EnvValue::is_secret);
        if CODE_VARIABLES.split(' ').any(|known| known == name) && !has_choices && !is_replaced {
            let text = format!("The parameter `{name}` tells programs which code to load. Whoever may start the job can run other code.");
            warnings.push(Code::ParameterChoosesCode.warn(text, "Give it `choices`, or another name.").at("parameters"));
        }
    }
    warnings
}

pub fn in_path(spec: &JobSpec) -> Option<Warning> {
    let always_set: &[&str] = if spec.container.is_some() { &["HOME", "PATH"] } else { &["HOME", "USER", "LOGNAME", "PATH"] };
    let may_be_unset = |name: &str| !spec.env.contains_key(name) && !always_set.contains(&name);
    let mut names = spec.declared().iter().filter(|it| it.default.is_none() && !it.needs_value() && may_be_unset(it.name)).peekable();
    // A step gets its values from earlier steps.
    names.peek().filter(|_| spec.after.is_empty())?;
    let shell = spec.shell.as_deref();
    let text = spec.command.as_deref().filter(|text| is_for_shell(text, shell))?;
    let commands = script::pipelines(text).concat();
    let programs = || commands.iter().filter_map(|command| program(command));

    let options = programs().filter(|(name, _)| *name == "set").flat_map(|(_, words)| words).map(String::as_str);
    let stops = |option: &str| option == "nounset" || option.starts_with('-') && option.contains('u');
    if options.chain(shell.unwrap_or_default().split_whitespace()).any(stops) {
        return None;
    }
    let is_unguarded = |name: &str| {
        let plain = programs().filter(|(program, _)| !["[", "test", "case"].contains(program)).flat_map(|(_, words)| words);
        let uses = Vec::from_iter(plain.flat_map(|word| texts_around(word, name)).filter_map(around_expansion));
        // Any other mention may test it, or give it a value.
        uses.len() == texts_around(text, name).count() && uses.iter().any(|(before, after)| before.ends_with('/') || after.starts_with('/'))
    };
    let name = names.map(|parameter| parameter.name).find(|name| is_unguarded(name))?;
    let text = format!("The command has `{name}` in a path. A run without a value for it would use another path.");
    Some(Code::ParameterInPath.warn(text, format!("Declare it as `{name}: {{required: true}}`, or give it a default.")).at("parameters"))
}

/// The texts before and after each mention of a name.
fn texts_around<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let is_of_name = |c: char| c.is_alphanumeric() || c == '_';
    let all = text.match_indices(name).map(move |(at, _)| (&text[..at], &text[at + name.len()..]));
    all.filter(move |(before, after)| !before.ends_with(is_of_name) && !after.starts_with(is_of_name))
}

/// None unless the mention is `$NAME` or `${NAME}`.
fn around_expansion<'a>((before, after): (&'a str, &'a str)) -> Option<(&'a str, &'a str)> {
    before.strip_suffix("${").zip(after.strip_prefix('}')).or(before.strip_suffix('$').zip(Some(after)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_parameter_in_a_path_that_nothing_tests_is_warned_of() {
        let warns =
            |command| in_path(&JobSpec { parameters: [("C".into(), None)].into(), ..JobSpec::new("a", "@daily", command) }).is_some();
        for command in ["purge /customers/$C", "echo $C; rm -r \"${C}/cache\"", "curl -X DELETE https://a/users/$C"] {
            assert!(warns(command), "{command}");
        }
        for command in [
            "purge --customer=$C /a",
            "purge /a/$CC",
            "purge /a/${C:?}",
            "C=${C:-all}; purge /a/$C",
            "[ -n \"$C\" ] && purge /a/$C",
            "[[ $C ]] && purge /a/$C",
            "set -eu; purge /a/$C",
            "#!/usr/bin/perl\nunlink \"/a/$C\"",
        ] {
            assert!(!warns(command), "{command}");
        }
    }
}
