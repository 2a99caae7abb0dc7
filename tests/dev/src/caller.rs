//! Blocking client of S3, IAM and STS for one user or session. Its methods panic if the connection fails, and
//! those that set something up also if the server refuses.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::client::S3Client;
use crate::connection::{Connection, Response};
use crate::policy;
use crate::request::Request;
use crate::sign::{Signer, SigningTime, encode_query};

/// Credentials, and the endpoint that they are used at.
#[derive(Clone, Debug)]
pub struct Caller {
    /// Address of the S3 endpoint.
    pub address: SocketAddr,
    /// Key pair and region.
    pub signer: Signer,
    /// Session token of temporary credentials.
    pub token: Option<String>,
}

impl Caller {
    /// Creates a caller without a session token.
    pub fn new(address: SocketAddr, signer: Signer) -> Self {
        Self {
            address,
            signer,
            token: None,
        }
    }

    /// Returns the same caller at another gateway.
    #[must_use]
    pub fn at(&self, address: SocketAddr) -> Self {
        Self {
            address,
            ..self.clone()
        }
    }

    /// Returns a caller at the same endpoint with another key pair and no token.
    #[must_use]
    pub fn with_key(&self, access_key: &str, secret_key: &str) -> Self {
        let signer = Signer {
            access_key: access_key.to_owned(),
            secret_key: secret_key.to_owned(),
            region: self.signer.region.clone(),
        };
        Self::new(self.address, signer)
    }

    /// Returns a caller with the credentials in a response of `CreateAccessKey` or of STS.
    #[must_use]
    #[track_caller]
    pub fn with_credentials(&self, issued: &Response) -> Self {
        Self {
            token: crate::xml::text(&issued.body, "SessionToken"),
            ..self.with_key(
                &issued.field("AccessKeyId"),
                &issued.field("SecretAccessKey"),
            )
        }
    }

    /// Returns an asynchronous S3 client with these credentials.
    pub fn client(&self) -> S3Client {
        S3Client::new(self.address.to_string(), self.signer.clone()).with_token(self.token.clone())
    }

    /// Adds the token and a signature to the headers of a request.
    pub fn sign(&self, request: Request) -> Request {
        self.with_token(request)
            .signed(&self.signer, &self.address.to_string())
    }

    /// Adds the token, and the key pair for HTTP Basic authentication.
    pub fn with_basic(&self, request: Request) -> Request {
        let pair = format!("{}:{}", self.signer.access_key, self.signer.secret_key);
        self.with_token(request)
            .header("authorization", format!("Basic {}", STANDARD.encode(pair)))
    }

    /// Adds the token and a signature to the query of a request.
    pub fn presign(&self, mut request: Request) -> Request {
        if let Some(token) = &self.token {
            request = request.query("X-Amz-Security-Token", token);
        }
        let host = self.address.to_string();
        request.presigned(&self.signer, &host, SigningTime::now(), "600")
    }

    /// Creates a signed form that uploads a small object. Its boundary is `boundary`.
    pub fn upload_form(&self, bucket: &str, key: &str) -> Request {
        self.upload_form_with(bucket, key, &[])
    }

    /// Like [`Self::upload_form`], with further fields.
    pub fn upload_form_with(
        &self,
        bucket: &str,
        key: &str,
        further: &[(String, String)],
    ) -> Request {
        let now = SigningTime::now();
        let mut fields = vec![
            ("key", key.to_owned()),
            ("x-amz-algorithm", "AWS4-HMAC-SHA256".to_owned()),
            ("x-amz-credential", self.signer.form_signature(now, "").1),
            ("x-amz-date", now.stamp()),
        ];
        fields.extend(
            self.token
                .clone()
                .map(|token| ("x-amz-security-token", token)),
        );
        fields.extend(
            further
                .iter()
                .map(|(name, value)| (name.as_str(), value.clone())),
        );
        let conditions = fields
            .iter()
            .map(|(name, value)| format!(r#"{{"{name}":"{value}"}}"#));
        let policy = STANDARD.encode(format!(
            r#"{{"expiration":"2090-01-01T00:00:00Z","conditions":[{{"bucket":"{bucket}"}},{}]}}"#,
            conditions.collect::<Vec<_>>().join(",")
        ));
        fields.extend([
            (
                "x-amz-signature",
                self.signer.form_signature(now, &policy).0,
            ),
            ("policy", policy),
            ("file", "content".to_owned()),
        ]);
        let start = "--boundary\r\nContent-Disposition: form-data; name=\"";
        let pieces = fields
            .iter()
            .flat_map(|(name, value)| [start, name, "\"\r\n\r\n", value, "\r\n"]);
        Request::new("POST", format!("/{bucket}"))
            .header("content-type", "multipart/form-data; boundary=boundary")
            .body(pieces.collect::<String>() + "--boundary--\r\n")
    }

    /// Signs a request in its headers and sends it.
    pub fn send(&self, request: Request) -> Response {
        self.send_as_is(self.sign(request))
    }

    /// Sends a request without signing it. Only sets `Host` and `Content-Length`.
    pub fn send_as_is(&self, request: Request) -> Response {
        let len = request.body.len().to_string();
        let request = request.host(&self.address.to_string());
        Connection::connect(self.address).exchange(&request.with("content-length", len))
    }

    /// Calls an action of IAM.
    pub fn iam(&self, action: &str, parameters: &[(&str, &str)]) -> Response {
        self.send(query_request("iam", action, parameters))
    }

    /// Calls an action of STS.
    pub fn sts(&self, action: &str, parameters: &[(&str, &str)]) -> Response {
        self.send(query_request("sts", action, parameters))
    }

    /// Returns the caller's ARN, as `GetCallerIdentity` reports it.
    #[track_caller]
    pub fn arn(&self) -> String {
        self.sts("GetCallerIdentity", &[]).field("Arn")
    }

    /// Creates an IAM user with an access key and without permissions.
    #[must_use]
    #[track_caller]
    pub fn create_user(&self, name: &str) -> Self {
        self.iam("CreateUser", &[("UserName", name)]).ok();
        self.with_credentials(&self.iam("CreateAccessKey", &[("UserName", name)]))
    }

    /// Creates a role without permissions that `trusted` may assume. Returns the role's ARN.
    #[track_caller]
    pub fn create_role(&self, name: &str, trusted: &Self) -> String {
        let trust = policy::trust(&trusted.arn());
        let parameters = [("RoleName", name), ("AssumeRolePolicyDocument", &trust)];
        self.iam("CreateRole", &parameters).field("Arn")
    }

    /// Creates a managed policy, and returns its ARN.
    #[track_caller]
    pub fn create_policy(&self, name: &str, document: &str) -> String {
        let parameters = [("PolicyName", name), ("PolicyDocument", document)];
        self.iam("CreatePolicy", &parameters).field("Arn")
    }

    /// Sets the inline policy named `inline`. `kind` is `User`, `Group` or `Role`.
    #[track_caller]
    pub fn put_policy(&self, kind: &str, name: &str, document: &str) {
        let parameters = [
            (&*format!("{kind}Name"), name),
            ("PolicyName", "inline"),
            ("PolicyDocument", document),
        ];
        self.iam(&format!("Put{kind}Policy"), &parameters).ok();
    }

    /// Sets the policy of a bucket.
    #[track_caller]
    pub fn put_bucket_policy(&self, bucket: &str, document: &str) {
        let request = Request::new("PUT", format!("/{bucket}")).query("policy", "");
        self.send(request.body(document.to_owned())).ok();
    }

    /// Starts a session named `session`. `further` has other parameters of `AssumeRole`, such as `Policy`.
    #[must_use]
    #[track_caller]
    pub fn assume_role(&self, role_arn: &str, further: &[(&str, &str)]) -> Self {
        let parameters = [("RoleArn", role_arn), ("RoleSessionName", "session")];
        self.with_credentials(&self.sts("AssumeRole", &[&parameters, further].concat()))
    }

    fn with_token(&self, request: Request) -> Request {
        match &self.token {
            Some(token) => request.with("x-amz-security-token", token),
            None => request,
        }
    }
}

/// Creates a request for the service `iam`, `sns` or `sts` as SDKs send it: a POST with a form.
pub fn query_request(service: &'static str, action: &str, parameters: &[(&str, &str)]) -> Request {
    let version = match service {
        "iam" => "2010-05-08",
        "sns" => "2010-03-31",
        _ => "2011-06-15",
    };
    let form: Vec<_> = [("Action", action), ("Version", version)]
        .iter()
        .chain(parameters)
        .map(|&(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    Request::new("POST", "/")
        .service(service)
        .header(
            "content-type",
            "application/x-www-form-urlencoded; charset=utf-8",
        )
        .body(encode_query(&form))
}
