package state

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
)

// Format is the newest log format that this program supports. A format is a set of rules, commands and fields.
//
// Nodes that run different versions must compute the same state from the same log. The additions of a format
// therefore stay inactive, and appear in no entry, until every node has declared support for the format and an
// operator enables it with [Raise]. Until then, every node can be downgraded. A log begins in format 1, and the
// founding node of a new cluster raises the format first. Formats 2 to 6 were never released.
//
// Format 7 made these changes:
//
//   - Leases are granted after a round of confirmations from the voters, without a log entry, and the watchdog
//     bound is measured from the fence intent.
//   - Reservations cover the objects that resources use, not only their IDs.
//   - Fence devices follow the configuration while a fence is open, can be tested by a drill, and are each
//     switched on again.
//   - Groups whose addresses expire can fail over without fencing.
//   - Resources and fence devices can have types for which the log has no fields.
//   - Alerts were added.
//   - A failure applies only to the parameters that failed.
//
// Format 8 made these changes:
//
//   - Wall clocks decide nothing. The leader ends time-limited records with an entry, timed on its own clock.
//   - Groups record their evictions, and a new group can be adopted where it already runs.
//   - Health checks may take longer than half of the group's stop timeout.
//   - Several power supplies are confirmed off in parallel.
//   - An alert lists all its groups and has a link, and webhooks have payload formats.
//   - An entry can carry the ID of an operator command, which is then applied only once.
//   - The CA can be replaced, and a join token can be revoked.
//   - The cluster configuration can keep a group stopped.
//   - Device directories are no longer reserved.
//   - Resources can have a replica on each node, and the log records the in-sync set.
//   - A two-node cluster can keep its witness vote in a store.
//   - The wait for a delayed power command survives a change of leader.
//
// Format 9 made these changes:
//
//   - Replicas report to the leader in the same way as owners do, and report their position.
//   - A power-off is pending again if its machine comes back on without a power-on command.
//   - An owner can return to the in-sync set.
//   - A synchronous primary can be fenced by a standby that detaches from it.
//   - The log remembers when a node that joins again left that set.
//   - A group is not granted while there is an unexpected primary.
//   - A switchover of a replicated resource is attempted only once.
//   - An owner reports when a stop removed its first resource.
//   - The data loss of a damaged replica has its own number.
//   - An operator can accept restored data on the last in-sync node.
//   - Replaced and overruled witness votes are recorded.
//   - One node at a time can hold the drain lock.
//   - Several nodes can be given new addresses in one entry.
//   - Machines can join with a bootstrap secret, which can be revoked.
//   - A configuration can be rolled back automatically unless it is confirmed in time.
//   - The names of removed nodes are recorded.
//   - A virtual IP can be announced with BGP, or not at all.
//   - A node can declare an address deadline, which shortens the wait for address expiry.
//   - A group can drain its connections before a planned stop.
//   - A group can follow a replica of another group, and nodes report whether their replicas qualify.
//   - A resource can be a built-in health check.
//   - A replicated resource can have settings that change without a restart.
//   - A group can have a client check, and the moves that it causes are recorded.
const Format = 9

// ReleasedFormat is the format of the latest release, and ReleasedKind is the highest command kind that the
// release supports. If Format exceeds ReleasedFormat, new commands and fields belong to Format. If the two are
// equal, raise Format first.
//
// The released commits are ad1f0a1 (format 1), c1918b1 (format 7), 31651f6 (format 8) and d52cf06a (format 9).
// Their formats are frozen.
const ReleasedFormat, ReleasedKind = 9, 59

// firstVersionByFormat maps each format to the first version of picket that supports it.
var firstVersionByFormat = map[int]string{1: "0.1.0-dev", 7: "0.1.0", 8: "0.2.0", 9: "0.3.0"}

// OldestCompatibleVersion returns the oldest version of picket that can read the log in its current format.
func (s *State) OldestCompatibleVersion() string {
	f := s.Format
	for f > 1 && firstVersionByFormat[f] == "" {
		f--
	}
	return firstVersionByFormat[max(f, 1)]
}

// formatTag precedes the format number in the version that a node declares. The version is the only string in a
// format 1 NodeUp that can carry this information.
const formatTag = "format"

// VersionWithFormat appends the format that this program supports to version, as semantic versioning build
// metadata.
func VersionWithFormat(version string) string {
	sep := "+"
	if strings.Contains(version, "+") {
		sep = "."
	}
	return version + sep + formatTag + strconv.Itoa(Format)
}

// SplitVersion splits a string from VersionWithFormat into the product version and the supported format. The
// format is 1 if the string names none.
func SplitVersion(version string) (product string, format int) {
	if i := strings.LastIndexAny(version, "+."); i >= 0 {
		if n, ok := strings.CutPrefix(version[i+1:], formatTag); ok {
			if f, err := strconv.Atoi(n); err == nil && f > 1 {
				return version[:i], f
			}
		}
	}
	return version, 1
}

// FormatEnabled reports whether the cluster has enabled the given format or a later one.
func (s *State) FormatEnabled(format int) bool { return format <= max(s.Format, 1) }

// AvailableFormatUpgrade returns the newest format that every node supports, or 0 if that format is already enabled.
func (s *State) AvailableFormatUpgrade() int {
	to := Format
	for i := range s.Nodes {
		_, f := SplitVersion(s.Nodes[i].Version) // 1 for a node that has never been up
		to = min(to, f)
	}
	if s.FormatEnabled(to) {
		return 0
	}
	return to
}

func (c applyContext) formatEnabled(format int) bool { return c.s.FormatEnabled(format) }

// DescribeOlderNodes returns a comma-separated list of the nodes that do not support the given format, with
// their versions. It returns "" if all nodes support it.
func (s *State) DescribeOlderNodes(format int) string {
	var out []string
	for i := range s.Nodes {
		if n := &s.Nodes[i]; !n.SupportsFormat(format) {
			out = append(out, fmt.Sprintf("%s (picket %s)", n.Name, cmp.Or(n.ProductVersion(), "not started yet")))
		}
	}
	return strings.Join(out, ", ")
}

// SupportsFormat reports whether the node's latest process supports the given format. A node that has never
// been up supports only format 1.
func (n *Node) SupportsFormat(format int) bool {
	_, f := SplitVersion(n.Version)
	return f >= format
}

// checkCommandFormat refuses a command whose format is not enabled, because a node that does not support the
// command would exit on such an entry.
func (s *State) checkCommandFormat(cmd Command) Result {
	if f := commands[kindByType[reflect.TypeOf(cmd)]].format; !s.FormatEnabled(f) {
		return Result{Refused: s.FormatNotEnabledReason(cmd.describe(), f)}
	}
	return Result{}
}

// FormatNotEnabledReason returns the reason for refusing a feature, described by what, whose format is not enabled.
// Either some nodes do not support the format, or the upgrade is not finalized and they may still be
// downgraded.
func (s *State) FormatNotEnabledReason(what string, format int) reason.Reason {
	if older := s.DescribeOlderNodes(format); older != "" {
		return reason.New(reason.RefusedOlder, "what", what, "nodes", older)
	}
	return reason.New(reason.RefusedNotFinal, "what", what, "version", s.OldestCompatibleVersion())
}

// ProductVersion returns the version of picket that the node's latest incarnation declared, without the format.
func (n *Node) ProductVersion() string {
	p, _ := SplitVersion(n.Version)
	return p
}

// RequiredFormat returns the lowest format that can hold the configuration, and the name of a feature that
// requires it. An older version would exit on an entry that contains the configuration.
func RequiredFormat(c *Config) (format int, what string) {
	format = 1
	needs := func(f int, w string) {
		if f > format {
			format, what = f, w
		}
	}
	if c.Timing.AddressDeadline != 0 {
		needs(9, "address_deadline")
	}
	if len(c.Alerts) > 0 {
		needs(7, "alerts")
	}
	for _, t := range c.Alerts {
		if w := t.Webhook; w != nil && w.Format+w.RoutingKeyFile != "" {
			needs(8, "the format of a webhook")
		}
		if t.Link != "" {
			needs(8, "the link of an alert")
		}
	}
	for i := range c.Nodes {
		for _, d := range c.Nodes[i].Fence {
			if d.Other != nil {
				needs(7, d.Other.Kind)
			}
		}
	}
	for i := range c.Groups {
		for j := range c.Groups[i].Resources {
			r := &c.Groups[i].Resources[j]
			if r.Other != nil {
				needs(7, r.Other.Kind)
			}
			if r.Other != nil && (r.Other.Format != 0 || r.Settings() != "") {
				needs(max(9, r.Other.Format), "a newer key of "+string(r.ID))
			}
			if r.Twice || r.IP != nil && r.IP.Lifetime != 0 {
				needs(7, "proof: expiry")
			}
			if r.IP != nil && r.IP.Announce+r.IP.BGPSocket != "" {
				needs(9, "'announce'")
			}
			if r.Filesystem != nil && r.Filesystem.Reserve {
				needs(7, "reserve")
			}
			if r.IsCheck() {
				needs(9, "'checks'")
			}
			if r.ProofLife != 0 {
				needs(9, "proof: replication")
			}
			if r.Copies != "" {
				needs(8, "a replicated or cloned resource")
			}
		}
		if hasLongMonitorTimeout(&c.Groups[i]) {
			needs(8, "a health check that may take longer than half of the stop_timeout")
		}
		if c.Groups[i].ClientCheck != nil {
			needs(9, "client_check")
		}
		if c.Groups[i].ReplicaOf != nil {
			needs(9, "replica_of")
		}
		if c.Groups[i].Stopped {
			needs(8, "'start: false'")
		}
		if c.Groups[i].ConnectionDrain != 0 {
			needs(9, "connection_drain")
		}
		if c.Groups[i].OnStopFail != "" {
			needs(7, "on_stop_fail")
		}
	}
	return format, what
}

// checkFormat checks that the state contains no fields of a format that is not enabled.
func checkFormat(s *State, violate func(rule, f string, a ...any)) {
	if f, _ := RequiredFormat(&s.Config); !s.FormatEnabled(f) {
		violate("format", "the configuration requires a newer format than the cluster uses")
	}
	hasWallClockTimes, entries := false, false
	for i := range s.Nodes {
		entries = entries || s.Nodes[i].Falls != nil
	}
	for i := range s.Groups {
		entries = entries || s.Groups[i].Left != nil
		for _, f := range s.Groups[i].Failures {
			hasWallClockTimes, entries = hasWallClockTimes || f.Times != nil, entries || f.Recent != nil
		}
	}
	if s.FormatEnabled(8) && hasWallClockTimes || !s.FormatEnabled(8) && entries {
		violate("format", "the time windows belong to a different format than the cluster uses")
	}
	for i := range s.Replicas {
		x := &s.Replicas[i]
		if !s.FormatEnabled(9) && (slices.ContainsFunc(x.Behind, func(b OutOfSyncNode) bool { return b.Rejoined }) ||
			slices.ContainsFunc(x.Copies, func(c Copy) bool { return c.Position.Known() || c.Detached != 0 })) {
			violate("format", "the replicas of %s have fields that require format 9", x.Resource)
		}
	}
	for i := range s.Fences {
		if f := &s.Fences[i]; !s.FormatEnabled(9) && slices.ContainsFunc(f.Attempts, func(a Attempt) bool { return a.PowerReturned }) {
			violate("format", "fence %d has fields that require format 9", f.ID)
		}
	}
	if s.FormatEnabled(7) {
		return
	}
	for i := range s.Nodes {
		if s.Nodes[i].Cuts != nil {
			violate("format", "node %s has fields that require format 7", s.Nodes[i].Name)
		}
	}
	for i := range s.Fences {
		f := &s.Fences[i]
		if f.Drill != "" || f.Corrected != 0 || slices.ContainsFunc(f.Attempts, func(a Attempt) bool { return a.Former }) {
			violate("format", "fence %d has fields that require format 7", f.ID)
		}
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Fenced != nil || g.Added != nil || g.HaltedBy != "" ||
			slices.ContainsFunc(g.Failures, func(f Failure) bool { return f.Resource != "" }) {
			violate("format", "group %s has fields that require format 7", g.Name)
		}
	}
}
