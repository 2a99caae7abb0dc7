//! Table of the admin API's endpoints for the upkeep of a cluster.
//!
//! The handler of a GET is an `async fn(&Admin) -> Result<T, ChangeError>`. The handler of a POST also takes
//! the parsed JSON body. `T` is returned as JSON.

use http::Method;

use super::Admin;
use super::api::{ErrorResponse, read, reply};

macro_rules! routes {
    (@call GET $handler:path, $admin:ident, $body:ident) => {
        $handler($admin)
    };
    (@call POST $handler:path, $admin:ident, $body:ident) => {
        $handler($admin, read($body)?)
    };
    ($($method:ident $path:path => $handler:path,)*) => {
        /// Returns the method of the endpoint with this path; `None` if the table has no such endpoint.
        pub(super) fn method_of(path: &str) -> Option<Method> {
            match path {
                $($path => Some(Method::$method),)*
                _ => None,
            }
        }

        /// Calls the handler of a path for which `method_of` has returned a method.
        pub(super) async fn dispatch(
            admin: &Admin,
            path: &str,
            body: &[u8],
        ) -> Result<String, ErrorResponse> {
            match path {
                $($path => reply(Box::pin(routes!(@call $method $handler, admin, body)).await),)*
                _ => unreachable!("`method_of` has found the path in the same table"),
            }
        }
    };
}

routes! {
    GET crate::accounts::LIST_PATH => crate::accounts::list,
    GET crate::activity::PATH => crate::activity::show,
    GET crate::backup::STATUS_PATH => crate::backup::show,
    POST crate::backup::REQUEST_PATH => crate::backup::request,
    GET crate::collector::PATH => crate::collector::show,
    POST crate::collector::SWITCH_PATH => crate::collector::switch,
    POST crate::census::STEP_PATH => crate::census::step,
    POST crate::census::strays::STEP_PATH => crate::census::strays::step,
    POST crate::census::outlook::PATH => crate::census::outlook::outlook,
    GET crate::convert::LIST_PATH => crate::convert::list,
    POST crate::convert::PATH => crate::convert::run,
    POST crate::disks::ADD_PATH => crate::disks::add,
    POST crate::disks::REPLACE_PATH => crate::disks::replace,
    POST crate::disks::CHECK_ADD_PATH => crate::disks::check_add,
    POST crate::disks::CHECK_REPLACE_PATH => crate::disks::check_replace,
    POST crate::drain::PATH => crate::drain::run,
    GET crate::events::TARGETS_PATH => crate::events::targets,
    POST crate::events::TEST_PATH => crate::events::test,
    POST crate::explain::PATH => crate::explain::run,
    POST crate::feeds::CONSUMERS_PATH => crate::feeds::list,
    POST crate::feeds::cursor::ACKNOWLEDGE_PATH => crate::feeds::cursor::acknowledge,
    POST crate::feeds::cursor::MOVE_PATH => crate::feeds::cursor::change,
    POST crate::feeds::limits::EDIT_PATH => crate::feeds::limits::edit,
    POST crate::iam::PATH => crate::iam::run,
    GET crate::keys::LIST_PATH => crate::keys::list,
    POST crate::keys::CHANGE_PATH => crate::keys::change,
    POST crate::keys::reseal::STEP_PATH => crate::keys::reseal::step,
    POST crate::move_group::PATH => crate::move_group::run,
    GET crate::placement::PATH => crate::placement::list,
    GET crate::provision::BARRIER_PATH => crate::provision::barrier,
    POST crate::quotas::EDIT_PATH => crate::quotas::edit,
    POST crate::rebalance::PATH => crate::rebalance::run,
    POST crate::rebalance::SET_WEIGHT_PATH => crate::rebalance::set_weight,
    POST crate::removal::CHECK_NODE_PATH => crate::removal::check_node,
    POST crate::removal::REMOVE_DISK_PATH => crate::removal::remove_disks,
    POST crate::repair::PATH => crate::repair::run,
    POST crate::replication::COMPARE_PATH => crate::replication::compare,
    POST crate::replication::RESYNC_PATH => crate::replication::resync,
    POST crate::replication::STATUS_PATH => crate::replication::status,
    POST crate::scrub::CHANGE_PATH => crate::scrub::change,
    GET crate::scrub::STATUS_PATH => crate::scrub::show,
    GET crate::storage_classes::LIST_PATH => crate::storage_classes::list,
    POST crate::storage_classes::MAP_PATH => crate::storage_classes::map,
    POST crate::usage::BUCKET_PATH => crate::usage::bucket,
    GET crate::usage::CAPACITY_PATH => crate::usage::capacity,
}
