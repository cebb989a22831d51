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

// Format is the newest set of rules and fields that this program knows. Nodes of several versions make one state of one
// log: what came with a format is inert, and no entry has its fields or commands, until every node has declared that it
// knows the format, and an operator puts it in force (Raise). Until then every node can go back to its older version.
// A log has format 1 until it is raised; a founder does that first of all. The numbers between 1 and 7 were never
// released.
//
//	7  leases are granted by a round of the voters, without an entry, and a watchdog's bound counts from the intent;
//	   an owner has what its resources use, not their names; fence devices are corrected while a fence is open, drilled,
//	   and each switched on again; groups whose addresses expire are taken over without the death of their owner; kinds
//	   of resources and fence devices that the log has no fields for; alerts; a failure counts for the content that failed
//	8  no calendar decides: what counts for a while ends by an entry of the leader, on its own clock; groups remember
//	   which nodes they had to leave; a new group begins where it runs already; checks may take longer than half of
//	   their group's time for a stop; power supplies are proven off side by side; an alert names all its groups;
//	   an entry has the id of an operator's command, which is carried out once; webhooks have formats, and alerts a link;
//	   the CA can be replaced; a join token can be ended; the cluster file can keep a group stopped;
//	   nobody reserves a directory of devices; resources with a copy on each node, and who of those has every write;
//	   the third vote of two nodes lies in a store; the wait for a late power command outlasts its leader
//	9  replicas report to the leader in the same way as owners do, and report their position; an owner can return to the
//	   in-sync set; the log remembers when a node that joins again left that set; no grant beside an unexpected primary;
//	   a switchover of a replicated resource is tried once; an owner reports when a stop removed its first resource;
//	   the loss of a damaged replica has its own number; replaced and overruled witness votes are recorded;
//	   several nodes can be given new addresses in one entry
const Format = 9

// ReleasedFormat is the format of the newest release, ReleasedKind the newest command that it knows. Where Format is
// above ReleasedFormat, what is new belongs to it; where they are equal, raise Format first.
//
// The released commits are ad1f0a1 (format 1), c1918b1 (format 7) and 31651f6 (format 8). Their formats are frozen.
const ReleasedFormat, ReleasedKind = 8, 48

// firstVersionByFormat name the first version that knows each format.
var firstVersionByFormat = map[int]string{1: "0.1.0-dev", 7: "0.1.0", 8: "0.2.0", 9: "0.3.0"}

// OldestVersion is the oldest version of picket that reads the log.
func (s *State) OldestVersion() string {
	f := s.Format
	for f > 1 && firstVersionByFormat[f] == "" {
		f--
	}
	return firstVersionByFormat[max(f, 1)]
}

// formatTag precedes the format in the version that a node declares: the only text of NodeUp that format 1 can carry.
const formatTag = "format"

// VersionWithFormat adds the format that this program knows to its version, as semver's build metadata.
func VersionWithFormat(version string) string {
	sep := "+"
	if strings.Contains(version, "+") {
		sep = "."
	}
	return version + sep + formatTag + strconv.Itoa(Format)
}

// SplitVersion splits what a node declared into its version and the format that it knows: 1 where it names none.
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

// FormatEnabled reports whether the rules and fields of a format are in force.
func (s *State) FormatEnabled(format int) bool { return format <= max(s.Format, 1) }

// NextFormat is the newest format that every node knows, if it is not in force yet; 0 for none.
func (s *State) NextFormat() int {
	to := Format
	for i := range s.Nodes {
		_, f := SplitVersion(s.Nodes[i].Version) // of one that was never up: 1
		to = min(to, f)
	}
	if s.FormatEnabled(to) {
		return 0
	}
	return to
}

func (c applyContext) formatEnabled(format int) bool { return c.s.FormatEnabled(format) }

// DescribeOlderNodes names the nodes whose program does not know a format, with their versions.
func (s *State) DescribeOlderNodes(format int) string {
	var out []string
	for i := range s.Nodes {
		if n := &s.Nodes[i]; !n.SupportsFormat(format) {
			out = append(out, fmt.Sprintf("%s (picket %s)", n.Name, cmp.Or(n.ProductVersion(), "not started yet")))
		}
	}
	return strings.Join(out, ", ")
}

// SupportsFormat reports whether the node's newest process knows a format. One that was never up has declared nothing.
func (n *Node) SupportsFormat(format int) bool {
	_, f := SplitVersion(n.Version)
	return f >= format
}

// checkCommandFormat refuses a command of a format that is not in force: the program of a node that does not know it would end on
// such an entry.
func (s *State) checkCommandFormat(cmd Command) Result {
	if f := commands[kindByType[reflect.TypeOf(cmd)]].format; !s.FormatEnabled(f) {
		return Result{Refused: s.TooNewReason(cmd.describe(), f)}
	}
	return Result{}
}

// TooNewReason is why what belongs to a format that is not in force is refused: nodes do not know it, or may still go back.
func (s *State) TooNewReason(what string, format int) reason.Reason {
	if older := s.DescribeOlderNodes(format); older != "" {
		return reason.New(reason.RefusedOlder, "what", what, "nodes", older)
	}
	return reason.New(reason.RefusedNotFinal, "what", what, "version", s.OldestVersion())
}

// ProductVersion is the version of picket that the node's newest incarnation declared.
func (n *Node) ProductVersion() string {
	p, _ := SplitVersion(n.Version)
	return p
}

// RequiredFormat is the format that a configuration belongs to, and what of it: an older version would end on an entry that
// holds it.
func RequiredFormat(c *Config) (format int, what string) {
	format = 1
	needs := func(f int, w string) {
		if f > format {
			format, what = f, w
		}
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
		for _, r := range c.Groups[i].Resources {
			if r.Other != nil {
				needs(7, r.Other.Kind)
			}
			if r.Twice || r.IP != nil && r.IP.Lifetime != 0 {
				needs(7, "proof: expiry")
			}
			if r.Filesystem != nil && r.Filesystem.Reserve {
				needs(7, "reserve")
			}
			if r.Copies != "" {
				needs(8, "a replicated or cloned resource")
			}
		}
		if hasLongMonitor(&c.Groups[i]) {
			needs(8, "a health check that may take longer than half of the stop_timeout")
		}
		if c.Groups[i].Stopped {
			needs(8, "'start: false'")
		}
		if c.Groups[i].OnStopFail != "" {
			needs(7, "on_stop_fail")
		}
	}
	return format, what
}

// checkFormat re-checks that nothing of a format is there before it is in force.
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
			slices.ContainsFunc(x.Copies, func(c Copy) bool { return c.Position.Known() })) {
			violate("format", "the replicas of %s have fields that require format 9", x.Resource)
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
