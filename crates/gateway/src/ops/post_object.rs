//! `PostObject`: upload of an object with an HTML form.

use cairn_s3::code::Code;
use cairn_s3::form::{
    FormFile, LengthRange, PostPolicy, PostResponse, PostUpload, boundary, read_form,
};
use cairn_s3::input::PutObjectInput;
use cairn_s3::operations::Operation;
use cairn_s3::query::Query;
use cairn_s3::route::{RequestTarget, Route};
use http::header;
use http::request::Parts;

use super::{OperationContext, OperationResult, put_object, with_index};
use crate::Gateway;
use crate::api_error::ApiError;
use crate::authenticate::Authenticated;
use crate::request_body::RequestBody;
use crate::request_url::request_url;
use crate::upload_body::UploadBodyError;

/// Upload form whose fields have been parsed and checked against its POST policy. The file has not been read
/// yet.
#[derive(Debug)]
pub(crate) struct Form {
    response: PostResponse,
    file: FormFile<RequestBody>,
}

impl Form {
    /// Returns the request's body, which has the rest of the file.
    pub(crate) const fn body_mut(&mut self) -> &mut RequestBody {
        self.file.body_mut()
    }
}

/// Reads the fields of a form and authenticates the caller. Then rewrites the request's head as a
/// `PutObject`, taking the key and the headers from the form's fields. HTTP headers that could stand in for a
/// form field are removed, because the form's signature does not cover them.
pub(crate) async fn open(
    gateway: &Gateway,
    parts: &mut Parts,
    route: &mut Route,
    body: RequestBody,
) -> Result<(Authenticated, Form), ApiError> {
    let content_type = parts.headers.get(header::CONTENT_TYPE);
    let content_type = content_type.and_then(|value| value.to_str().ok());
    let boundary = boundary(content_type.unwrap_or_default())?;
    let read = read_form(body, &boundary).await;
    let (fields, file) = read.map_err(UploadBodyError::from)?;
    let upload = PostUpload::parse(&fields, gateway.config.compatibility.dialect())?;
    let bucket = route.target.bucket().ok_or(Code::InvalidBucketName)?;
    let authenticated = gateway.authenticate_form(parts, &fields).await?;
    let range = match fields.get("policy") {
        Some(policy) => {
            let now = gateway.clock.now();
            PostPolicy::parse(policy)?.check(&fields, bucket.as_str(), now)?
        }
        None => LengthRange::default(),
    };
    route.target = RequestTarget::Object(bucket.clone(), upload.key);
    // From here on, the request is handled as a `PutObject`.
    route.operation = Operation::PutObject;
    route.query = Query::default();
    let unsigned_headers: Vec<_> = parts
        .headers
        .keys()
        .filter(|name| {
            let name = name.as_str();
            name.starts_with("x-amz-")
                || name.starts_with("content-")
                || matches!(name, "cache-control" | "expires")
        })
        .cloned()
        .collect();
    for name in unsigned_headers {
        parts.headers.remove(name);
    }
    parts.headers.extend(upload.headers);
    let form = Form {
        response: upload.response,
        file: file.within(range),
    };
    Ok((authenticated, form))
}

/// Stores the file of a form like the body of a `PutObject`. The form's fields determine whether the response
/// is a plain success status or a redirect.
pub(crate) async fn serve(context: OperationContext<'_>, form: Form) -> OperationResult {
    let input = context.parse_write(PutObjectInput::of_form).await?;
    let bucket = input.bucket.clone();
    let key = input.key.clone();
    let (stored, put_response) = put_object::store(context, input, form.file).await?;
    let url = request_url(context.parts);
    let etag = &stored.value.etag;
    let response = form.response.stored(&url, &bucket, &key, etag);
    // Adds the headers that a `PutObject` response would have, such as the version id.
    let (mut head, body) = response.into_parts();
    for (name, value) in put_response.headers() {
        head.headers.entry(name).or_insert(value.clone());
    }
    let response = http::Response::from_parts(head, body);
    Ok(with_index(stored.index, response))
}
