//! Advice for the refusals of large mail providers, for which the general advice would mislead.

const GOOGLE_RELAY: &str = "allow this machine's public address in the SMTP relay service of Google Workspace, and set \
                            alerts.mail_from to an address in one of its domains";

const MICROSOFT_365: &str = "Microsoft 365 is ending logins with a password, also with an app password, and Cairn has \
                             no OAuth: send through a connector or another relay, without alerts.smtp_user";

/// Parts of replies in lower case, and their advice.
const REFUSALS: [(&str, &str); 6] = [
    ("closing connection. (ehlo)", GOOGLE_RELAY),
    ("invalid credentials for relay", GOOGLE_RELAY),
    ("basic authentication is", MICROSOFT_365),
    ("5.7.139 ", MICROSOFT_365),
    ("5.7.57 ", MICROSOFT_365),
    (
        "5.7.64 ",
        "add this machine's public address to a connector of Microsoft 365",
    ),
];

/// Returns the advice for a server's reply; `None` unless the reply is a known refusal.
pub(super) fn advice(reply: &str) -> Option<&'static str> {
    let reply = reply.to_ascii_lowercase();
    let known = REFUSALS.iter().find(|(part, _)| reply.contains(part));
    known.map(|(_, advice)| *advice)
}
