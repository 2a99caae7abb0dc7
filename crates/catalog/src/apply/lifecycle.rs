//! Executes the mutations for expiration, transitions and restores.

mod archive;
pub(super) mod copies;
mod decide;
mod expire;
pub(super) mod scan;
pub(super) mod schedule;

use cairn_types::namespace::data::LifecycleMutation;
use cairn_types::namespace::{DataReply, Refusal};

use self::archive::StoredObject;
use super::context::CommandContext;
use crate::error::Error;

pub(super) fn change(
    context: &mut CommandContext<'_>,
    mutation: &LifecycleMutation,
) -> Result<DataReply, Error> {
    match mutation {
        LifecycleMutation::StartScan { bucket } => {
            let row = context.bucket(*bucket)?;
            schedule::enable(context, *bucket, &row);
            scan::start(context, *bucket)?;
        }
        LifecycleMutation::ContinueScan { bucket, limit } => {
            scan::advance(context, *bucket, *limit)?;
        }
        LifecycleMutation::Decide { bucket, decisions } => {
            return decide::apply_all(context, *bucket, decisions).map(DataReply::Decided);
        }
        LifecycleMutation::RequestRestore {
            target,
            days,
            until,
        } => {
            let before = archive::request_restore(context, target, *days, *until)?;
            return Ok(DataReply::RestoreRequested(before));
        }
        LifecycleMutation::RestoreBody {
            bucket,
            key,
            version,
            attempt,
            part,
            content,
        } => {
            let object = StoredObject::find(context, *bucket, key, *version)?;
            let object = object.ok_or(Refusal::NoSuchVersion)?;
            object.restore_body(context, *attempt, *part, content)?;
        }
        LifecycleMutation::ReserveCopy(copy) => copies::reserve(context, copy)?,
        LifecycleMutation::FreeCopies(ids) => copies::free_reserved(context, ids)?,
        LifecycleMutation::ForgetCopies(ids) => copies::forget(context, ids)?,
    }
    Ok(DataReply::Done)
}
