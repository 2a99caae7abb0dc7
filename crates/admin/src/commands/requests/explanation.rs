//! Words for a request and its phases, which the terminal and the console share.

use cairn_admin_api::printable;
use cairn_admin_api::units::Micros;
use cairn_request_log::Phase;

use super::{GatewayRequest, KeptRequests};

/// Returns what a request does during a phase, as the end of a sentence.
pub const fn meaning(phase: Phase) -> &'static str {
    match phase {
        Phase::Client => "waiting for the client to send or to receive",
        Phase::Deciding => "checking the signature and the permissions",
        Phase::Metadata => "waiting for the metadata",
        Phase::Disks => "waiting for disks",
        Phase::Queue => "waiting for memory or for a rate limit",
        Phase::Processing => "computing, or waiting for the processor",
        Phase::Idle => "waiting for events, as requested",
    }
}

const fn advice(phase: Phase) -> &'static str {
    match phase {
        Phase::Client => "Check the client and its network: the store was waiting for them.",
        Phase::Deciding => {
            "Check the identity provider, if there is one, and the metadata with `cairn admin status`."
        }
        Phase::Metadata => {
            "`cairn admin status` names a slow metadata disk, and `cairn admin top` the users who cause the load."
        }
        Phase::Disks => {
            "`cairn admin status` names a disk that stays slow, and `cairn admin top` the users who cause the load."
        }
        Phase::Queue | Phase::Processing => "`cairn admin top` names the users who cause the load.",
        Phase::Idle => "Nothing is wrong.",
    }
}

impl GatewayRequest {
    /// Returns the user, or `(anonymous)`. The text is not yet printable.
    pub fn user(&self) -> &str {
        self.request.user.as_deref().unwrap_or("(anonymous)")
    }

    /// Returns `bucket/key`, or the path of a request without a bucket. The text is not yet printable.
    pub fn target(&self) -> String {
        match (&self.request.bucket, &self.request.key) {
            (Some(bucket), Some(key)) => format!("{bucket}/{key}"),
            (Some(bucket), None) => bucket.clone(),
            (None, _) => self.request.path.clone(),
        }
    }

    /// Returns the status with the error's code, such as `503 SlowDown`, or `running` or `aborted`.
    pub fn outcome(&self) -> String {
        let request = &self.request;
        let words = [
            request.status.map(|status| status.to_string()),
            request.error.clone(),
            request.is_running.then(|| "running".to_owned()),
            request.is_aborted.then(|| "aborted".to_owned()),
        ];
        let words: Vec<String> = words.into_iter().flatten().collect();
        if words.is_empty() {
            "aborted".to_owned()
        } else {
            words.join(" ")
        }
    }

    /// Returns the name of the longest phase, or `disk` and the name of the disk that the request has waited for.
    pub fn cause(&self) -> String {
        match (self.request.phases.longest(), &self.slowest_disk_name) {
            (Phase::Disks, Some(disk)) => {
                let name = disk.strip_prefix("disk ").unwrap_or(disk);
                format!("disk {}", printable::line(name))
            }
            (phase, _) => phase.name().to_owned(),
        }
    }

    /// Returns the phases that have taken any time, each with its microseconds.
    pub fn phases(&self) -> Vec<(Phase, u64)> {
        let phases = self.request.phases.list().into_iter();
        phases.filter(|(_, time_us)| *time_us > 0).collect()
    }

    /// Returns sentences that state where the time has gone.
    pub fn explanation(&self) -> String {
        let request = &self.request;
        let longest = request.phases.longest();
        let times = self.phases().into_iter().map(|(_, time_us)| time_us);
        let part = Micros(times.max().unwrap_or(0));
        let whole = Micros(request.duration_us);
        let activity = meaning(longest);
        let mut sentences = vec![if request.is_running {
            format!("The request has run for {whole}, and has spent {part} of that {activity}.")
        } else {
            format!("The request took {whole}, and spent {part} of that {activity}.")
        }];
        sentences.extend(request.waiting_for.map(|phase| {
            let start = if request.is_running {
                "It is now"
            } else {
                "It was cut off while"
            };
            format!("{start} {}.", meaning(phase))
        }));
        if let (Some(disk), Some(name)) = (&request.slowest_disk, &self.slowest_disk_name) {
            let name = printable::line(name);
            let wait = Micros(disk.wait_us);
            sentences.push(if disk.is_left_out {
                format!(
                    "The slowest disk was {name}: after {wait}, the request went on without it."
                )
            } else {
                format!("The slowest disk was {name}, with {wait}.")
            });
        }
        sentences.join(" ")
    }

    /// Returns a sentence with the next step, in which backticks enclose commands; `None` unless the request is slow.
    pub fn advice(&self, slow_threshold_ms: u64) -> Option<&'static str> {
        let is_long = self.request.duration_us / 1000 >= slow_threshold_ms;
        is_long.then(|| advice(self.request.phases.longest()))
    }
}

impl KeptRequests {
    /// Returns sentences that state why a search by id may have found nothing.
    pub fn reason_for_absence(&self) -> String {
        let threshold = Micros(self.slow_threshold_ms.saturating_mul(1000));
        let rule = format!(
            "A request is kept if it took at least {threshold} (log.slow_request) or failed, except with an ordinary \
             result such as NoSuchKey. Newer ones displace it, and a restart forgets all."
        );
        if self.missing.is_empty() {
            rule
        } else {
            format!("It may be on a gateway that has not responded. {rule}")
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_request_log::{Phases, SlowestDisk, TracedRequest};

    use super::*;

    #[test]
    fn explanation_names_the_longest_phase_and_the_slowest_disk() {
        let request = TracedRequest {
            duration_us: 5_900_000,
            phases: Phases {
                metadata_us: 200_000,
                disks_us: 5_700_000,
                ..Phases::default()
            },
            slowest_disk: Some(SlowestDisk {
                wait_us: 5_600_000,
                ..SlowestDisk::default()
            }),
            ..TracedRequest::default()
        };
        let slow = GatewayRequest {
            request,
            slowest_disk_name: Some("storage-3:/mnt/a".to_owned()),
            ..GatewayRequest::default()
        };
        assert_eq!(slow.cause(), "disk storage-3:/mnt/a");
        assert_eq!(
            slow.explanation(),
            "The request took 5.9 s, and spent 5.7 s of that waiting for disks. \
             The slowest disk was storage-3:/mnt/a, with 5.6 s."
        );
    }
}
