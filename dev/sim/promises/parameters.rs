//! Parameters with rules, good and bad values for them, and the check that no command gets a bad one.

use chrono_flow_agent::runs::Launch;
use chrono_flow_model::{JobSpec, Values};
use serde_json::{Value, json};

use crate::random::Random;

/// Commands write `A of` and an id, so it refuses some of their values.
const ENDS_WITH_DIGIT: &str = "A of .*[0-9]|by hand";

/// Gives some jobs rules, and lets more of them write a value.
pub fn add_rules(random: &mut Random, spec: &mut JobSpec) {
    if random.chance(40) {
        spec.description = Some("A".into());
    }
    let parameters = match random.below(12) {
        0 => json!({"A": {"pattern": ENDS_WITH_DIGIT, "default": "A of 0"}}),
        1 => json!({"A": {"required": !spec.after.is_empty()}}),
        2 => json!({"B": {"type": "integer", "default": "1"}, "A": null}),
        3 => json!({"B": {"choices": ["1", "x"]}}),
        _ => return,
    };
    JobSpec { parameters: spec.parameters, parameter_rules: spec.parameter_rules, .. } =
        serde_json::from_value(json!({"parameters": parameters})).unwrap();
}

pub fn values(random: &mut Random) -> Values {
    let (name, value) = random.pick(&[("A", "by hand"), ("A", ""), ("A", "x"), ("B", "1"), ("B", "2"), ("B", "x"), ("B", " ")]);
    Values::from_iter(random.chance(50).then(|| (name.into(), value.into())))
}

/// Judges by the `parameters` that the user wrote, without the check of the product.
pub fn allow(parameters: &Value, launch: &Launch) -> bool {
    parameters.as_object().unwrap().iter().filter(|(_, rule)| rule.is_object()).all(|(name, rule)| {
        let Some(Some(value)) = launch.spec.parameters.get(name) else { return rule["required"] != true };
        !value.trim().is_empty()
            && (rule["type"] != "integer" || value.chars().all(char::is_numeric))
            && rule["choices"].as_array().is_none_or(|choices| choices.contains(&json!(value)))
            && (rule["pattern"].is_null() || value == "by hand" || value.starts_with("A of ") && value.ends_with(char::is_numeric))
    })
}
