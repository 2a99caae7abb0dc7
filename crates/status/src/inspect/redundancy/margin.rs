//! Further losses that some data survives.

/// Redundancy that some data has left. The order compares the spare disks first, and so sorts the weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Margin {
    /// Too much is lost already, so that the data cannot be read.
    Exceeded,
    Spare(Losses),
}

/// For each kind of failure domain, the number that can be lost, whichever ones they are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Losses {
    pub(super) disks: usize,
    pub(super) physical_disks: usize,
    pub(super) nodes: usize,
    pub(super) zones: usize,
}

impl Margin {
    /// Margin of no data at all.
    pub(super) const UNLIMITED: Self = Self::Spare(Losses {
        disks: usize::MAX,
        physical_disks: usize::MAX,
        nodes: usize::MAX,
        zones: usize::MAX,
    });

    /// Returns the losses that are survived, which are none if the margin is exceeded.
    pub(super) fn losses(self) -> Losses {
        match self {
            Self::Exceeded => Losses::default(),
            Self::Spare(losses) => losses,
        }
    }

    /// Replaces `UNLIMITED` by no spare loss. A store in which no group has or takes data must not look redundant.
    pub(super) fn or_none_spare(self) -> Self {
        if self == Self::UNLIMITED {
            Self::Spare(Losses::default())
        } else {
            self
        }
    }

    /// Returns the margin of this data and the other data together.
    pub(super) fn weakest(self, other: Self) -> Self {
        match (self, other) {
            (Self::Spare(one), Self::Spare(other)) => Self::Spare(Losses {
                disks: one.disks.min(other.disks),
                physical_disks: one.physical_disks.min(other.physical_disks),
                nodes: one.nodes.min(other.nodes),
                zones: one.zones.min(other.zones),
            }),
            (Self::Exceeded, _) | (_, Self::Exceeded) => Self::Exceeded,
        }
    }

    /// Returns whether this margin is smaller than `other` for any kind of failure domain.
    pub(super) fn weakens(self, other: Self) -> bool {
        self.weakest(other) != other
    }
}

/// Returns the number of failure domains that can be lost without losing more than `spare` shards, if the largest
/// ones fail first. `shards` has the number of shards in each domain.
pub(super) fn domains_within(shards: impl Iterator<Item = usize>, spare: usize) -> usize {
    let mut shards: Vec<_> = shards.collect();
    shards.sort_unstable();
    let mut lost = 0;
    let survived = shards.into_iter().rev().take_while(|in_domain| {
        lost += in_domain;
        lost <= spare
    });
    survived.count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_domains_are_lost_first() {
        for (shards, spare, domains) in [([1, 2, 3], 2, 0), ([2, 2, 2], 2, 1), ([1, 1, 2], 3, 2)] {
            assert_eq!(domains_within(shards.into_iter(), spare), domains);
        }
    }

    #[test]
    fn store_without_a_usable_group_survives_no_loss() {
        let of_metadata = Margin::Spare(Losses {
            disks: 1,
            nodes: 1,
            ..Losses::default()
        });
        let margin = of_metadata.weakest(Margin::UNLIMITED.or_none_spare());
        assert_eq!(margin, Margin::Spare(Losses::default()));
        assert_eq!(of_metadata.or_none_spare(), of_metadata);
    }

    #[test]
    fn weakest_margin_has_the_fewest_of_each_domain() {
        let margin = |disks, zones| {
            Margin::Spare(Losses {
                disks,
                zones,
                ..Losses::default()
            })
        };
        assert_eq!(margin(2, 0).weakest(margin(1, 1)), margin(1, 0));
        assert!(margin(2, 0).weakens(margin(1, 1)));
        assert!(!margin(2, 1).weakens(margin(1, 1)));
        assert!(Margin::Exceeded.weakens(margin(0, 0)));
        assert!(Margin::Exceeded < margin(0, 0) && margin(0, 1) < margin(1, 0));
    }
}
