//! Opening targets with valid and invalid settings. No test here connects to a server.

use crate::tests::open;

/// Settings, and the start of their error.
const MISTAKES: &str = "\
    url=http://h.invalid/hush => type must be one of webhook, kafka
    type=webhook => url must be http[s]://
    type=webhook url=ftp://h.invalid/hush => url must be http[s]://
    type=webhook url=http://h.invalid:99999/hush => url must be http[s]://
    type=webhook url=http://me:hush@h.invalid => url must not contain credentials
    type=webhook url=http://a.invalid/,http://b.invalid/ => url must be one URL
    type=webhook url=http://h.invalid ca_file=ca => ca_file needs a url with TLS
    type=webhook url=https://h.invalid cert_file=c => key_file must be set together
    type=webhook url=http://h.invalid topic=t => topic does not apply
    type=webhook url=http://h.invalid batch_size=0 => batch_size must be
    type=webhook url=http://h.invalid batch_size=1001 => batch_size must be
    type=webhook url=http://h.invalid accounts=default,12 => accounts must be
    type=webhook url=http://h.invalid username=me => password_file must be set together
    type=webhook url=http://h.invalid username=me password_file=p token_file=t => token_file must not
    type=webhook url=http://h.invalid token_file=hush => token_file cannot be used
    type=webhook url=http://h.invalid token_file=/dev/null => token_file must name a file with one line
    type=webhook url=https://h.invalid ca_file=/dev/null => ca_file cannot be used
    type=kafka url=kafka://h.invalid => topic must be set
    type=kafka url=kafka://h.invalid/t => url must be kafka
    type=kafka url=kafka://h.invalid topic=a/b => topic must be at most 249
    type=kafka url=kafka://h.invalid topic=t sasl_mechanism=gssapi => sasl_mechanism must be
    type=nats url=nats://h.invalid subject=a.> => subject must be
    type=amqp url=amqp://h.invalid routing_key=k => username or cert_file
    type=mqtt url=mqtt://h.invalid topic=a/# => topic must be
    type=redis url=redis://h.invalid/first stream=s => url must be redis
    type=postgresql url=postgres://h.invalid/d?password=hush => url must be postgresql
    type=postgresql url=postgres://h.invalid/d username=me table=t\"; => table must be
    type=sqs url=http://h.invalid/1/%ff => url must be http[s]://
    type=sqs url=http://h.invalid/1/q access_key=ä => access_key must be";

#[test]
fn mistakes_name_their_setting_and_show_no_secret() {
    for line in MISTAKES.lines() {
        let (typed, expected) = line.split_once(" => ").unwrap();
        let error = open(typed).unwrap_err().to_string();
        let expected = format!("events.targets.my-hook.{expected}");
        assert!(
            error.starts_with(&expected) && !error.contains("hush"),
            "{typed}: {error}"
        );
    }
}

#[test]
fn only_listed_accounts_may_use_a_target() {
    for (accounts, expected) in [
        ("", [true, false, false]),
        ("111111111111", [false, true, false]),
        ("default,222222222222", [true, false, true]),
        ("*", [true; 3]),
    ] {
        let target = open(&format!(
            "type=webhook url=http://h.invalid accounts={accounts}"
        ))
        .unwrap();
        let callers = [None, Some("111111111111"), Some("222222222222")];
        assert_eq!(callers.map(|account| target.is_open_to(account)), expected);
    }
}
