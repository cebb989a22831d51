package sim

// Result is the outcome of one run.
type Result struct {
	// Hash is a digest of everything that happened. Equal seeds and options give equal hashes.
	Hash uint64
	// Violations lists the broken invariants in the order in which they were found. It is empty if the run
	// passed.
	Violations []string
	// Trace describes the run, with one timestamped line for each notable event.
	Trace []string
	// Stats lets a test verify that the run exercised the situations that it was meant to.
	Stats Stats
}

// Stats counts what happened in a run.
type Stats struct {
	// Events counts simulator events, and Entries committed log entries, of which the state machine refused
	// Refused. Grants, Fences, Expired and Quarantined count Grant, FenceIntent, Expire and NodeQuarantine
	// entries. Snapshots counts installed snapshots, Unknown proposals with an unknown outcome, and Relayed
	// messages that a third node forwarded. The other fields count the actions and faults that they name.
	Events, Entries, Grants, Fences, PowerOffs, Starts, Elections, Snapshots, Unknown, Refused, Relayed, DiskFaults, LogFaults, Reconfigured, Expired, Quarantined int
	// Feeds, Relaxed and Struck count how often watchdogs were fed, were relaxed and reset a machine.
	// ByWatchdog counts the fences that a watchdog bound confirmed.
	Feeds, Relaxed, Struck, ByWatchdog int
	// Lapsed counts the addresses that a kernel removed, and ByExpiry the ownerships that ended through address
	// expiry.
	Lapsed, ByExpiry int
	// ByDeadline counts the addresses that were still configured, but blocked, when their ownership lapsed.
	ByDeadline int
	// FormerPrimaries counts the primaries that were still running when their ownership lapsed.
	FormerPrimaries int
	// ShutOut counts mounted file systems whose disk was taken over by another owner.
	ShutOut int
	// Woken counts machines that resumed from hibernation. Unseen counts running machines that were powered off
	// while their BMC already reported off.
	Woken, Unseen int
	// Late counts power-offs that hit a later boot than the fenced one.
	Late int
	// WaysFaults counts misconfigured routes and fence devices.
	WaysFaults int
	// Remounted counts configurations that gave a disk a different group, mount point or device name.
	Remounted int
	// Severed counts proposals that were dropped independently of those made at the same moment.
	Severed int
	// Hangs counts stalled cores, and Unread counts blocked log outputs.
	Hangs, Unread int
	// Alone counts how often a node took the witness vote, Raced the claims that lost a race, and Renewed the
	// replacements of the vote. Overruled counts an operator's overrules, Regrouped the third nodes that joined
	// and left again, and StoreFaults the faults of witness stores.
	Alone, Raced, Renewed, Overruled, Regrouped, StoreFaults int
	// Acknowledged counts writes, Rewound the standbys that had diverged, Accepted the accept-loss commands, ByHand the
	// promotions by an operator.
	Acknowledged, Promotions, Switchovers, Rewound, Accepted, ByHand, DataFaults int
	// Rejoined counts reinstalled nodes, Forks the overrules that discarded committed entries, and Survived the worlds that
	// were served after the final death of a machine. Hazards counts the worlds that ended early, because an overruled node
	// started without its peer while status was warning of that.
	Rejoined, Forks, Survived, Hazards int
	// Confirmed and RolledBack count how the configurations with a time limit ended.
	Confirmed, RolledBack int
	// ClientCheckMoves counts the revocations that a client check caused.
	ClientCheckMoves int
}
