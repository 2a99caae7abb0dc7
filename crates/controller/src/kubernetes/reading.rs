//! Lists and watches of one kind of resources in all namespaces.

use std::time::Duration;

use http::{Method, StatusCode, header};
use serde::Deserialize;
use serde_json::Value;

use super::objects::Objects;
use super::{ApiError, ApiServer, REQUEST_TIMEOUT, Versioned, in_time, refusal};
use crate::resource::{API_VERSION, Item, Resource, Spec};

/// Number of resources per response.
const PAGE_LEN: usize = 100;

/// Maximum number of pages of a list, which also has the resources of other controllers and namespaces.
const PAGES_MAX: usize = 25_000;

/// Depth in a list's JSON at which its items begin.
const ITEM_DEPTH: usize = 2;

/// Changes after a resource version, until the API server ends the response.
pub(crate) struct Watch {
    events: Objects,
    /// Resource version from which another watch can continue.
    pub(crate) version: String,
}

/// Change that a watch reports.
pub(crate) enum Update<S> {
    Stored(Resource<S>),
    Deleted(Resource<S>),
}

#[derive(Deserialize)]
#[serde(tag = "type", content = "object", rename_all = "UPPERCASE")]
enum WatchEvent {
    Added(Item),
    Modified(Item),
    Deleted(Item),
    Bookmark(Versioned),
    Error(Failure),
}

#[derive(Deserialize)]
struct Failure {
    code: u16,
    #[serde(default)]
    message: String,
}

/// Part of a list. No field has a default, so that no other response can pass for an empty list.
#[derive(Deserialize)]
struct Page {
    kind: String,
    metadata: PageMetadata,
    /// Placeholders of the items.
    items: Vec<u8>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PageMetadata {
    resource_version: Option<String>,
    r#continue: Option<String>,
    remaining_item_count: Option<u64>,
}

impl ApiServer {
    /// Passes each resource of one snapshot to `add`, and returns the snapshot's resource version. Fails unless it has
    /// seen all.
    pub(crate) async fn list<S: Spec>(
        &self,
        mut add: impl FnMut(Resource<S>),
    ) -> Result<Option<String>, ApiError> {
        let first = format!("/apis/{API_VERSION}/{}?limit={PAGE_LEN}", S::PLURAL);
        let mut path = first.clone();
        for _ in 0..PAGES_MAX {
            let items = self.open(&path, ITEM_DEPTH, REQUEST_TIMEOUT).await?;
            let page = read_page(items, &mut add).await?;
            let Some(token) = page.r#continue else {
                return Ok(page.resource_version);
            };
            path = format!("{first}&continue={}", encode(&token));
        }
        Err(ApiError::Invalid(format!(
            "the list has more than {PAGES_MAX} pages"
        )))
    }

    /// Begins a watch that the API server ends after `period`. A connection that stays silent for longer fails.
    pub(crate) async fn watch<S: Spec>(
        &self,
        version: String,
        period: Duration,
    ) -> Result<Watch, ApiError> {
        let path = format!(
            "/apis/{API_VERSION}/{}?watch=true&allowWatchBookmarks=true&timeoutSeconds={}&resourceVersion={}",
            S::PLURAL,
            period.as_secs(),
            encode(&version)
        );
        let events = self.open(&path, 0, period + REQUEST_TIMEOUT).await?;
        Ok(Watch { events, version })
    }

    async fn open(
        &self,
        path: &str,
        object_depth: usize,
        idle_timeout: Duration,
    ) -> Result<Objects, ApiError> {
        let mut request = self.request(Method::GET, path, None).await?;
        request
            .headers_mut()
            .insert(header::HOST, self.client.host());
        let response = in_time(idle_timeout, self.client.open(request)).await?;
        let status = response.status();
        if status.is_success() {
            return Ok(Objects::new(
                response.into_body(),
                object_depth,
                idle_timeout,
            ));
        }
        let mut body = Objects::new(response.into_body(), 0, REQUEST_TIMEOUT);
        let details: Option<Value> = body.next().await.unwrap_or_default();
        let text = details.map_or_default(|details| details.to_string());
        Err(refusal(status, text.as_bytes()))
    }
}

impl Watch {
    /// Waits for the next change; `None` when the period is over.
    pub(crate) async fn next<S: Spec>(&mut self) -> Result<Option<Update<S>>, ApiError> {
        while let Some(event) = self.events.next::<WatchEvent>().await? {
            let update = match event {
                WatchEvent::Added(item) | WatchEvent::Modified(item) => {
                    Update::Stored(Resource::parse(item))
                }
                WatchEvent::Deleted(item) => Update::Deleted(Resource::parse(item)),
                WatchEvent::Bookmark(bookmark) => {
                    self.version = bookmark.metadata.resource_version;
                    continue;
                }
                WatchEvent::Error(Failure { code, message }) => {
                    return Err(ApiError::Refused {
                        status: StatusCode::from_u16(code)
                            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
                        message,
                        fields: Vec::new(),
                    });
                }
            };
            let (Update::Stored(resource) | Update::Deleted(resource)) = &update;
            self.version.clone_from(&resource.metadata.resource_version);
            return Ok(Some(update));
        }
        Ok(None)
    }
}

/// Passes the items of a page to `add`. The result has a token only if another page follows.
async fn read_page<S: Spec>(
    mut items: Objects,
    add: &mut impl FnMut(Resource<S>),
) -> Result<PageMetadata, ApiError> {
    let mut count = 0;
    while let Some(item) = items.next().await? {
        add(Resource::parse(item));
        count += 1;
    }
    let page: Page = items.frame()?;
    if page.kind.strip_suffix("List") != Some(S::KIND) || page.items.len() != count {
        return Err(ApiError::Invalid(format!("it is no list of {}", S::PLURAL)));
    }
    let mut metadata = page.metadata;
    metadata.r#continue.take_if(|token| token.is_empty());
    if metadata.r#continue.is_none() && metadata.remaining_item_count > Some(0) {
        return Err(ApiError::Invalid(
            "the list ends before its last item".to_owned(),
        ));
    }
    Ok(metadata)
}

fn encode(value: &str) -> String {
    form_urlencoded::byte_serialize(value.as_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kubernetes::objects::tests::objects;
    use crate::resource::bucket::Bucket;

    async fn token_after(page: &Value) -> Result<Option<String>, ApiError> {
        let items = objects(&page.to_string(), ITEM_DEPTH, 16);
        let metadata = read_page::<Bucket>(items, &mut drop).await?;
        Ok(metadata.r#continue)
    }

    #[tokio::test]
    async fn only_a_complete_page_ends_a_list() {
        let page =
            |metadata: Value| json!({"kind": "BucketList", "metadata": metadata, "items": []});
        for (token, expected) in [("", None), ("a", Some("a"))] {
            let read = token_after(&page(json!({"continue": token}))).await;
            assert_eq!(read.unwrap().as_deref(), expected);
        }
        for partial in [
            json!({}),
            json!({"kind": "Status", "metadata": {}, "items": []}),
            json!({"kind": "BucketList", "metadata": {}}),
            json!({"kind": "BucketList", "metadata": {}, "items": [{"spec": {}}]}),
            json!({"kind": "BucketList", "metadata": {}, "items": [0]}),
            page(json!({"remainingItemCount": 1})),
        ] {
            assert!(token_after(&partial).await.is_err(), "{partial}");
        }
    }

    #[tokio::test]
    async fn watch_continues_after_its_last_event_and_fails_with_an_error() {
        let metadata = json!({"namespace": "web", "name": "photos", "uid": "u", "resourceVersion": "7", "generation": 1, "creationTimestamp": "t"});
        let events = [
            json!({"type": "DELETED", "object": {"metadata": metadata}}),
            json!({"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "9"}}}),
            json!({"type": "ERROR", "object": {"kind": "Status", "code": 410}}),
        ];
        let mut watch = Watch {
            events: objects(&events.map(|event| event.to_string()).join("\n"), 0, 16),
            version: "1".to_owned(),
        };
        assert!(matches!(
            watch.next::<Bucket>().await,
            Ok(Some(Update::Deleted(_)))
        ));
        assert_eq!(watch.version, "7");
        assert!(
            watch
                .next::<Bucket>()
                .await
                .is_err_and(|error| error.is_expired())
        );
        assert_eq!(watch.version, "9");
    }
}
