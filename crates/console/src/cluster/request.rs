//! Page that explains one slow or failed request, found by its id.

use askama::Template;
use cairn_admin::requests::{self, GatewayRequest, KeptRequests, RequestSearch, meaning};
use cairn_admin_api::units::Micros;

use super::labels;
use crate::layout::{Layout, MenuItem};
use crate::text::activity as words;
use crate::{Command, Context, PageError, Response, format, text};

/// Maximum number of characters of an id that are searched for.
const ID_LEN_MAX: usize = 64;

#[derive(Template)]
#[template(path = "cluster/request.html")]
struct RequestPage<'a> {
    id: &'a str,
    kept: &'a KeptRequests,
    found: Option<Explanation<'a>>,
}

/// Texts about a request that is kept.
struct Explanation<'a> {
    traced: &'a GatewayRequest,
    advice: Option<&'static str>,
    /// Labels with their values, which may be empty.
    facts: [(&'static str, String); 9],
    phases: Vec<PhaseRow>,
}

struct PhaseRow {
    activity: String,
    time: Micros,
    share: String,
}

impl<'a> Explanation<'a> {
    fn new(traced: &'a GatewayRequest, slow_threshold_ms: u64) -> Self {
        let request = &traced.request;
        let address = request.client.map(|client| client.to_string());
        let target = format!("{} {}", request.operation, traced.target());
        let phases = traced.phases().into_iter();
        let phases = phases.map(|(phase, time_us)| PhaseRow {
            activity: labels::sentence(meaning(phase)).replace('.', ""),
            time: Micros(time_us),
            share: format::percent(time_us, request.duration_us),
        });
        Self {
            traced,
            advice: traced.advice(slow_threshold_ms),
            facts: [
                (words::request(), target),
                (words::status(), traced.outcome()),
                (words::error(), request.message.clone().unwrap_or_default()),
                (words::user(), traced.user().to_owned()),
                (words::address(), address.unwrap_or_default()),
                (
                    words::program(),
                    request.user_agent.clone().unwrap_or_default(),
                ),
                (words::received(), format::size(request.received_bytes)),
                (words::sent(), format::size(request.sent_bytes)),
                (words::gateway(), traced.gateway.clone()),
            ],
            phases: phases.collect(),
        }
    }
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let typed = context.query("id").trim();
    let id: String = typed.chars().take(ID_LEN_MAX).collect();
    let search = RequestSearch {
        id: Some(id.clone()),
        ..RequestSearch::default()
    };
    let kept: &KeptRequests = &context.admin(requests::PATH, &search).await?;
    let found = kept.found.as_ref();
    let page = RequestPage {
        id: &id,
        kept,
        found: found.map(|traced| Explanation::new(traced, kept.slow_threshold_ms)),
    };
    Layout::new(MenuItem::Activity, words::request())
        .render(context, &page)
        .await
}
