//! A form as a browser without scripts holds and sends it, by the rules of HTML.

use crate::client::Response;
use crate::server::TestServer;

pub struct Page<'a> {
    server: &'a TestServer,
    /// The headers that tell who the user is.
    headers: Vec<String>,
    pub status: u16,
    pub html: String,
    action: String,
    controls: Vec<Control>,
}

struct Control {
    name: String,
    value: String,
    /// None for controls that are always sent.
    is_checked: Option<bool>,
}

impl<'a> Page<'a> {
    pub fn open(server: &'a TestServer, path: &str) -> Page<'a> {
        Page::open_as(server, path, &[])
    }

    pub fn open_as(server: &'a TestServer, path: &str, headers: &[&str]) -> Page<'a> {
        Page::of(server, headers.iter().map(|header| (*header).to_owned()).collect(), server.send("GET", path, headers, ""))
    }

    fn of(server: &'a TestServer, headers: Vec<String>, response: Response) -> Page<'a> {
        let (status, html) = (response.status, response.text());
        let form = html.split_once("<form class=\"edit\"").map_or("", |(_, rest)| rest.split_once("</form>").unwrap().0);
        let mut controls: Vec<Control> = Vec::new();
        let mut is_first_option = false;
        for (tag, text) in form.split('<').skip(1).map(|piece| piece.split_once('>').unwrap()) {
            let get = |name: &str| attribute(tag, name).unwrap_or_default();
            let has =
                |flag: &str| tag.split('"').step_by(2).any(|outside| outside.split(' ').any(|word| word.trim_end_matches('=') == flag));
            let (value, is_checked) = match tag.split(' ').next().unwrap() {
                "input" if ["checkbox", "radio"].contains(&&*get("type")) => (get("value"), Some(has("checked"))),
                "input" => (get("value").replace(['\r', '\n'], ""), None),
                "textarea" => (unescaped(text.strip_prefix('\n').unwrap_or(text)).replace("\r\n", "\n").replace('\r', "\n"), None),
                "select" => (String::new(), None),
                "option" if is_first_option || has("selected") => {
                    (controls.last_mut().unwrap().value, is_first_option) = (get("value"), false);
                    continue;
                }
                _ => continue,
            };
            is_first_option = tag.starts_with("select");
            controls.push(Control { name: get("name"), value, is_checked });
        }
        Page { server, headers, status, action: attribute(form, "action").unwrap_or_default(), controls, html }
    }

    /// The names and values that the browser would send.
    pub fn sent(&self) -> Vec<(&str, &str)> {
        self.controls.iter().filter(|control| control.is_checked != Some(false)).map(|control| (&*control.name, &*control.value)).collect()
    }

    #[track_caller]
    pub fn value(&self, name: &str) -> &str {
        self.sent().into_iter().find(|(known, _)| *known == name).unwrap_or_else(|| panic!("no `{name}` in {:?}", self.sent())).1
    }

    /// The values of the checkboxes with this name.
    pub fn offered(&self, name: &str) -> Vec<&str> {
        self.controls.iter().filter(|control| control.name == name).map(|control| &*control.value).collect()
    }

    /// Types into fields, and clicks checkboxes and radio buttons.
    #[track_caller]
    pub fn with(mut self, input: &[(&str, &str)]) -> Page<'a> {
        for (name, value) in input {
            let is_meant = |control: &Control| control.name == *name && (control.is_checked.is_none() || control.value == *value);
            assert!(self.controls.iter().any(is_meant), "no `{name}` for `{value}` in {:?}", self.sent());
            for control in self.controls.iter_mut().filter(|control| control.name == *name) {
                match control.is_checked {
                    None => control.value = (*value).to_owned(),
                    Some(_) if ["when", "what"].contains(name) => control.is_checked = Some(control.value == *value),
                    Some(is_checked) => control.is_checked = Some(is_checked != (control.value == *value)),
                }
            }
        }
        self
    }

    #[track_caller]
    pub fn press(&self, name: &str, value: &str) -> Page<'a> {
        assert!(self.html.contains(&format!("name=\"{name}\" value=\"{value}\"")), "no button `{name}` for `{value}`");
        self.send(Some((name, value)))
    }

    pub fn save(&self) -> Page<'a> {
        self.send(None)
    }

    #[track_caller]
    pub fn saves(&self) {
        let next = self.save();
        assert_eq!(next.status, 303, "{:?}", next.errors());
    }

    fn send(&self, button: Option<(&str, &str)>) -> Page<'a> {
        let with_crlf = |text: &str| text.replace('\n', "\r\n");
        let pairs = self.sent().into_iter().chain(button).map(|(name, value)| (name, with_crlf(value)));
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        let origin = format!("origin: http://{}", self.server.address);
        let mut headers = vec!["content-type: application/x-www-form-urlencoded", &origin];
        headers.extend(self.headers.iter().map(String::as_str));
        Page::of(self.server, self.headers.clone(), self.server.send("POST", &self.action, &headers, &body))
    }

    /// The lines of the list on top.
    pub fn errors(&self) -> Vec<String> {
        let list = self.html.split_once("role=\"alert\"").map_or("", |(_, rest)| rest.split("</ul>").next().unwrap());
        list.split("<li>").skip(1).map(plain).collect()
    }

    pub fn text(&self) -> String {
        plain(&self.html)
    }
}

fn plain(html: &str) -> String {
    unescaped(&html.split('<').map(|piece| piece.split_once('>').map_or(piece, |(_, text)| text)).collect::<String>())
}

fn attribute(tag: &str, name: &str) -> Option<String> {
    Some(unescaped(tag.split_once(&format!(" {name}=\""))?.1.split('"').next()?))
}

fn unescaped(text: &str) -> String {
    let mut pieces = text.split('&');
    let first = pieces.next().unwrap().to_owned();
    pieces.map(|piece| piece.split_once(';').unwrap()).fold(first, |all, (entity, rest)| {
        let named = [("amp", '&'), ("lt", '<'), ("gt", '>'), ("quot", '"')].into_iter().find(|(name, _)| *name == entity);
        format!("{all}{}{rest}", named.map_or_else(|| char::from_u32(entity[1..].parse().unwrap()).unwrap(), |(_, c)| c))
    })
}
