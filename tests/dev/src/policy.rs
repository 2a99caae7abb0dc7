//! Policy documents for tests. Statements are written with single quotes and without their braces.

/// Returns a policy with these statements.
pub fn document<Statement: AsRef<str>>(statements: &[Statement]) -> String {
    let statements: Vec<_> = statements
        .iter()
        .map(|statement| format!("{{{}}}", statement.as_ref()))
        .collect();
    let statements = statements.join(",");
    format!("{{'Version':'2012-10-17','Statement':[{statements}]}}").replace('\'', "\"")
}

/// Returns a statement with the effect `Allow` or `Deny`. Further elements can be appended after a comma.
pub fn statement(effect: &str, action: &str, resource: &str) -> String {
    format!("'Effect':'{effect}','Action':'{action}','Resource':'{resource}'")
}

/// Returns an identity policy that allows one action.
pub fn allow(action: &str, resource: &str) -> String {
    document(&[statement("Allow", action, resource)])
}

/// Returns an identity policy that denies one action.
pub fn deny(action: &str, resource: &str) -> String {
    document(&[statement("Deny", action, resource)])
}

/// Returns a trust policy that lets a principal assume the role, also with tags and a source identity.
pub fn trust(principal_arn: &str) -> String {
    let actions = "['sts:AssumeRole','sts:TagSession','sts:SetSourceIdentity']";
    document(&[format!(
        "'Effect':'Allow','Principal':{{'AWS':'{principal_arn}'}},'Action':{actions}"
    )])
}

/// Returns the first `--policy-document` on a page of the manual, whose path is relative to `docs`.
///
/// # Panics
/// If the page has none.
pub fn from_manual(page: &str) -> String {
    let path = format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).expect("the page exists");
    let rest = text.split("--policy-document '").nth(1);
    let document = rest.and_then(|rest| rest.split('\'').next());
    document.expect("the page has a policy").to_owned()
}
