//! gRPC services behind a function pointer.
//!
//! A generated server is generic, so its codecs would be compiled in each crate that adds it to a router, with that
//! crate's level of optimization. The crate that implements a service boxes it instead.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::{Service, ServiceExt as _};

type Reply = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

/// Service with the name and the behaviour of `S`.
pub struct BoxedService<S> {
    call: Arc<dyn Fn(http::Request<Body>) -> Reply + Send + Sync>,
    name: PhantomData<fn() -> S>,
}

impl<S> BoxedService<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>,
    S: Clone + Send + Sync + 'static,
    S::Future: Send,
{
    /// Boxes a service. Each call then costs one more allocation.
    pub fn new(service: S) -> Self {
        Self {
            call: Arc::new(move |request| service.clone().oneshot(request).boxed()),
            name: PhantomData,
        }
    }
}

impl<S> Service<http::Request<Body>> for BoxedService<S> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Reply;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Reply {
        (self.call)(request)
    }
}

impl<S: NamedService> NamedService for BoxedService<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Clone for BoxedService<S> {
    fn clone(&self) -> Self {
        Self {
            call: Arc::clone(&self.call),
            name: PhantomData,
        }
    }
}
