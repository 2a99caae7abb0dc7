//! The IAM API behind the gateway. The tests of `cairn-identity-api` cover the single actions.

mod access_keys;
mod delegation;
mod entities;
mod policies;
#[path = "../../../crates/identity-api/tests/iam/script.rs"]
mod script;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};

use self::script::{call, expand, listed, run, texts};

/// Server in memory, with its root user.
struct IamServer {
    root: Caller,
    server: Server,
    _scratch: Scratch,
}

impl IamServer {
    fn start() -> Self {
        let scratch = Scratch::new("iam");
        let server = Server::start(&Options::new(&scratch, Vec::new()).args(&["--in-memory"]));
        Self {
            root: server.root(),
            server,
            _scratch: scratch,
        }
    }

    /// Creates a user whose inline policy has these statements.
    fn user_with(&self, name: &str, statements: &[String]) -> Caller {
        let user = self.root.create_user(name);
        self.root
            .put_policy("User", name, &expand(&policy::document(statements)));
        user
    }
}
