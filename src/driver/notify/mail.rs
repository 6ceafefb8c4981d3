//! Makes a mail of a letter, and sends it. The server accepts or refuses each recipient alone (RFC 5321, section 3.3).

use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lettre::address::{AddressError, Envelope};
use lettre::message::header::{self, HeaderName, HeaderValue};
use lettre::message::{Mailbox, Mailboxes, SinglePart};
use lettre::{Address, Message};
use url::Host;

use chrono_flow_model::Target;
use chrono_flow_model::text::lists::first_of;

use super::Mailer;
use super::attempt::{Blame, Delivered, Progress, Setback};
use super::forms::plain;
use super::letter::Letter;
use super::smtp::Session;

/// The text in one encoded word of a subject. Its line then stays within 76 characters (RFC 2047, section 2).
const WORD_BYTES_MAX: usize = 39;
/// How many refused recipients an error names.
const NAMED_MAX: usize = 5;

/// The recipients that lack the mail, each with the reason.
#[derive(Default)]
struct Missed {
    reasons: Vec<String>,
    /// One of the refusals is temporary.
    is_pending: bool,
}

impl Mailer {
    /// Sends the mail to the recipients that earlier attempts have not served.
    pub(super) async fn mail(&self, target: &Target, url: &str, letter: &Letter, progress: &mut Progress) -> Result<Delivered, Setback> {
        let from = target.from.as_deref().unwrap_or_default();
        let from = mailbox(from).map_err(|error| Setback::wrong(format!("`{from}` is not a valid email address: {error}")))?;
        let mut session = Session::open(&self.dialer, url, from.email.domain()).await?;
        let missed = transact(&mut session, &from, target, letter, progress).await;
        session.quit().await;
        let Missed { reasons, is_pending } = missed?;
        let why = format!("the mail does not reach {}", first_of(&reasons, NAMED_MAX));
        match (reasons.is_empty(), progress.served.is_empty()) {
            (true, _) => Ok(Delivered::Fully),
            (false, false) => Ok(Delivered::Partly { why, is_pending }),
            (false, true) if is_pending => Err(Setback::away(why)),
            (false, true) => Err(Setback::wrong(why)),
        }
    }
}

/// An address with its domain in ASCII, which every server takes.
fn mailbox(text: &str) -> Result<Mailbox, AddressError> {
    // lettre refuses `_` in a domain, but internal names have it. So it checks the address with a letter in that place.
    let without_underscore = |text: &str| text.replace('_', "x");
    let (before, after) = text.rsplit_once('@').ok_or(AddressError::MissingParts)?;
    let Mailbox { name, email } = format!("{before}@{}", without_underscore(after)).parse()?;
    let typed = after.trim_start().get(..email.domain().len()).filter(|typed| without_underscore(typed) == email.domain());
    let domain = typed.unwrap_or(email.domain());
    let domain = match Host::parse(domain) {
        Ok(host) if !domain.is_ascii() => host.to_string(),
        _ => domain.to_owned(),
    };
    Ok(Mailbox { name, email: Address::new_dangerous(email.user(), domain) })
}

async fn transact(
    session: &mut Session,
    from: &Mailbox,
    target: &Target,
    letter: &Letter,
    progress: &mut Progress,
) -> Result<Missed, Setback> {
    // Only addresses can put other characters than ASCII into the mail, and only if the server allows it (RFC 6531).
    let takes_utf8 = session.offers("SMTPUTF8");
    let fits = |mailbox: &Mailbox| takes_utf8 || mailbox.email.user().is_ascii();
    if !fits(from) {
        return Err(Setback::wrong("the mail server takes only addresses in ASCII. Change `from`"));
    }
    let shown = target.to.iter().filter_map(|to| mailbox(to).ok()).filter(fits);
    let mail = message(from, shown, letter).map_err(|error| Blame::Message.with(format!("can't create the mail: {error}")))?.formatted();
    let (from, is_utf8) = (&from.email, !mail.is_ascii() && takes_utf8);
    let options = if is_utf8 { " BODY=8BITMIME SMTPUTF8" } else { "" };
    session.ask(&format!("MAIL FROM:<{from}>{options}")).await?.require(2, &format!("the sender {from}"))?;
    let (mut accepted, mut missed) = (Vec::new(), Missed::default());
    for to in target.to.iter().filter(|to| !progress.served.contains(*to)) {
        let refusal = match mailbox(to).map(|mailbox| mailbox.email.to_string()) {
            Err(_) => Some("not a valid email address".to_owned()),
            Ok(address) if !address.is_ascii() && !is_utf8 => Some("the server takes only addresses in ASCII".to_owned()),
            Ok(address) => {
                let reply = session.ask(&format!("RCPT TO:<{address}>")).await?;
                missed.is_pending |= !reply.is_success() && !reply.is_permanent();
                (!reply.is_success()).then(|| reply.to_string())
            }
        };
        match refusal {
            Some(why) => missed.reasons.push(format!("{to} ({why})")),
            None => accepted.push(to.clone()),
        }
    }
    if !accepted.is_empty() {
        session.data(&mail).await?;
        progress.served.extend(accepted);
    }
    Ok(missed)
}

fn message(from: &Mailbox, to: impl Iterator<Item = Mailbox>, letter: &Letter) -> Result<Message, lettre::error::Error> {
    let domain = from.email.domain();
    // Mail programs show all mails about one job as one thread.
    let thread = uuid::Uuid::new_v5(&uuid::Uuid::nil(), letter.subject.as_bytes());
    // The builder parses its addresses again, and would refuse some of `mailbox`. So they are set afterwards.
    let mail = Message::builder()
        .from(Address::new_dangerous("nobody", "invalid").into())
        .message_id(Some(format!("<{}@{domain}>", letter.id)))
        .references(format!("<{thread}@{domain}>"))
        // A recipient that gets its mails late still sees them in the order of the events.
        .date(UNIX_EPOCH + Duration::from_millis(letter.at.0.try_into().unwrap_or(0)))
        // `transact` names the recipients, but lettre needs an envelope even if none of them is valid.
        .envelope(Envelope::new(None, vec![from.email.clone()])?);
    let mut mail = mail.singlepart(SinglePart::plain(plain(letter)))?;
    mail.headers_mut().set(header::From::from(Mailboxes::from(from.clone())));
    let to = Mailboxes::from_iter(to);
    if to.iter().next().is_some() {
        mail.headers_mut().set(header::To::from(to));
    }
    mail.headers_mut().insert_raw(subject(format!("[Chrono-Flow] {}", letter.title)));
    // Prevents automatic replies (RFC 3834).
    mail.headers_mut().insert_raw(HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned()));
    Ok(mail)
}

/// Mail programs decode anything that looks like `=?…?=`, and lettre leaves it as it is. So such a subject is encoded as a whole.
fn subject(text: String) -> HeaderValue {
    let name = HeaderName::new_from_ascii_str("Subject");
    if !text.contains("=?") {
        return HeaderValue::new(name, text);
    }
    let (mut words, mut rest) = (Vec::new(), text.as_str());
    while let Some((word, after)) = (1..=WORD_BYTES_MAX).rev().find_map(|end| rest.split_at_checked(end)) {
        words.push(format!("=?utf-8?b?{}?=", STANDARD.encode(word)));
        rest = after;
    }
    HeaderValue::dangerous_new_pre_encoded(name, text, words.join("\r\n "))
}
