//! The forms of stored secrets.

use crate::api::Api;
use crate::user::{Form, User, says};

use super::YES;

pub fn secrets(user: &mut User, api: &Api) {
    let new = Form::at("/ui/secrets", ".fields .primary").with("path", "shop/db").with("secret_value", "correct-horse");
    user.uses(new, &format!("{} && document.querySelector('textarea').value === ''", says("is saved")));
    assert_eq!(api.get("/secrets").expect(200)[0]["path"], "shop/db");
    user.uses(Form::at("/ui/secrets?delete=shop/db", YES), &says("There are no stored secrets yet"));
}
