//! Links between the machines, which delay, lose and block the packets of turmoil's TCP stack.
//!
//! That stack does not recover from a lost acknowledgement. So a lost packet arrives after the time of a
//! retransmission instead, and holds up its connection meanwhile. For the sockets, that is the same.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::rc::{Rc, Weak};
use std::time::Duration;

use cairn_runtime::millis;
use turmoil_net::{EnterGuard, HostId, KernelConfig, Net, Packet, Transport};

use crate::plan::one_in;
use crate::trace;

/// Time after which unacknowledged data ends a connection, as `cairn-rpc` configures its sockets.
const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(3);

/// Shortest time after which Linux sends a packet again.
const RETRANSMISSION_MS: u64 = 200;

/// Servers listen below this port, and connections start above it.
const CLIENT_PORT_MIN: u16 = 32_768;

thread_local! {
    static DISTURBANCES: RefCell<Vec<Weak<Disturbance>>> = const { RefCell::new(Vec::new()) };
}

/// Numbers of the sending and the receiving machine.
pub(crate) type Link = (u8, u8);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Block,
    /// Blocks the connections that the sending machine opens or has opened, as a firewall does by their port.
    BlockCalls,
    DelayUpToMs(u64),
    LoseOneIn(u32),
}

/// Fault of some links, which lasts until the value is dropped.
pub(crate) struct Disturbance {
    links: BTreeSet<Link>,
    effect: Effect,
}

pub(super) struct Network {
    stack: EnterGuard,
    sent: Vec<Packet>,
    /// Packets on their way with their times of arrival, by link and ports.
    delayed: BTreeMap<(Link, u16, u16), VecDeque<(Duration, Packet)>>,
}

pub(crate) fn disturb(links: BTreeSet<Link>, effect: Effect) -> Rc<Disturbance> {
    let disturbance = Rc::new(Disturbance { links, effect });
    DISTURBANCES.with_borrow_mut(|all| all.push(Rc::downgrade(&disturbance)));
    disturbance
}

pub(super) fn ip_of(machine: u8) -> IpAddr {
    [192, 0, 2, machine].into()
}

pub(super) fn number_of(ip: IpAddr) -> u8 {
    match ip {
        IpAddr::V4(ip) => ip.octets()[3],
        IpAddr::V6(_) => unreachable!("machines have only IPv4"),
    }
}

impl Network {
    pub(super) fn new(machines: u8, tick: Duration) -> (Self, Vec<HostId>) {
        let ticks = millis(UNACKNOWLEDGED_TIMEOUT) / millis(tick);
        let config = KernelConfig::default()
            .mtu(16_384)
            // The stack does not reopen a window that has closed. HTTP/2 has windows of its own.
            .recv_buf_cap(usize::MAX)
            .retx_threshold(u32::try_from(ticks).expect("at most 3,000"))
            .retx_max(0);
        let mut net = Net::with_config(config);
        let hosts = (1..=machines)
            .map(|number| net.add_host(ip_of(number)))
            .collect();
        (
            Self {
                stack: net.enter(),
                sent: Vec::new(),
                delayed: BTreeMap::new(),
            },
            hosts,
        )
    }

    /// Collects the packets that were sent in this tick, and delivers those that are due.
    pub(super) fn move_packets(&mut self) {
        let now = super::elapsed();
        let active: Vec<_> =
            DISTURBANCES.with_borrow(|all| all.iter().filter_map(Weak::upgrade).collect());
        let effects = |link| {
            active
                .iter()
                .filter(move |one| one.links.contains(&link))
                .map(|one| one.effect)
        };
        let is_open = |link: Link, port: u16| {
            let blocks = |effect| {
                effect == Effect::Block || (effect == Effect::BlockCalls && port < CLIENT_PORT_MIN)
            };
            super::machine(link.1).has_power.get() && !effects(link).any(blocks)
        };
        self.stack.egress_all(&mut self.sent);
        for packet in self.sent.drain(..) {
            let Transport::Tcp(segment) = &packet.payload else {
                continue;
            };
            let link = (number_of(packet.src), number_of(packet.dst));
            if !super::machine(link.0).has_power.get() {
                continue;
            }
            let flow = (link, segment.src_port, segment.dst_port);
            trace::add_to_hash((now, flow));
            let delay = Duration::from_millis(effects(link).map(draw_delay_ms).sum());
            if delay.is_zero()
                && is_open(link, segment.dst_port)
                && !self.delayed.contains_key(&flow)
            {
                self.stack.deliver(packet);
            } else {
                self.delayed
                    .entry(flow)
                    .or_default()
                    .push_back((now + delay, packet));
            }
        }
        self.delayed.retain(|(link, _, port), queue| {
            if is_open(*link, *port) {
                while let Some((_, packet)) = queue.pop_front_if(|(due, _)| *due <= now) {
                    self.stack.deliver(packet);
                }
            }
            queue
                .front()
                .is_some_and(|(due, _)| now < *due + UNACKNOWLEDGED_TIMEOUT)
        });
    }
}

fn draw_delay_ms(effect: Effect) -> u64 {
    match effect {
        Effect::DelayUpToMs(longest) => fastrand::u64(..=longest),
        Effect::LoseOneIn(count) if one_in(count) => RETRANSMISSION_MS << fastrand::u8(..3),
        Effect::LoseOneIn(_) | Effect::Block | Effect::BlockCalls => 0,
    }
}
