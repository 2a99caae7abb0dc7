//! Actions on OIDC providers. None of them contacts the provider.

use cairn_identity::{Limits, OidcProvider, Transaction};

use super::entities::{self, Resource, Selector};
use super::scope::Scope;
use super::{Result, tags};
use crate::query::{Alphabet, ErrorCode, QueryError, Reply, Rule, write_list};

const URL: Rule = Rule::new(1, 255, Alphabet::Graphic);
const CLIENT_ID: Rule = Rule::new(1, 255, Alphabet::Printable);
const THUMBPRINT: Rule = Rule::new(40, 40, Alphabet::Word(""));

impl Resource for OidcProvider {
    const NOUN: &'static str = "OpenIDConnectProvider";
    const SELECTOR: Selector = Selector::Arn("OpenIDConnectProviderArn");
}

pub(super) fn create(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let (url, name) = url_and_name(scope)?;
    // A stored provider would take precedence, and so change which tokens the existing roles accept.
    let configured = &scope.identities.config().configured_providers;
    if configured
        .iter()
        .any(|other| other.eq_ignore_ascii_case(name))
    {
        let message =
            format!("Provider with url {url} already exists in the server's configuration.");
        return Err(QueryError::new(ErrorCode::EntityAlreadyExists, message));
    }
    let mut provider = OidcProvider {
        url: url.to_owned(),
        thumbprints: thumbprints(scope)?,
        ..transaction.create(scope.account(), name, "/")
    };
    for id in scope
        .params
        .list("ClientIDList", Limits::CLIENT_IDS, CLIENT_ID)?
    {
        entities::insert(&mut provider.client_ids, id);
    }
    tags::add_requested(scope, &mut provider)?;
    let reply = Reply::new(|xml| {
        xml.text("OpenIDConnectProviderArn", &scope.directory.arn(&provider));
        tags::write(xml, &provider.entity.tags);
    });
    transaction.put(provider)?;
    Ok(reply)
}

pub(super) fn get(scope: &Scope<'_>) -> Result {
    let provider = scope.existing::<OidcProvider>()?;
    let url = match provider.url.strip_prefix("https://") {
        Some(rest) if !scope.dialect.reports_provider_url_with_scheme() => rest,
        _ => &provider.url,
    };
    Ok(Reply::new(|xml| {
        xml.text("Url", url);
        entities::write_texts(xml, "ClientIDList", &provider.client_ids);
        entities::write_texts(xml, "ThumbprintList", &provider.thumbprints);
        entities::write_time(xml, "CreateDate", provider.entity.created_ms);
        tags::write(xml, &provider.entity.tags);
    }))
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "the table of actions needs one signature"
)]
pub(super) fn list(scope: &Scope<'_>) -> Result {
    let providers = scope.directory.list::<OidcProvider>(scope.account(), None);
    Ok(Reply::new(|xml| {
        write_list(
            xml,
            "OpenIDConnectProviderList",
            providers,
            |xml, provider| xml.text("Arn", &scope.directory.arn(provider)),
        );
    }))
}

pub(super) fn add_client_id(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let id = scope.params.required("ClientID", CLIENT_ID)?;
    entities::edit(scope, transaction, |provider: &mut OidcProvider| {
        entities::insert(&mut provider.client_ids, id);
        Ok(())
    })
}

pub(super) fn remove_client_id(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let id = scope.params.required("ClientID", CLIENT_ID)?;
    entities::edit(scope, transaction, |provider: &mut OidcProvider| {
        provider.client_ids.retain(|own| own != id);
        Ok(())
    })
}

pub(super) fn update_thumbprints(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    scope.params.require_list("ThumbprintList")?;
    entities::edit(scope, transaction, |provider: &mut OidcProvider| {
        provider.thumbprints = thumbprints(scope)?;
        Ok(())
    })
}

/// Returns the issuer URL of a new provider, and the name that it has in ARNs.
pub(super) fn url_and_name<'a>(scope: &Scope<'a>) -> Result<(&'a str, &'a str)> {
    let url = scope.params.required("Url", URL)?;
    let name = cairn_federation::provider_name(url).map_err(|error| {
        QueryError::new(ErrorCode::InvalidInput, format!("Invalid Url: {error}"))
    })?;
    Ok((url, name))
}

fn thumbprints(scope: &Scope<'_>) -> Result<Vec<String>> {
    let list = scope
        .params
        .list("ThumbprintList", Limits::THUMBPRINTS, THUMBPRINT)?;
    Ok(list.into_iter().map(str::to_owned).collect())
}
