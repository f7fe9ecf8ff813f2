//! The faults of a simulated cluster, as values.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The node that a fault hits. Nodes join and leave, so it is chosen when the fault begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeSelector {
    /// The node that leads this partition.
    Leader(u16),
    /// The running node with this index, modulo their number.
    AnyNode(usize),
}

/// Which links a cut interrupts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CutShape {
    /// One node cannot reach any other, in both directions.
    Isolate(NodeSelector),
    /// Two sides without contact: a minority that contains this node, and the rest.
    Halves(NodeSelector),
    /// No node receives messages of this node, which receives all of theirs.
    Mute(NodeSelector),
    /// This node receives no messages, but all nodes receive its own.
    Deaf(NodeSelector),
    /// Two halves without contact. Only this node exchanges messages with both.
    Bridge(NodeSelector),
    /// Each node exchanges messages with its two neighbours only.
    Ring,
    /// As [`CutShape::Isolate`], but switched on and off every 200 ms.
    Flap(NodeSelector),
}

/// The state of the log disk that a crash waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskState {
    /// Any state.
    Any,
    /// A sync in progress: the node waits for writes that the crash loses.
    MidSync,
    /// Unsynced writes for which no sync was requested. If the node has acknowledged them, it did
    /// so too early.
    SyncNotRequested,
}

/// What a crash does to a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteLoss {
    /// How many of the unsynced writes survive, the first ones.
    pub kept: usize,
    /// The state of the disk that the crash waits for.
    pub disk_state: DiskState,
}

/// What happens to a region that its clients lose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// All machines are lost for good.
    Destroyed,
    /// All machines lose power, and return a little after the clients have left.
    PowerCut,
    /// The machines run on, and reach the next region. Only clients lose them, for as long.
    Unreachable,
}

/// One fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A machine loses power until the fault ends.
    Crash(NodeSelector, WriteLoss),
    /// All machines lose power.
    PowerLoss(WriteLoss),
    /// A majority of the machines loses power.
    MajorityLoss(WriteLoss),
    /// A machine is suspended. What it sends and receives is delivered when the fault ends, and its
    /// disk writes complete then. Unlike under SIGSTOP, its own timers continue, so it takes
    /// decisions meanwhile that no other node receives. This is harder on the others, and easier on
    /// the machine itself.
    Pause(NodeSelector),
    /// Links are cut, and their messages are lost.
    Cut(CutShape),
    /// All messages of a node, in both directions, take this many milliseconds.
    SlowLink(NodeSelector, u64),
    /// The same with a random delay between these two.
    JitteryLink(NodeSelector, u64, u64),
    /// A node's links lose packets. TCP turns loss into delay, here up to this many milliseconds.
    LossyLink(NodeSelector, u64),
    /// A node's connections to its peers stall at the first write above 1,400 bytes.
    MtuBlackHole(NodeSelector),
    /// A disk sync takes this many milliseconds.
    SlowDisk(NodeSelector, u64),
    /// No disk sync finishes until the fault ends. The node must leave its work to the others.
    HungDisk(NodeSelector),
    /// Disk syncs fail. The node must stop itself. It is restarted at the end, with a working disk.
    FailingDisk(NodeSelector),
    /// A wall clock is wrong by this many milliseconds. Monotonic time stays right.
    ClockJump(NodeSelector, i64),
    /// All machines lose power. This one starts at once with such a clock, and so do the others
    /// with right ones, but for one that stays off until the fault ends.
    ClockAtStart(NodeSelector, i64),
    /// A node joins.
    Join,
    /// An operator drains a node, and activates it again at the end.
    Drain(NodeSelector),
    /// A machine is lost permanently. At the end, one with another id joins. The fault waits until
    /// every partition has all its replicas, because a partition cannot survive the permanent loss
    /// of a majority of its disks.
    Wipe(NodeSelector),
    /// A machine loses its disks, and starts again with the same flags. It must join under a new
    /// id.
    Blank(NodeSelector),
    /// A copy of a machine boots beside it, and must stop by itself. If it `is_cut_off` at first,
    /// it cannot ask anybody at its start. No other fault runs meanwhile, because a copy may
    /// rightly take the place of an original that is off.
    Clone { of: NodeSelector, is_cut_off: bool },
    /// Clients lose the region in use, and an operator takes its city in the next one. At the end,
    /// all clients go there.
    RegionLoss(Outage),
}

/// The kind of a fault, for counts and flags.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Crash,
    CrashInSync,
    CrashUnsynced,
    PowerLoss,
    MajorityLoss,
    Pause,
    Isolate,
    Halves,
    Mute,
    Deaf,
    Bridge,
    Ring,
    Flap,
    SlowLink,
    JitteryLink,
    LossyLink,
    MtuBlackHole,
    SlowDisk,
    HungDisk,
    FailingDisk,
    ClockJump,
    ClockAtStart,
    Join,
    Drain,
    Wipe,
    Blank,
    Clone,
    #[value(skip)]
    RegionLoss,
}

impl Kind {
    /// Returns the kinds that a seed can draw. A node with a blank disk rejoins only after a
    /// minute, so that kind has tests of its own.
    pub fn drawn() -> impl Iterator<Item = Self> + Clone {
        Self::value_variants().iter().copied().filter(|kind| *kind != Self::Blank)
    }

    /// Returns how often it occurs, relative to the other kinds of a run. Faults that are common in
    /// production have more weight.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most kinds have the same weight")]
    pub const fn weight(self) -> usize {
        match self {
            Self::Crash | Self::CrashInSync => 10,
            Self::Pause | Self::Isolate | Self::Halves | Self::Wipe => 6,
            Self::PowerLoss | Self::MajorityLoss => 3,
            Self::SlowDisk | Self::HungDisk | Self::ClockAtStart | Self::Clone => 2,
            _ => 4,
        }
    }

    pub const fn sets_clock(self) -> bool {
        matches!(self, Self::ClockJump | Self::ClockAtStart)
    }

    /// Whether it can hit a leader. A join hits no existing node.
    pub fn hits(self) -> bool {
        self != Self::Join
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl Fault {
    /// Returns the kind of this fault.
    pub const fn kind(&self) -> Kind {
        match self {
            Self::Crash(_, WriteLoss { disk_state: DiskState::Any, .. }) => Kind::Crash,
            Self::Crash(_, WriteLoss { disk_state: DiskState::MidSync, .. }) => Kind::CrashInSync,
            Self::Crash(_, WriteLoss { disk_state: DiskState::SyncNotRequested, .. }) => {
                Kind::CrashUnsynced
            }
            Self::PowerLoss(_) => Kind::PowerLoss,
            Self::MajorityLoss(_) => Kind::MajorityLoss,
            Self::Pause(_) => Kind::Pause,
            Self::Cut(CutShape::Isolate(_)) => Kind::Isolate,
            Self::Cut(CutShape::Halves(_)) => Kind::Halves,
            Self::Cut(CutShape::Mute(_)) => Kind::Mute,
            Self::Cut(CutShape::Deaf(_)) => Kind::Deaf,
            Self::Cut(CutShape::Bridge(_)) => Kind::Bridge,
            Self::Cut(CutShape::Ring) => Kind::Ring,
            Self::Cut(CutShape::Flap(_)) => Kind::Flap,
            Self::SlowLink(..) => Kind::SlowLink,
            Self::JitteryLink(..) => Kind::JitteryLink,
            Self::MtuBlackHole(_) => Kind::MtuBlackHole,
            Self::LossyLink(..) => Kind::LossyLink,
            Self::SlowDisk(..) => Kind::SlowDisk,
            Self::HungDisk(_) => Kind::HungDisk,
            Self::FailingDisk(_) => Kind::FailingDisk,
            Self::ClockJump(..) => Kind::ClockJump,
            Self::ClockAtStart(..) => Kind::ClockAtStart,
            Self::Join => Kind::Join,
            Self::Drain(_) => Kind::Drain,
            Self::Wipe(_) => Kind::Wipe,
            Self::Blank(_) => Kind::Blank,
            Self::Clone { .. } => Kind::Clone,
            Self::RegionLoss(_) => Kind::RegionLoss,
        }
    }

    /// The node that it is aimed at. `None` if it is aimed at several nodes, or at none.
    pub const fn target_node(&self) -> Option<NodeSelector> {
        match self {
            Self::Crash(whom, _)
            | Self::Pause(whom)
            | Self::Cut(
                CutShape::Isolate(whom)
                | CutShape::Halves(whom)
                | CutShape::Mute(whom)
                | CutShape::Deaf(whom)
                | CutShape::Bridge(whom)
                | CutShape::Flap(whom),
            )
            | Self::SlowLink(whom, _)
            | Self::LossyLink(whom, ..)
            | Self::SlowDisk(whom, _)
            | Self::MtuBlackHole(whom)
            | Self::HungDisk(whom)
            | Self::FailingDisk(whom)
            | Self::JitteryLink(whom, ..)
            | Self::ClockJump(whom, _)
            | Self::ClockAtStart(whom, _)
            | Self::Drain(whom)
            | Self::Wipe(whom)
            | Self::Clone { of: whom, .. }
            | Self::Blank(whom) => Some(*whom),
            Self::PowerLoss(_)
            | Self::MajorityLoss(_)
            | Self::Cut(CutShape::Ring)
            | Self::Join
            | Self::RegionLoss(_) => None,
        }
    }
}
