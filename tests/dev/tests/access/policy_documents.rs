//! Bucket policies as people write them: with mistakes, and in the encodings of their editors.

use super::{ALLOW_ALL, TeamServer, allow_if, assert_error, put_policy, setting};

fn allow(kind: &str, name: &str) -> String {
    format!("'Effect': 'Allow', 'Principal': {{'{kind}': '{name}'}}")
}

#[test]
fn key_that_never_has_a_value_is_rejected_by_name() {
    let team = TeamServer::start(&[]);
    for key in [
        "aws:SourceIps",
        "aws:SourceVpce",
        "aws:PrincipalOrgID",
        "aws:PrincipalTags/team",
        "aws:MultiFactorAuthPresent",
        "s3:DataAccessPointArn",
        "s3:prefixes",
    ] {
        let put = put_policy(&[&allow_if("StringNotEquals", key, "x")]);
        assert_error(&team.send("ann", put), "MalformedPolicy", key);
    }
    let in_condition = put_policy(&[&allow_if("StringLike", "s3:prefix", "${aws:usrname}")]);
    let text = String::from_utf8(put_policy(&[ALLOW_ALL]).body.to_vec()).unwrap();
    let in_resource = setting("PUT", "policy").body(text.replace("/*", "/${aws:usrname}"));
    for put in [in_condition, in_resource] {
        assert_error(&team.send("ann", put), "MalformedPolicy", "aws:usrname");
    }
    assert_eq!(team.readers(), ["ann"]);
}

#[test]
fn principal_matches_a_user_or_is_rejected() {
    let team = TeamServer::start(&[]);
    for (kind, name, reader) in [
        ("AWS", "arn:aws:iam:::user/ben", "ben"),
        ("CanonicalUser", "ben", "ben"),
        ("AWS", "arn:aws:iam:::user/cleo", "cleo"),
        ("AWS", "arn:aws:iam::research:user/cleo", "cleo"),
        ("AWS", "arn:aws:iam::research:root", "cleo"),
    ] {
        team.set_policy(&[&allow(kind, name)]);
        assert_eq!(team.readers(), ["ann", reader], "{name}");
    }
    for (kind, name) in [
        ("AWS", "arn:aws:iam::123456789012:user/ben"),
        ("AWS", "arn:aws:iam:::user/Ben"),
        ("AWS", "arn:aws:iam:::role/ben"),
        ("AWS", "123456789012"),
        ("CanonicalUser", "dora"),
        ("Service", "cloudfront.amazonaws.com"),
        ("Federated", "accounts.example.com"),
    ] {
        let response = team.send("ann", put_policy(&[&allow(kind, name)]));
        assert_error(&response, "MalformedPolicy", name);
    }
    let response = team.send("ann", put_policy(&[&allow("AWS", "ben")]));
    assert_error(&response, "MalformedPolicy", "arn:aws:iam:::user/ID");
}

#[test]
fn policy_may_name_a_new_user_at_once_and_outlives_that_user() {
    let team = TeamServer::start(&[]);
    assert!(
        team.server
            .admin(&["user", "create", "--standalone", "dora"])
            .status
            .success()
    );
    team.set_policy(&[
        &allow("CanonicalUser", "dora"),
        &allow("CanonicalUser", "ben"),
    ]);
    assert!(
        team.server
            .admin(&["user", "delete", "dora"])
            .status
            .success()
    );
    assert_eq!(team.readers(), ["ann", "ben"]);
}

#[test]
fn policy_is_decoded_or_its_mistake_is_located() {
    let team = TeamServer::start(&[]);
    let put = |bytes: Vec<u8>| team.send("ann", setting("PUT", "policy").body(bytes));
    let plain = put_policy(&[ALLOW_ALL]).body;
    let marked = format!("\u{feff}{}", String::from_utf8_lossy(&plain));
    for bytes in [
        marked.clone().into_bytes(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ] {
        assert_eq!(put(bytes).status, 204);
        assert_eq!(team.send("ann", setting("GET", "policy")).body, plain);
        assert!(team.readers().contains(&"anonymous"));
    }
    for (bytes, message) in [
        (
            "{\r\n\"Id\": \"é\",}".as_bytes(),
            "line 2, column 11: trailing comma",
        ),
        (b"{\n  'Id': 1}", "line 2, column 3"),
        ("{“Id”: 1}".as_bytes(), "typographic quotes"),
        (
            b"{\"Id\": \"\xe9\"}",
            "line 1, column 9: the text is not UTF-8",
        ),
    ] {
        assert_error(&put(bytes.to_vec()), "MalformedPolicy", message);
    }
}
