//! Sends mail through an SMTP server. `smtps://` uses TLS from the beginning, `smtp://` uses STARTTLS. Only `smtp://…?tls=none` uses plain
//! text, for a relay on the same machine, and then without a password.

use lettre::message::header::{HeaderName, HeaderValue};
use lettre::message::{Mailbox, SinglePart};
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, Certificate, CertificateStore, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, Message};
use percent_encoding::percent_decode_str;
use url::Url;

use crate::model::Target;
use crate::tls;

use super::forms::plain;
use super::letter::Letter;
use super::{Failure, Mailer};

const SMTPS_PORT: u16 = 465;
const SUBMISSION_PORT: u16 = 587;

impl Mailer {
    pub(super) async fn mail(&self, target: &Target, url: &str, letter: &Letter) -> Result<(), Failure> {
        let url = Url::parse(url).map_err(|error| Failure::Refused(format!("the `url` is not valid: {error}")))?;
        let is_secure = match url.scheme() {
            "smtps" => true,
            "smtp" => false,
            _ => return Err(Failure::Refused("the `url` must start with smtps:// or smtp://".into())),
        };
        let is_plain = !is_secure && url.query() == Some("tls=none");
        let (message, domain) = message(target, letter).map_err(Failure::Refused)?;
        let port = url.port().unwrap_or(if is_secure { SMTPS_PORT } else { SUBMISSION_PORT });
        let wire = self.connect(&url, port, is_secure).await?;
        let hello = ClientId::Domain(domain);
        let mut server = AsyncSmtpConnection::connect_with_transport(Box::new(wire), &hello).await.map_err(failure)?;
        if !is_secure && !is_plain {
            let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
            server.starttls(trusted(host)?, &hello).await.map_err(failure)?;
        }
        if !url.username().is_empty() {
            if is_plain {
                return Err(Failure::Refused("a password needs TLS. Remove `?tls=none` from the `url`".into()));
            }
            let text = |part: &str| percent_decode_str(part).decode_utf8_lossy().into_owned();
            let login = Credentials::new(text(url.username()), text(url.password().unwrap_or_default()));
            server.auth(&[Mechanism::Plain, Mechanism::Login], &login).await.map_err(failure)?;
        }
        server.send(message.envelope(), &message.formatted()).await.map_err(failure)?;
        // The mail is sent, so an error at the end does not matter.
        let _ = server.quit().await;
        Ok(())
    }
}

fn failure(error: lettre::transport::smtp::Error) -> Failure {
    let why = format!("the mail server: {error}");
    if error.is_permanent() { Failure::Refused(why) } else { Failure::Away(why) }
}

/// The TLS settings, with the authorities that the system trusts.
fn trusted(host: &str) -> Result<TlsParameters, Failure> {
    let failure = |error: &dyn std::fmt::Display| Failure::Away(format!("TLS: {error}"));
    let mut trusted = TlsParameters::builder(host.to_owned()).certificate_store(CertificateStore::None);
    for certificate in tls::system_authorities().map_err(|error| failure(&error))? {
        trusted = trusted.add_root_certificate(Certificate::from_der(certificate.to_vec()).map_err(|error| failure(&error))?);
    }
    trusted.build().map_err(|error| failure(&error))
}

/// The mail, and the domain of its sender.
fn message(target: &Target, letter: &Letter) -> Result<(Message, String), String> {
    let address = |text: &str| text.parse::<Mailbox>().map_err(|error| format!("`{text}` is not a valid email address: {error}"));
    let from = address(target.from.as_deref().unwrap_or_default())?;
    let domain = Address::domain(&from.email).to_owned();
    // Mail programs show all mails about one job as one thread.
    let subject = uuid::Uuid::new_v5(&uuid::Uuid::nil(), letter.subject.as_bytes());
    let mut mail = Message::builder()
        .from(from)
        .subject(format!("[Chrono-Flow] {}", letter.title))
        .message_id(Some(format!("<{}@{domain}>", letter.id)))
        .references(format!("<{subject}@{domain}>"))
        .date_now();
    for to in &target.to {
        mail = mail.to(address(to)?);
    }
    let mut mail = mail.singlepart(SinglePart::plain(plain(letter))).map_err(|error| format!("can't create the email: {error}"))?;
    // Prevents automatic replies (RFC 3834).
    let name = HeaderName::new_from_ascii_str("Auto-Submitted");
    mail.headers_mut().insert_raw(HeaderValue::new(name, "auto-generated".to_owned()));
    Ok((mail, domain))
}
