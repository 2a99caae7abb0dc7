//! Types of targets, and the table of their differences.

use std::fmt;

/// Protocol of a target: the setting `type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// HTTP POST.
    Webhook,
    /// Topic of Apache Kafka.
    Kafka,
    /// Subject of a NATS stream.
    Nats,
    /// Exchange of an AMQP 0.9.1 broker.
    Amqp,
    /// Topic of an MQTT 3.1.1 broker.
    Mqtt,
    /// Stream of a Redis server.
    Redis,
    /// Table of a database.
    Postgresql,
    /// Standard or FIFO queue with the API of Amazon SQS.
    Sqs,
}

/// Scheme of a URL, its default port, and whether connections use TLS.
pub(super) type Scheme = (&'static str, u16, bool);

impl Kind {
    pub(super) const ALL: [Self; 8] = [
        Self::Webhook,
        Self::Kafka,
        Self::Nats,
        Self::Amqp,
        Self::Mqtt,
        Self::Redis,
        Self::Postgresql,
        Self::Sqs,
    ];

    /// Returns the spelling in settings and ARNs.
    pub fn name(self) -> &'static str {
        match self {
            Self::Webhook => "webhook",
            Self::Kafka => "kafka",
            Self::Nats => "nats",
            Self::Amqp => "amqp",
            Self::Mqtt => "mqtt",
            Self::Redis => "redis",
            Self::Postgresql => "postgresql",
            Self::Sqs => "sqs",
        }
    }

    /// Whether each delivery is an HTTP request.
    pub fn is_http(self) -> bool {
        matches!(self, Self::Webhook | Self::Sqs)
    }

    pub(super) fn schemes(self) -> [Scheme; 2] {
        match self {
            Self::Webhook | Self::Sqs => [("http", 80, false), ("https", 443, true)],
            Self::Kafka => [("kafka", 9092, false), ("kafka+tls", 9093, true)],
            Self::Nats => [("nats", 4222, false), ("tls", 4222, true)],
            Self::Amqp => [("amqp", 5672, false), ("amqps", 5671, true)],
            Self::Mqtt => [("mqtt", 1883, false), ("mqtts", 8883, true)],
            Self::Redis => [("redis", 6379, false), ("rediss", 6379, true)],
            Self::Postgresql => [("postgres", 5432, true), ("postgresql", 5432, true)],
        }
    }

    /// Returns the form of valid URLs, for error messages.
    pub(super) fn url_syntax(self) -> &'static str {
        match self {
            Self::Webhook => "http[s]://HOST[:PORT][/PATH]",
            Self::Kafka => "kafka[+tls]://HOST[:PORT]",
            Self::Nats => "nats://HOST[:PORT] or tls://HOST[:PORT]",
            Self::Amqp => "amqp[s]://HOST[:PORT][/VHOST]",
            Self::Mqtt => "mqtt[s]://HOST[:PORT]",
            Self::Redis => "redis[s]://HOST[:PORT][/NUMBER]",
            Self::Postgresql => "postgresql://HOST[:PORT]/DATABASE[?sslmode=disable]",
            Self::Sqs => "http[s]://HOST[:PORT]/ACCOUNT/QUEUE",
        }
    }

    /// Returns the settings that must be given besides `type` and `url`.
    pub(super) fn required_keys(self) -> &'static [&'static str] {
        match self {
            Self::Webhook => &[],
            Self::Kafka | Self::Mqtt => &["topic"],
            Self::Nats => &["subject"],
            Self::Amqp => &["routing_key"],
            Self::Redis => &["stream"],
            Self::Postgresql => &["table", "username"],
            Self::Sqs => &["access_key", "secret_key_file"],
        }
    }

    /// Returns the optional settings besides those that all types have.
    pub(super) fn optional_keys(self) -> &'static [&'static str] {
        match self {
            Self::Webhook => &["username", "password_file", "token_file", "batch_size"],
            Self::Kafka => &["username", "password_file", "sasl_mechanism"],
            Self::Nats => &["username", "password_file", "token_file"],
            Self::Amqp => &["username", "password_file", "exchange"],
            Self::Mqtt | Self::Redis => &["username", "password_file"],
            Self::Postgresql => &["password_file"],
            Self::Sqs => &["region"],
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
