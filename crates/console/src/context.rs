//! One request of a browser: its input and its person. `calls` and `rights` act for that person.

mod calls;
mod rights;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use cairn_gateway::Browser;
use cairn_policy::Identity;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::time::Timestamp;
use http::Method;
use http::request::Parts;

pub(crate) use self::calls::URL_LIFETIME;
use crate::error::sentence;
use crate::link::Fields;
use crate::notice::Notice;
use crate::question::SEALED_FORM;
use crate::route::Audience;
use crate::session::Session;
use crate::{BaseUrl, Command, Link, PageError, Pages, Route, Services, response, sign_in, text};

/// Everything that a handler gets.
pub(crate) struct Context {
    pub(crate) head: Parts,
    pub(crate) browser: Browser,
    pub(crate) console_url: BaseUrl,
    pub(crate) session: Option<Session>,
    /// Error of the form that the page shows again.
    pub(crate) failure: Option<PageError>,
    /// Set when the page has read the notice.
    pub(crate) shown_notice: OnceLock<Option<Notice>>,
    pages: Arc<Pages>,
    s3_url: BaseUrl,
    route: &'static str,
    audience: Audience,
    query: Fields,
    form: Fields,
    is_failure_shown: AtomicBool,
    sign_in_token: OnceLock<String>,
    rights: rights::RightsCache,
}

impl Context {
    pub(crate) fn new(
        pages: Arc<Pages>,
        head: Parts,
        browser: Browser,
        (console_url, s3_url): (BaseUrl, BaseUrl),
        route: Option<&Route>,
    ) -> Self {
        Self {
            head,
            browser,
            console_url,
            session: None,
            failure: None,
            shown_notice: OnceLock::new(),
            pages,
            s3_url,
            route: route.map_or("", |route| route.name),
            audience: route.map_or(Audience::Anybody, |route| route.audience),
            query: Fields::default(),
            form: Fields::default(),
            is_failure_shown: AtomicBool::new(false),
            sign_in_token: OnceLock::new(),
            rights: rights::RightsCache::default(),
        }
    }

    pub(crate) fn read_query(&mut self) -> Result<(), PageError> {
        self.query = Fields::parse(self.head.uri.query().unwrap_or_default())?;
        Ok(())
    }

    pub(crate) fn read_form(&mut self, body: &[u8]) -> Result<(), PageError> {
        let parse = |body: &[u8]| match str::from_utf8(body) {
            Ok(form) => Fields::parse(form),
            Err(_) => Err(PageError::invalid(text::error::encoding())),
        };
        self.form = parse(body)?;
        if self.is_signed_in() && self.is_checked(SEALED_FORM) {
            self.form = parse(&self.open_form(self.field(SEALED_FORM))?)?;
        }
        Ok(())
    }

    pub(crate) const fn route(&self) -> &'static str {
        self.route
    }

    /// Returns the link to this route with its query.
    pub(crate) fn here(&self) -> Link {
        Link::to(self.route).with_all(&self.query)
    }

    pub(crate) fn is_post(&self) -> bool {
        self.head.method == Method::POST
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        response::header_text(&self.head.headers, name)
    }

    pub(crate) fn accepts_json(&self) -> bool {
        self.header("accept")
            .is_some_and(|types| types.starts_with("application/json"))
    }

    /// Whether the page reloads itself, which is no activity of the person.
    pub(crate) fn is_refresh(&self) -> bool {
        self.header("x-cairn-refresh").is_some()
    }

    /// Returns a parameter of the query; empty if it is absent.
    pub(crate) fn query(&self, name: &str) -> &str {
        self.query.all(name).next().unwrap_or_default()
    }

    /// Returns a parameter of the query, unless it is absent or empty.
    pub(crate) fn optional(&self, name: &str) -> Option<&str> {
        Some(self.query(name)).filter(|value| !value.is_empty())
    }

    pub(crate) fn bucket(&self) -> Result<BucketName, PageError> {
        BucketName::parse(self.query("bucket"))
            .map_err(|error| PageError::invalid(sentence(&error.to_string())))
    }

    pub(crate) fn key(&self) -> Result<ObjectKey, PageError> {
        ObjectKey::parse(self.query("key"))
            .map_err(|error| PageError::invalid(sentence(&error.to_string())))
    }

    /// Returns a field of the form as it was typed; empty if it is absent.
    pub(crate) fn field(&self, name: &str) -> &str {
        self.form.all(name).next().unwrap_or_default()
    }

    pub(crate) fn fields(&self, name: &str) -> Vec<&str> {
        self.form.all(name).collect()
    }

    pub(crate) fn all_fields(&self) -> impl Iterator<Item = (&str, &str)> {
        self.form.pairs()
    }

    pub(crate) fn is_checked(&self, name: &str) -> bool {
        !self.field(name).is_empty()
    }

    /// Returns a field if this request has submitted the form of `route`, and otherwise `stored`.
    pub(crate) fn typed<'a>(&'a self, route: &str, name: &str, stored: &'a str) -> &'a str {
        if self.is_post() && self.route == route {
            self.field(name)
        } else {
            stored
        }
    }

    /// Returns the page in the form's field `back`, or else `usual`.
    pub(crate) fn back_or(&self, usual: Link) -> Link {
        let back = Some(self.field("back")).filter(|back| !back.is_empty());
        back.and_then(Link::parse).unwrap_or(usual)
    }

    /// Returns the error of the submitted form, which the caller must show.
    pub(crate) fn error(&self) -> Option<&PageError> {
        self.is_failure_shown
            .store(self.failure.is_some(), Ordering::Relaxed);
        self.failure.as_ref()
    }

    /// Like `error`, if the submitted form is that of `route`.
    pub(crate) fn error_of(&self, route: &str) -> Option<&PageError> {
        (self.route == route).then(|| self.error())?
    }

    /// Returns the error of a form that the page does not have, for example because it is not offered.
    pub(crate) fn unshown_error(&self) -> Option<&PageError> {
        self.failure
            .as_ref()
            .filter(|_| !self.is_failure_shown.load(Ordering::Relaxed))
    }

    /// Returns the token that every POST must have.
    pub(crate) fn csrf(&self) -> &str {
        match &self.session {
            Some(session) => &session.csrf,
            None => self.sign_in_token.get_or_init(|| sign_in::form_token(self)),
        }
    }

    pub(crate) fn session(&self) -> Result<&Session, PageError> {
        self.session.as_ref().ok_or_else(PageError::signed_out)
    }

    pub(crate) const fn is_signed_in(&self) -> bool {
        self.session.is_some()
    }

    /// Whether the person has signed in with the key that the admin API accepts.
    pub(crate) fn is_operator(&self) -> bool {
        self.is_signed_in() && self.access_key() == self.services().identities.config().root_key
    }

    pub(crate) fn identity(&self) -> Result<&Arc<Identity>, PageError> {
        Ok(&self.session()?.signer.credential.identity)
    }

    pub(crate) fn person_name(&self) -> &str {
        self.session.as_ref().map_or("", Session::person_name)
    }

    pub(crate) fn access_key(&self) -> &str {
        self.session
            .as_ref()
            .map_or("", |session| &session.key().id)
    }

    /// Returns the end of temporary credentials or of an expiring key, which is also that of their presigned URLs.
    pub(crate) fn credentials_end(&self) -> Option<Timestamp> {
        let session = self.session.as_ref()?;
        let of_key = session
            .signer
            .key_terms()
            .and_then(|terms| terms.expires_ms);
        session.key().end_ms.or(of_key).map(Timestamp::from_millis)
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.services().clock.now()
    }

    pub(crate) fn region(&self) -> &str {
        &self.pages.config.region
    }

    /// Returns the address of the S3 API for this browser, without a final slash.
    pub(crate) fn s3_url(&self) -> &str {
        self.s3_url.origin()
    }

    /// Returns the whole URL of a link, to be sent to somebody else.
    pub(crate) fn absolute(&self, link: &Link) -> String {
        format!(
            "{}{}",
            self.console_url,
            link.to_string().trim_start_matches("./")
        )
    }

    /// Starts a command of the AWS CLI for this server, such as `s3api put-bucket-policy`.
    pub(crate) fn aws(&self, words: &str) -> Command {
        Command::new("aws")
            .option("--endpoint-url", self.s3_url())
            .flag(words)
    }

    /// Returns the parts of the process. Anything that a page reads from them first needs `may` or `require`.
    pub(crate) fn services(&self) -> &Services {
        &self.pages.services
    }

    pub(crate) const fn state(&self) -> &Arc<Pages> {
        &self.pages
    }
}
