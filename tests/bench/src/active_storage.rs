//! `active-storage`: benchmarks of reductions over a float32 array of 64 MiB. Every result is verified.

mod arithmetic;
mod array;
mod interference;
mod link;
mod python;
mod stored;
mod traffic;

use self::array::Array;
use self::stored::StoredArray;
use crate::Failure;
use crate::args::{ActiveStorageArgs, ActiveStorageFigure as Figure, TargetArgs};
use crate::cluster::open_cluster;
use crate::report::Report;

/// Runs the selected benchmarks. Those that need no shared cluster come first, so that its processes do not
/// disturb them.
pub(crate) async fn perform(
    target: &TargetArgs,
    args: &ActiveStorageArgs,
) -> Result<Vec<Report>, Failure> {
    if target.endpoint.is_some() {
        let reason = "active-storage measures a cluster: use --cluster instead of --endpoint";
        return Err(Failure::Check(reason.to_owned()));
    }
    let is_chosen = |figure| args.figures.is_empty() || args.figures.contains(&figure);
    let begin = |figure| {
        if is_chosen(figure) {
            eprintln!("{figure:?} …");
        }
        is_chosen(figure)
    };
    let array = Array::complete();
    let mut reports = Vec::new();
    if begin(Figure::Arithmetic) {
        reports.extend(arithmetic::measure(&array)?);
        reports.extend(arithmetic::measure(&Array::with_missing_values())?);
    }
    if begin(Figure::Link) {
        reports.extend(link::measure(&array)?);
    }
    if is_chosen(Figure::Traffic) || is_chosen(Figure::Interference) {
        let cluster = open_cluster(target)?;
        let stored = StoredArray::upload(&cluster, array).await?;
        if begin(Figure::Traffic) {
            reports.extend(traffic::measure(&cluster, &stored).await?);
        }
        if begin(Figure::Interference) {
            reports.extend(interference::measure(&stored, args.seconds).await);
        }
        stored.remove().await?;
    }
    Ok(reports)
}
