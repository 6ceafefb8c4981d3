//! The parameters of a job, and the one check of their values. Pure.
//!
//! - `rule`: the values that a parameter allows. `written`: the field `parameters` in JSON. `tests` has the tests.
//!
//! A request is checked so that its author gets the error. The worker checks again before each start, with the revision that it runs. So
//! no command gets a refused value, whatever its source. The ledger never checks, because versions may differ in their patterns.

mod rule;
#[cfg(test)]
mod tests;
pub(super) mod written;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use crate::input::{encoding, words};
use crate::text::visible;
use crate::{ErrorDetail, Misfit, Values, form, limits};

pub use rule::{ParameterRule, ParameterType};

/// All parameters in the order of their author, with their rules. Empty if none has a rule.
pub type ParameterRules = Vec<(String, Option<ParameterRule>)>;
type Defaults = BTreeMap<String, Option<String>>;

/// The parameters that a job declares.
#[derive(Clone, Copy)]
pub struct Parameters<'a> {
    pub(super) defaults: &'a Defaults,
    pub(super) rules: &'a ParameterRules,
}

#[derive(Clone, Copy)]
pub struct Parameter<'a> {
    pub name: &'a str,
    pub default: Option<&'a str>,
    /// None: any value is allowed, and so is none.
    pub rule: Option<&'a ParameterRule>,
}

/// A missing or wrong value. `ErrorDetail` finds the start of its text in the errors of stored runs.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the parameter `{name}` {}; allowed: {allowed}", found.as_ref().map_or("needs a value".to_owned(), |found| format!("got {found}")))]
pub struct Refusal {
    pub name: String,
    /// None if there is no value.
    pub found: Option<String>,
    pub allowed: String,
}

impl<'a> Parameters<'a> {
    /// In the order of their author if one has a rule, otherwise by name.
    pub fn iter(self) -> impl Iterator<Item = Parameter<'a>> {
        let others = self.defaults.keys().filter(move |name| self.rules.iter().all(|(listed, _)| listed != *name));
        let all = self.rules.iter().map(|(name, rule)| (name, rule.as_ref())).chain(others.map(|name| (name, None)));
        all.filter_map(move |(name, rule)| Some(Parameter { name, default: self.defaults.get(name)?.as_deref(), rule }))
    }

    pub fn have_rules(self) -> bool {
        !self.rules.is_empty()
    }

    /// Checks a run that gets these values, and the defaults of the other parameters.
    pub fn check(self, given: &Values) -> Result<(), Refusal> {
        self.checker(true)(given)
    }

    /// Checks only these values, because an earlier step may still write the others.
    pub fn check_given(self, given: &Values) -> Result<(), Refusal> {
        self.checker(false)(given)
    }

    /// Like `check` if a run `has_all` its values, or else like `check_given`. It compiles the patterns and checks the defaults once, for
    /// any number of runs.
    pub fn checker(self, has_all: bool) -> impl Fn(&Values) -> Result<(), Refusal> {
        let mut ruled = Vec::new();
        for parameter in self.iter() {
            if let Some(rule) = parameter.rule {
                ruled.push((parameter, rule, rule.matcher(), OnceLock::new()));
            }
        }
        move |given| {
            for (parameter, rule, allows, of_default) in &ruled {
                match given.get(parameter.name) {
                    Some(value) => parameter.check_by(rule, allows, Some(value))?,
                    None if has_all => of_default.get_or_init(|| parameter.check_by(rule, allows, None)).clone()?,
                    None => {}
                }
            }
            Ok(())
        }
    }

    /// The refusal that has kept a run with these values from starting, if its `error` is about one that the rules still make.
    pub fn refusal_in(self, error: Option<&str>, used: &Values) -> Option<Refusal> {
        // Most runs have no error, and the check compiles patterns.
        if error.is_none_or(str::is_empty) {
            return None;
        }
        let refusal = self.check(used).err()?;
        ErrorDetail::parse(error).refuses_parameter(&refusal.name).then_some(refusal)
    }

    /// Checks the rules themselves, and the defaults.
    pub(super) fn check_rules(self) -> Result<(), Misfit> {
        if !self.have_rules() {
            return Ok(());
        }
        let bytes = serde_json::to_string(&self).map_or(0, |text| text.len());
        if bytes > limits::ENV_BYTES_MAX {
            return Err(Misfit::value("parameters", format!("{bytes} bytes"), format!("{} bytes, with all rules", limits::ENV_BYTES_MAX)));
        }
        let patterns = self.iter().filter_map(|parameter| parameter.rule?.pattern.as_ref()).count();
        if patterns > limits::PATTERNS_MAX {
            return Err(Misfit::value("parameters", format!("{patterns} patterns"), format!("up to {}", limits::PATTERNS_MAX)));
        }
        self.iter().try_for_each(Parameter::check_rule)
    }
}

impl Parameter<'_> {
    /// Without a value, it checks the default.
    pub fn check(self, given: Option<&str>) -> Result<(), Refusal> {
        self.rule.map_or(Ok(()), |rule| self.check_by(rule, &rule.matcher(), given))
    }

    fn check_by(self, rule: &ParameterRule, allows: &dyn Fn(&str) -> bool, given: Option<&str>) -> Result<(), Refusal> {
        let found = match given.or(self.default) {
            None if !rule.is_required => return Ok(()),
            None => None,
            // An empty value is mostly a variable that its sender has not set. So only an empty default allows it.
            Some("") if !rule.is_required && self.default == Some("") && allows("") => return Ok(()),
            Some("") => Some("an empty value".to_owned()),
            Some(value) if encoding::trim(value).is_empty() => Some("a blank value".to_owned()),
            Some(value) if rule.is_too_long(value) => Some(format!("a value of more than {} bytes", limits::PATTERN_VALUE_BYTES_MAX)),
            Some(value) if allows(value) => return Ok(()),
            Some(value) if allows(encoding::trim(value)) => Some("a value with a blank at its start or end".to_owned()),
            Some(value) => Some(visible(&form::shown(&value.into())).into_owned()),
        };
        Err(Refusal { name: self.name.to_owned(), found, allowed: rule.allowed() })
    }

    /// Whether its rule says that the command can do without it.
    pub fn is_optional(self) -> bool {
        self.rule.is_some_and(|rule| !rule.is_required)
    }

    pub fn needs_value(self) -> bool {
        self.default.is_none() && self.rule.is_some_and(|rule| rule.is_required)
    }

    fn check_rule(self) -> Result<(), Misfit> {
        let Some(rule) = self.rule else { return Ok(()) };
        let path = |field: &str| format!("parameters.{}.{field}", self.name);
        let misfit = |field: &str, refusal: Refusal| Misfit::value(path(field), refusal.found.unwrap_or_default(), refusal.allowed);
        if let Some(Err(error)) = rule.pattern.as_deref().map(rule::whole_match) {
            return Err(Misfit::value(path("pattern"), format!("an error ({error})"), "a regular expression, such as `[a-z0-9-]+`"));
        }
        let of_choices = ParameterRule { choices: Vec::new(), ..rule.clone() };
        let allows = of_choices.matcher();
        for (index, choice) in rule.choices.iter().enumerate() {
            let field = format!("choices[{index}]");
            self.check_by(&of_choices, &allows, Some(choice)).map_err(|refusal| misfit(&field, refusal))?;
            if rule.choices[..index].contains(choice) {
                return Err(Misfit::value(path(&field), format!("`{choice}` twice"), "each choice once"));
            }
        }
        self.default.map_or(Ok(()), |default| self.check(Some(default))).map_err(|refusal| misfit("default", refusal))
    }
}

/// Reads `yes`, `Off` and so on in the defaults and choices of booleans, as in every other field.
pub(super) fn settle(defaults: &mut Defaults, rules: &mut ParameterRules) {
    for (name, rule) in rules {
        let Some(rule) = rule.as_mut().filter(|rule| rule.kind == ParameterType::Boolean) else { continue };
        for text in defaults.get_mut(name).into_iter().flatten().chain(&mut rule.choices) {
            if let Some(flag) = words::boolean(text) {
                *text = flag.to_string();
            }
        }
    }
}

/// Makes the value of a run the default, which is how a worker gets it.
pub(super) fn fill(defaults: &mut Defaults, rules: &mut ParameterRules, name: &str, value: &str) {
    match defaults.insert(name.to_owned(), Some(value.to_owned())) {
        None if !rules.is_empty() => rules.push((name.to_owned(), None)),
        None => {}
        // An empty value must not pass for an empty default.
        Some(default) => {
            let own = rules.iter_mut().filter(|(listed, _)| listed == name).filter_map(|(_, rule)| rule.as_mut());
            own.for_each(|rule| rule.is_required |= default.as_deref() != Some(""));
        }
    }
}
