//! Parsers for single values as people type them. Each error text completes the phrase "must be".

#![expect(
    clippy::missing_errors_doc,
    reason = "each error describes the values that are accepted"
)]

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::num::{NonZeroU32, NonZeroU64};
use std::path::Path;

use cairn_policy::CannedPolicy;
use cairn_runtime::text;
use cairn_types::name::BucketName;
use http::Uri;
use ipnet::IpNet;
use jiff::{Span, SpanRelativeTo};

/// Result of a parser: the parsed value, or a description of the valid values.
pub type Parsed<T> = Result<T, &'static str>;

/// Error for a duration such as `1M`.
pub const MINUTES_OR_MONTHS: &str = "clear about its unit: M may mean minutes (write \"1m\" for one) or months (write \"30d\" for one)";

/// Units of sizes that are binary for some programs and decimal for others, each with its error.
#[rustfmt::skip]
const UNCLEAR_SIZE_UNITS: [(char, &str); 4] = [
    ('k', "clear about its unit: K may mean KiB (1024 bytes) or kB (1000 bytes)"),
    ('m', "clear about its unit: M may mean MiB (1024 KiB) or MB (1000 kB)"),
    ('g', "clear about its unit: G may mean GiB (1024 MiB) or GB (1000 MB)"),
    ('t', "clear about its unit: T may mean TiB (1024 GiB) or TB (1000 GB)"),
];

/// Bucket that a variable or a setting names. It is created if it is missing, and otherwise left as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DefaultBucket {
    /// Name under which it is created if it is missing.
    pub name: BucketName,
    /// Policy that the bucket gets when it is created.
    pub policy: CannedPolicy,
}

/// Parses `true`, `yes`, `on`, `1` and their opposites, in any case.
pub fn boolean(typed: &str) -> Parsed<bool> {
    match typed.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err("true or false"),
    }
}

/// Parses `10000` or `10_000`. `10,000` and `10.000` are rejected, because their meaning depends on the
/// locale.
pub fn count(typed: &str) -> Parsed<i64> {
    let number = typed.replace('_', "").parse().ok();
    let number = number.filter(|number| *number >= 0);
    number.ok_or("a whole number without a sign, commas or dots")
}

/// Parses a size into bytes. `64M` is refused: it means 64 MiB to Docker, and 64 MB to Kubernetes.
pub fn size(typed: &str) -> Parsed<i64> {
    let has_unit = |unit| number_before(&typed.to_ascii_lowercase(), unit).is_some();
    if let Some((_, readings)) = UNCLEAR_SIZE_UNITS.iter().find(|(unit, _)| has_unit(*unit)) {
        return Err(readings);
    }
    let bytes = count(typed).ok().or_else(|| size_with_unit(typed));
    bytes.ok_or(
        "a number of bytes such as 67108864, or a size such as \"64MiB\" (KiB, MiB, GiB, TiB, kB, MB, GB, TB)",
    )
}

/// Parses a duration into milliseconds. `1M` is refused: it means a minute to some programs, and a month to others.
pub fn duration(typed: &str) -> Parsed<i64> {
    if minutes_or_months(typed).is_some() {
        return Err(MINUTES_OR_MONTHS);
    }
    let millis = count(typed).ok().or_else(|| duration_with_unit(typed));
    millis.ok_or(
        "a number of milliseconds such as 30000, or a duration such as \"30s\" (ms, s, m, h, d)",
    )
}

/// Returns the number of a duration whose only unit is a capital `M`. In `1H30M`, the other unit leaves no doubt.
pub fn minutes_or_months(typed: &str) -> Option<f64> {
    number_before(text::unquote(typed), 'M')
}

/// Parses a limit on requests per second, like [`quota_limit`].
pub fn rate_limit(typed: &str) -> Parsed<Option<NonZeroU32>> {
    let Some(limit) = quota_limit(typed, count)? else {
        return Ok(None);
    };
    let rate = u32::try_from(limit).ok().and_then(NonZeroU32::new);
    Ok(Some(rate.ok_or("a number from 1 to 4294967295")?))
}

/// Parses a limit on bytes per second, like [`quota_limit`]. The size may end in `/s`.
pub fn byte_rate_limit(typed: &str) -> Parsed<Option<NonZeroU64>> {
    let Some(limit) = quota_limit(typed.strip_suffix("/s").unwrap_or(typed), size)? else {
        return Ok(None);
    };
    Ok(Some(NonZeroU64::new(limit).ok_or("a size above 0")?))
}

/// Parses one limit of a quota with `parse`. Returns `None` for a word that means that there is no limit.
pub fn quota_limit(typed: &str, parse: fn(&str) -> Parsed<i64>) -> Parsed<Option<u64>> {
    if is_none(typed) || typed.eq_ignore_ascii_case("unlimited") {
        return Ok(None);
    }
    parse(typed).map(|limit| Some(limit.unsigned_abs()))
}

/// Returns whether a word removes a setting: `none`, `false`, `no` or `off`, in any case.
pub fn is_none(typed: &str) -> bool {
    let typed = text::unquote(typed).to_ascii_lowercase();
    matches!(typed.as_str(), "none" | "false" | "no" | "off")
}

/// Parses the address of a listener that is off while its setting is empty.
pub(crate) fn optional_address(
    setting: &'static str,
    typed: &str,
) -> Result<Option<SocketAddr>, crate::ConfigError> {
    let parsed = (!typed.is_empty()).then(|| address(typed)).transpose();
    parsed.map_err(|expected| {
        crate::ConfigError::value(setting, format!("must be {expected}, not {typed:?}"))
    })
}

/// Parses `127.0.0.1:9000`, `[::1]:9000`, `localhost:9000`, or `:9000` for all interfaces, each also as an
/// HTTP URL. Blocks while it resolves a host name, and prefers the name's IPv4 address.
pub fn address(typed: &str) -> Parsed<SocketAddr> {
    const FORM: &str = "HOST:PORT such as \"127.0.0.1:9000\", or :PORT for all interfaces";
    let typed = typed.trim_start_matches("http://").trim_end_matches('/');
    if let Ok(address) = typed.parse() {
        return Ok(address);
    }
    let (host, port) = typed.split_once(':').ok_or(FORM)?;
    let port: u16 = port.parse().map_err(|_| FORM)?;
    if host.is_empty() {
        return Ok((Ipv4Addr::UNSPECIFIED, port).into());
    }
    // Malformed IP addresses must not reach the resolver, which would accept `192.168.1` as a short form.
    if !is_plain_name(host) || !host.contains(char::is_alphabetic) {
        return Err(FORM);
    }
    let found = (host, port).to_socket_addrs().into_iter().flatten();
    let found = found.min_by_key(SocketAddr::is_ipv6);
    found.ok_or("HOST:PORT with an IP address or a host name that resolves")
}

/// Parses the number of a port. Port 0 is rejected.
pub(super) fn port(typed: &str) -> Parsed<u16> {
    let port = typed.parse().ok().filter(|port| *port != 0);
    port.ok_or("a port from 1 to 65535")
}

/// Parses a network such as `10.0.0.0/8`, or a single address.
pub(super) fn network(typed: &str) -> Parsed<IpNet> {
    let single = || {
        typed
            .parse::<IpAddr>()
            .ok()
            .map(|ip| ip.to_canonical().into())
    };
    let network = typed.parse().ok().or_else(single);
    network.ok_or("a list of IP addresses and networks such as [\"192.168.1.5\", \"10.0.0.0/8\"]")
}

/// Parses `name` or `name:policy`.
pub fn default_bucket(typed: &str) -> Parsed<DefaultBucket> {
    const FORM: &str = "a list of bucket names (3 to 63 characters of a-z, 0-9, - and .), each optionally \
                        followed by :none, :download, :upload or :public";
    let (name, policy) = typed.split_once(':').unwrap_or((typed, "none"));
    let name = BucketName::parse(name).map_err(|_| FORM)?;
    name.check_unreserved()
        .map_err(|_| "a list of bucket names without a prefix or suffix that S3 reserves")?;
    let policy = CannedPolicy::parse(policy).ok_or(FORM)?;
    Ok(DefaultBucket { name, policy })
}

/// Parses a domain, ignoring any scheme, port or wildcard. For example, both `http://s3.example.com:9000/`
/// and `*.s3.example.com` give `s3.example.com`.
pub(super) fn domain(typed: &str) -> Parsed<String> {
    let host = typed.split_once("://").map_or(typed, |(_, rest)| rest);
    let host = host.trim_end_matches('/').trim_start_matches(['*', '.']);
    let is_ip = |host: &str| host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let host = match host.rsplit_once(':') {
        Some((name, port)) if !is_ip(host) && port.parse::<u16>().is_ok() => name,
        _ => host,
    };
    if is_plain_name(host) || is_ip(host) {
        Ok(host.to_ascii_lowercase())
    } else {
        Err("a list of domains such as [\"s3.example.com\", \"localhost\"]")
    }
}

/// Whether a text consists of ASCII letters, digits, `-`, `_` and `.`.
pub fn is_plain_name(typed: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    !typed.is_empty() && typed.chars().all(is_allowed)
}

/// Whether a text consists of plain names, other than `.` and `..`, with a slash between each two.
pub(super) fn is_plain_path(typed: &str) -> bool {
    let mut parts = typed.split('/');
    parts.all(|part| is_plain_name(part) && !matches!(part, "." | ".."))
}

/// Parses the HTTP or HTTPS URL of a server. Returns `None` if it has a user, a path or a query.
pub(super) fn server_url(typed: &str) -> Option<Uri> {
    let uri: Uri = typed.parse().ok()?;
    let has_user = uri.authority()?.as_str().contains('@');
    let is_http = matches!(uri.scheme_str(), Some("http" | "https"));
    (is_http && !has_user && uri.path() == "/" && uri.query().is_none()).then_some(uri)
}

/// Splits `a, b`, `"a,b"` or `["a", "b"]` into its items.
pub fn list(typed: &str) -> Vec<&str> {
    let typed = text::unquote(typed);
    let inside = typed
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    let items = inside
        .unwrap_or(typed)
        .split([',', '\n'])
        .map(text::unquote);
    items.filter(|item| !item.is_empty()).collect()
}

/// Splits a list like [`list`], but also at spaces and semicolons.
pub(super) fn words(typed: &str) -> Vec<&str> {
    let is_separator = |c: char| c.is_whitespace() || c == ';';
    let words = list(typed)
        .into_iter()
        .flat_map(|item| item.split(is_separator));
    words.filter(|word| !word.is_empty()).collect()
}

/// Removes spaces and quotes around a path. A path that exists exactly as typed is kept, because data may
/// already be stored there. Blocks.
pub(super) fn path(typed: &str) -> &str {
    let plain = text::unquote(typed);
    if plain != typed && Path::new(typed).exists() {
        typed
    } else {
        plain
    }
}

/// Splits a list of paths. As in [`path`], quotes and brackets are kept if they are part of an existing path.
/// Blocks.
pub(super) fn paths(typed: &str) -> Vec<&str> {
    let plain = list(typed);
    let literal = typed
        .split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty());
    let is_in_use = |item| !plain.contains(&item) && Path::new(item).exists();
    if literal.clone().any(is_in_use) {
        literal.collect()
    } else {
        plain
    }
}

/// Returns the number of a text that consists of a number and `unit`.
fn number_before(typed: &str, unit: char) -> Option<f64> {
    let number = typed.strip_suffix(unit)?.trim_end().replace('_', "");
    let is_plain = number.starts_with(|first: char| first.is_ascii_digit());
    number.parse().ok().filter(|_| is_plain)
}

fn size_with_unit(typed: &str) -> Option<i64> {
    let (number, unit) = typed.split_at(typed.find(char::is_alphabetic)?);
    let unit_bytes: i64 = match unit.to_ascii_lowercase().as_str() {
        "b" | "bytes" => 1,
        "kib" | "ki" => 1 << 10,
        "mib" | "mi" => 1 << 20,
        "gib" | "gi" => 1 << 30,
        "tib" | "ti" => 1 << 40,
        "kb" => 1_000,
        "mb" => 1_000_000,
        "gb" => 1_000_000_000,
        "tb" => 1_000_000_000_000,
        _ => return None,
    };
    let number = number.trim_end().replace('_', "");
    let (whole, fraction) = number.split_once('.').unwrap_or((&number, ""));
    let digits = count(&format!("{whole}{fraction}")).ok()?;
    let divisor = 10_i64.checked_pow(fraction.len().try_into().ok()?)?;
    Some(digits.checked_mul(unit_bytes)? / divisor)
}

fn duration_with_unit(typed: &str) -> Option<i64> {
    // `jiff` would read `1,500s` as one and a half seconds.
    if typed.contains(',') {
        return None;
    }
    let span: Span = typed.replace(char::is_whitespace, " ").parse().ok()?;
    let duration = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    if duration.is_negative() || duration.subsec_nanos() % 1_000_000 != 0 {
        return None;
    }
    duration.as_millis().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_binary_or_decimal_units() {
        for (typed, bytes) in [
            ("1_000", 1_000),
            ("64MiB", 64 << 20),
            ("64 mb", 64_000_000),
            ("1.5Gi", 3 << 29),
        ] {
            assert_eq!(size(typed), Ok(bytes), "{typed}");
        }
        for wrong in [
            "64M",
            "MiB",
            "-0.5MiB",
            "1,5GiB",
            "1.000",
            "5s",
            "9999999999TiB",
        ] {
            assert!(size(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn durations_are_whole_milliseconds() {
        for (typed, millis) in [
            ("250", 250),
            ("250ms", 250),
            ("1.5 s", 1_500),
            ("1h30m", 5_400_000),
            ("2 days", 172_800_000),
        ] {
            assert_eq!(duration(typed), Ok(millis), "{typed}");
        }
        for wrong in [
            "-1", "-1s", "1,500s", "30.000", "1us", "1M", "1 month", "5MiB",
        ] {
            assert!(duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn unit_with_two_readings_is_refused_with_both() {
        for (error, readings) in [
            (size("64M"), ["MiB", "MB"]),
            (size("1.5 g"), ["GiB", "GB"]),
            (duration("1M"), ["minutes", "months"]),
            (duration("1.5 M"), ["minutes", "months"]),
        ] {
            let error = error.unwrap_err();
            assert!(error.contains("may mean"), "{error}");
            assert!(readings.iter().all(|word| error.contains(word)), "{error}");
        }
    }

    #[test]
    fn addresses_need_a_colon_and_a_port() {
        for (typed, expected) in [
            (":9000", "0.0.0.0:9000"),
            ("[::1]:1", "[::1]:1"),
            ("http://localhost:1/", "127.0.0.1:1"),
        ] {
            assert_eq!(address(typed).unwrap().to_string(), expected);
        }
        for wrong in [
            "9000",
            "localhost",
            "127.1:1",
            ":65536",
            "https://localhost:1",
        ] {
            assert!(address(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn lists_may_have_brackets_and_quotes() {
        for typed in [
            "a,b",
            " a, b, ",
            "\"a,b\"",
            "'a', 'b'",
            "'[\"a\",\"b\"]'",
            "a\nb\n",
        ] {
            assert_eq!(list(typed), ["a", "b"], "{typed}");
        }
    }
}
