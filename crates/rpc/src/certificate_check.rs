//! Middleware that checks the caller's certificate for every call of every service.

use std::future::{Ready, ready};
use std::task::{Context, Poll};

use futures::future::Either;
use tower::{Layer, Service};

use crate::socket::ConnectionInfo;

/// Middleware that refuses calls that the certificate of their connection does not permit. Calls without TLS
/// pass.
#[derive(Debug, Clone, Copy)]
pub struct CertificateLayer;

/// Service that checks calls and passes them on to `next`. Created by [`CertificateLayer`].
#[derive(Debug, Clone)]
pub struct CertificateService<S> {
    next: S,
}

impl<S> Layer<S> for CertificateLayer {
    type Service = CertificateService<S>;

    fn layer(&self, next: S) -> Self::Service {
        CertificateService { next }
    }
}

impl<S, B, R> Service<http::Request<B>> for CertificateService<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>>,
    R: Default,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<S::Response, S::Error>>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.next.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let connection = request.extensions().get::<ConnectionInfo>();
        match connection.map(|connection| connection.check_call(request.headers())) {
            None | Some(Ok(())) => Either::Left(self.next.call(request)),
            Some(Err(status)) => Either::Right(ready(Ok(status.into_http()))),
        }
    }
}
