//! Memory of a gateway at which many users make requests, and the time until a change holds there.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Instant;

use cairn_cluster_tests::description::{Process, Role};
use cairn_dev_tests::caller::{Caller, query_request};
use cairn_dev_tests::policy::{allow, deny, document, statement};

use super::{CLIENTS, IdentityArgs, OBJECT, Site, send_all};
use crate::Failure;
use crate::load::{Completed, Limit, Tally};
use crate::report::Report;
use crate::workload::expect;

/// Number of requests of each user.
const READS: u64 = 5;

/// Number of users whose permission is taken away and given back.
const CHANGED_USERS: usize = 50;

pub(super) async fn measure(site: &Site<'_>, args: &IdentityArgs) -> Result<Vec<Report>, Failure> {
    let before_mib = resident_mib(site)?;
    let count = u64::from(args.users);
    eprintln!("{count} users …");
    let create = |user| site.root.create_user(&name(user)).at(site.reading_gateway);
    let users: Arc<[Caller]> = (0..count).map(create).collect();

    eprintln!("{} policies each …", args.policies);
    let root = site.root.client();
    let bucket = site.bucket.to_owned();
    let puts = send_all(
        Limit::Count(count * u64::from(args.policies)),
        move |index| {
            let user = name(index % count);
            let number = index / count;
            let name = format!("project-{number}");
            let document = policy(&bucket, number);
            let parameters = [
                ("UserName", user.as_str()),
                ("PolicyName", &name),
                ("PolicyDocument", &document),
            ];
            (
                root.clone(),
                query_request("iam", "PutUserPolicy", &parameters),
            )
        },
    );
    let puts = Report::new("PutUserPolicy", CLIENTS, &puts.await);

    eprintln!("requests of all users …");
    let client = site.root.at(site.reading_gateway).client();
    let readers = Arc::clone(&users);
    let get = site.get();
    let reads = send_all(Limit::Count(READS * count), move |index| {
        let user = usize::try_from(index % count)
            .ok()
            .and_then(|user| readers.get(user));
        let signer = user.expect("the index is below the count").signer.clone();
        (client.clone().with_signer(signer), get.clone())
    });
    let reads = Report::new("GET 4 KiB, all users", CLIENTS, &reads.await)
        .with_figure("gateway's MiB before", before_mib)
        .with_figure("gateway's MiB more", resident_mib(site)? - before_mib);
    Ok(vec![puts, reads, change_and_read(site, &users)])
}

/// Times a change at one gateway together with the next request at the other, which has to show the change.
fn change_and_read(site: &Site<'_>, users: &[Caller]) -> Report {
    let mut tally = Tally::new();
    for (number, user) in (0..).zip(users).take(CHANGED_USERS) {
        for (policy, status) in [(deny("s3:*", "*"), 403), (allow("s3:*", "*"), 200)] {
            let started = Instant::now();
            site.root.put_policy("User", &name(number), &policy);
            let outcome = expect(Ok(user.send(site.get())), status);
            tally.record(started.elapsed(), outcome.map(|()| Completed::default()));
            tally.elapsed += started.elapsed();
        }
    }
    Report::new("change until it holds", 1, &tally)
}

fn name(user: u64) -> String {
    format!("user-{user}")
}

/// Returns a policy for a random prefix. A user's first policy is for the shared object instead.
fn policy(bucket: &str, number: u64) -> String {
    let random = || RandomState::new().hash_one(number);
    let prefix = format!("projects/{:016x}/{:016x}/*", random(), random());
    let bucket = format!("arn:aws:s3:::{bucket}");
    let objects = if number == 0 { OBJECT } else { &prefix };
    let list = statement("Allow", "s3:ListBucket", &bucket);
    document(&[
        format!(
            "'Effect':'Allow','Action':['s3:GetObject','s3:PutObject'],'Resource':'{bucket}/{objects}'"
        ),
        format!("{list},'Condition':{{'StringLike':{{'s3:prefix':'{prefix}'}}}}"),
    ])
}

/// Returns the resident memory of the gateway that the users read from.
fn resident_mib(site: &Site<'_>) -> Result<f64, Failure> {
    let description = site.cluster.description();
    let scrape = description
        .of_role(Role::Gateway)
        .last()
        .and_then(Process::scrape);
    let scrape = scrape
        .ok_or_else(|| Failure::Check("the gateway does not return its metrics".to_owned()))?;
    Ok(scrape.sum("process_resident_memory_bytes", &[]) / f64::from(1 << 20))
}
