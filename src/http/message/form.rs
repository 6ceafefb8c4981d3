//! A form that a browser has sent from a page.

#[derive(Clone)]
pub struct Form {
    /// The address of the form, with its query.
    pub action: String,
    pub fields: Vec<(String, String)>,
    /// The page that has sent the form. `/ui/` if the browser can't return there.
    pub referer: String,
    /// The page on which the user began. It differs from `referer` after a confirmation or an error.
    pub back: String,
}

impl Form {
    /// All values of a field that can be repeated.
    pub fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.fields.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// The value of a field, exactly as it was sent.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// The value of a field without blanks around it. Empty if the field is missing.
    pub fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default().trim()
    }

    /// Whether this is the same input, on the same page.
    pub fn repeats(&self, other: &Form) -> bool {
        (&self.action, &self.fields, &self.back) == (&other.action, &other.fields, &other.back)
    }
}
