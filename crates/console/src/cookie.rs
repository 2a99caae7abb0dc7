//! Cookies of the console. No script can read those that the server sets.

use std::time::Duration;

use http::{HeaderValue, header};

use crate::seal::mac;
use crate::{Context, Response};

const PREFERENCE_LIFETIME: Duration = Duration::from_hours(365 * 24);

/// Cookie that belongs to one cluster.
pub(crate) struct Cookie {
    pub(crate) name: &'static str,
    /// `None` keeps the cookie until the browser closes.
    pub(crate) lifetime: Option<Duration>,
}

impl Cookie {
    pub(crate) fn get<'a>(&self, context: &'a Context) -> Option<&'a str> {
        context
            .cookie(&self.full_name(context))
            .filter(|_| !self.is_repeated(context))
    }

    /// Whether the browser has sent several values, of which none counts: a page on another port can add a cookie
    /// with another path, for example with its author's session.
    pub(crate) fn is_repeated(&self, context: &Context) -> bool {
        context.cookies(&self.full_name(context)).count() > 1
    }

    pub(crate) fn set(&self, context: &Context, response: &mut Response, value: &str) {
        context.set_cookie(response, &self.full_name(context), value, self.lifetime);
    }

    pub(crate) fn remove(&self, context: &Context, response: &mut Response) {
        context.set_cookie(response, &self.full_name(context), "", Some(Duration::ZERO));
    }

    fn full_name(&self, context: &Context) -> String {
        let config = &context.state().config;
        // Browsers let no plain HTTP page set a cookie with these prefixes, and no other host one with the first.
        let prefix = match &config.public_url {
            Some(url) if url.is_secure() && url.path() == "/" => "__Host-",
            _ if context.console_url.is_secure() => "__Secure-",
            _ => "",
        };
        let cluster = hex::encode(mac(&config.cluster_id, "cookie"));
        format!("{prefix}cairn-{}-{cluster:.8}", self.name)
    }
}

impl Context {
    /// Returns the value of a preference, which any page on this host can set.
    pub(crate) fn cookie(&self, name: &str) -> Option<&str> {
        self.cookies(name).next()
    }

    fn cookies(&self, name: &str) -> impl Iterator<Item = &str> {
        let lines = self.head.headers.get_all(header::COOKIE).iter();
        let pairs = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        let pairs = pairs.filter_map(|pair| str::from_utf8(pair).ok());
        pairs.filter_map(move |pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
    }

    /// Stores a value in the browser for a year. It must be ASCII without spaces and semicolons.
    pub(crate) fn set_preference(&self, response: &mut Response, name: &str, value: &str) {
        self.set_cookie(response, name, value, Some(PREFERENCE_LIFETIME));
    }

    fn set_cookie(
        &self,
        response: &mut Response,
        name: &str,
        value: &str,
        lifetime: Option<Duration>,
    ) {
        // With `Strict`, a link in a message and the return from an identity provider would arrive signed out.
        let mut cookie = format!("{name}={value}; HttpOnly; SameSite=Lax");
        // Without a path, browsers take the folder of the page, which is right behind any proxy.
        if let Some(url) = &self.state().config.public_url {
            cookie.extend(["; Path=", url.path()]);
        }
        if let Some(lifetime) = lifetime {
            cookie.extend(["; Max-Age=", &lifetime.as_secs().to_string()]);
        }
        if self.console_url.is_secure() {
            cookie.push_str("; Secure");
        }
        let cookie =
            HeaderValue::from_bytes(cookie.as_bytes()).expect("values have no control characters");
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
}
