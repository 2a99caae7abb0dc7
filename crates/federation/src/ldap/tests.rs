//! Tests without a directory. The round `openldap` of `make clients` has a real one.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{ManualClock, Secret, SystemClock, Tasks};
use cairn_types::time::Timestamp;
use tokio::net::TcpListener;

use super::directory::{group_filter, is_disabled, member_of, user_filter};
use super::{Ldap, LoginError, OUTAGE_GRACE, network};
use crate::LdapConfig;

fn config() -> LdapConfig {
    LdapConfig {
        url: "ldap://directory.test".to_owned(),
        insecure: true,
        user_base: "o=test".to_owned(),
        group_filter: "(|(member={dn})(memberUid={username}))".to_owned(),
        ..LdapConfig::default()
    }
}

/// Returns the client of a server that closes every connection.
async fn broken_directory() -> (Ldap, Arc<ManualClock>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ldap://{}", listener.local_addr().unwrap());
    Tasks::new().spawn(
        "accept",
        async move { while listener.accept().await.is_ok() {} },
    );
    let clock = ManualClock::new(Timestamp::from_millis(0));
    (
        Ldap::new(LdapConfig { url, ..config() }, clock.clone()).unwrap(),
        clock,
    )
}

#[test]
fn values_cannot_change_a_filter() {
    assert_eq!(
        user_filter(&config(), r"*)(\"),
        r"(&(uid=\2a\29\28\5c)(objectClass=person))"
    );
    assert_eq!(
        group_filter(&config(), "{dn}*", "cn={username})"),
        r"(|(member=cn={username}\29)(memberUid={dn}\2a))"
    );
}

#[test]
fn wrong_settings_are_named() {
    let check = |key, change: fn(&mut LdapConfig)| {
        let mut config = config();
        change(&mut config);
        let error = Ldap::new(config, SystemClock::shared()).err().unwrap();
        assert_eq!(error.setting, format!("ldap.{key}"));
    };
    check("url", |config| config.url = "ldap:directory".into());
    check("insecure", |config| config.url = "ldaps://a.test".into());
    check("bind_password_file", |config| {
        config.bind_dn = "cn=a".into();
    });
    check("user_base", |config| config.user_base.clear());
    check("user_filter", |config| {
        config.user_filter = "(uid=%s)".into();
    });
    check("group_filter", |config| {
        config.group_filter = "(cn=*)".into();
    });
    check("roles", |config| config.roles = vec!["staff".into()]);
}

#[tokio::test]
async fn empty_passwords_fail_without_the_directory_and_failures_are_limited() {
    let (ldap, clock) = broken_directory().await;
    let client = |host: u16| [0xfd00, 0, 0, 0, 0, 0, 0, host].into();
    let login = async |name, password| {
        ldap.login(name, Secret::new(password), client(9))
            .await
            .err()
            .unwrap()
    };
    for host in 0..4 {
        assert!(matches!(
            ldap.attempt("ann", "", network(client(host))).await,
            Ok(None)
        ));
        assert_eq!(login("ann", "password").await, LoginError::Unavailable);
    }
    assert_eq!(login("ann", "").await, LoginError::Rejected);
    assert_eq!(login("ANN", "password").await, LoginError::Throttled);
    clock.advance(Duration::from_mins(1));
    assert_eq!(login("ann", "password").await, LoginError::Unavailable);

    for name in 0..60 {
        let _ = ldap
            .attempt(&name.to_string(), "", network(client(1)))
            .await;
    }
    assert_eq!(login("bob", "password").await, LoginError::Throttled);
}

#[tokio::test]
async fn only_confirmed_users_outlast_an_outage_and_only_for_the_grace() {
    let (ldap, clock) = broken_directory().await;
    *ldap.check_of("1").result() = ldap.fresh_result(true);
    *ldap.check_of("2").result() = ldap.fresh_result(false);
    clock.advance(OUTAGE_GRACE);
    assert_eq!(ldap.confirm("ann", "1").await, Ok(()));
    assert_eq!(ldap.confirm("bob", "2").await, Err(LoginError::Rejected));
    assert_eq!(ldap.confirm("eve", "3").await, Err(LoginError::Unavailable));
    clock.advance(config().recheck_interval);
    assert_eq!(ldap.confirm("ann", "1").await, Err(LoginError::Unavailable));
}

#[test]
fn range_of_groups_is_not_taken_for_all_of_them() {
    for (attribute, count) in [("memberof", Some(1)), ("memberOf;range=0-1499", None)] {
        let entry = ldap3::SearchEntry {
            dn: String::new(),
            attrs: [(attribute.to_owned(), vec!["cn=a".to_owned()])].into(),
            bin_attrs: [].into(),
        };
        assert_eq!(member_of(&entry).ok().map(|groups| groups.len()), count);
    }
}

#[test]
fn account_counts_as_disabled_by_an_administrator_but_not_by_wrong_passwords() {
    for (attribute, value, expected) in [
        ("userAccountControl", "512", false),
        ("userAccountControl", "514", true),
        ("nsaccountlock", "FALSE", false),
        ("nsaccountlock", "TRUE", true),
        ("pwdAccountLockedTime", "20260101120000Z", false),
        ("pwdAccountLockedTime", "000001010000Z", true),
    ] {
        let entry = ldap3::SearchEntry {
            dn: String::new(),
            attrs: [(attribute.to_owned(), vec![value.to_owned()])].into(),
            bin_attrs: [].into(),
        };
        assert_eq!(is_disabled(&entry), expected, "{attribute} {value}");
    }
}
