//! Minimal S3 server in memory, with faults that real servers cannot be made to show.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use cairn_policy::SecretKey;
use cairn_remote::HttpClient;
use cairn_runtime::Tasks;
use http::request::Parts;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};

use crate::{Bucket, Credentials, Endpoint};

pub(super) struct Server {
    pub(super) http: HttpClient,
    pub(super) bucket: Bucket,
    contents: Arc<Mutex<Contents>>,
}

#[derive(Default)]
pub(super) struct Contents {
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    /// Bytes of the open upload of each key.
    pub(super) uploads: BTreeMap<String, Vec<u8>>,
    pub(super) connections: usize,
    /// Body of a response with the status 200 that replaces the completion of uploads, or comes from STS.
    pub(super) false_completion: Option<&'static str>,
}

impl Server {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let http = HttpClient::new(endpoint.parse().unwrap(), Path::new("")).unwrap();
        let contents = Arc::<Mutex<Contents>>::default();
        let tasks = Tasks::new();
        let served = Arc::clone(&contents);
        tasks.clone().spawn("accept", async move {
            while let Ok((stream, _)) = listener.accept().await {
                served.lock().unwrap().connections += 1;
                tasks.spawn("serve", serve(stream, Arc::clone(&served)));
            }
        });
        let endpoint = Endpoint {
            http: http.clone(),
            region: "region".to_owned(),
            credentials: Credentials::fixed("key", SecretKey::new("secret")),
        };
        Self {
            bucket: Bucket::new(endpoint.client(), "bucket".to_owned(), String::new()),
            http,
            contents,
        }
    }

    pub(super) fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap()
    }
}

async fn serve(stream: TcpStream, contents: Arc<Mutex<Contents>>) {
    let service = service_fn(|request: Request<Incoming>| async {
        let (head, body) = request.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let mut contents = contents.lock().unwrap();
        let (status, body) = match contents.apply(&head, &body) {
            // As in a bucket of AWS with a default retention.
            _ if head.method == "PUT" && !head.headers.contains_key("content-md5") => {
                (400, Vec::new())
            }
            Some(body) => (200, body),
            None => (404, "<Code>NoSuchKey</Code>".into()),
        };
        let response = Response::builder().status(status).header("etag", "\"1\"");
        let response = response.header("content-length", body.len());
        response.body(Full::new(Bytes::from(body)))
    });
    let serving = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    serving.await.ok();
}

impl Contents {
    /// Returns the body of the response; `None` if the object or upload does not exist.
    fn apply(&mut self, head: &Parts, body: &[u8]) -> Option<Vec<u8>> {
        let key = head.uri.path().trim_start_matches("/bucket/").to_owned();
        match (head.method.as_str(), head.uri.query()) {
            ("PUT", None) => drop(self.objects.insert(key, body.to_vec())),
            ("PUT", Some(_)) => self.uploads.get_mut(&key)?.extend(body),
            ("DELETE", None) => drop(self.objects.remove(&key)),
            ("DELETE", Some(_)) => drop(self.uploads.remove(&key)),
            ("POST", Some("uploads")) => {
                self.uploads.insert(key, Vec::new());
                return Some("<UploadId>1</UploadId>".into());
            }
            ("POST", _) => match self.false_completion {
                Some(body) => return Some(body.into()),
                None => self.objects.extend(self.uploads.remove_entry(&key)),
            },
            (_, Some(_)) => {
                let entry = |key| format!("<Key>{key}</Key><UploadId>1</UploadId>");
                let entries: Vec<_> = self.uploads.keys().map(entry).collect();
                return Some((entries.concat() + "<IsTruncated>false</IsTruncated>").into());
            }
            (_, None) => {
                let mut object = self.objects.get(&key)?.clone();
                if let Some(range) = head.headers.get("range") {
                    let (first, last) = range
                        .to_str()
                        .ok()?
                        .strip_prefix("bytes=")?
                        .split_once('-')?;
                    object.truncate(last.parse::<usize>().unwrap() + 1);
                    object.drain(..first.parse::<usize>().unwrap());
                }
                return Some(object);
            }
        }
        Some(Vec::new())
    }
}
