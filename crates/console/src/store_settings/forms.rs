//! Settings that the forms offer, with their labels. Those that name a file on the server are left to the command.

use cairn_config::alerts::WebhookFormat;
use cairn_config::store_wide::Area;

use crate::layout::MenuItem;
use crate::text::store_settings as words;

/// Name, label and hint of a setting.
pub(super) type Field = (&'static str, &'static str, &'static str);

/// Formats of a webhook, with their labels.
pub(super) const FORMATS: &[(&str, &str)] = &[
    ("", words::format_of_url()),
    (WebhookFormat::Slack.name(), words::slack()),
    (WebhookFormat::Discord.name(), "Discord"),
    (WebhookFormat::Ntfy.name(), "ntfy"),
    (WebhookFormat::Alertmanager.name(), "Alertmanager"),
    (WebhookFormat::Json.name(), "JSON"),
];

/// Form for one area of the settings.
pub(super) struct Form {
    pub(super) area: Area,
    pub(super) route: &'static str,
    pub(super) menu_item: MenuItem,
    pub(super) title: &'static str,
    /// Headings, each with its settings.
    pub(super) groups: &'static [(&'static str, &'static [Field])],
}

#[rustfmt::skip]
pub(super) const BACKUP: Form = Form {
    area: Area::Backup,
    route: "backup-settings",
    menu_item: MenuItem::Backups,
    title: words::backup(),
    groups: &[
        (words::place(), &[
            ("backup.destination", words::destination(), words::destination_hint()),
            ("backup.retention", words::retention(), words::retention_hint()),
            ("backup.keep", words::keep(), words::keep_hint()),
            ("backup.full_interval", words::full_interval(), words::full_interval_hint()),
        ]),
        (words::server(), &[
            ("backup.endpoint", words::endpoint(), words::endpoint_hint()),
            ("backup.region", words::region(), words::region_hint()),
            ("backup.access_key", words::access_key(), ""),
            ("backup.secret_key", words::secret_key(), words::secret_key_hint()),
        ]),
    ],
};

#[rustfmt::skip]
pub(super) const ALERTS: Form = Form {
    area: Area::Alerts,
    route: "alert-settings",
    menu_item: MenuItem::Alerts,
    title: words::alerts(),
    groups: &[
        (words::messages(), &[
            ("alerts.name", words::name(), words::name_hint()),
            ("alerts.severity", words::severity(), words::severity_hint()),
        ]),
        (words::mail(), &[
            ("alerts.smtp_url", words::smtp_url(), words::smtp_url_hint()),
            ("alerts.mail_to", words::mail_to(), words::mail_to_hint()),
            ("alerts.smtp_user", words::smtp_user(), ""),
            ("alerts.smtp_password", words::smtp_password(), ""),
            ("alerts.mail_from", words::mail_from(), words::mail_from_hint()),
        ]),
        (words::heartbeat(), &[
            ("alerts.heartbeat_url", words::heartbeat_url(), words::heartbeat_url_hint()),
        ]),
    ],
};
