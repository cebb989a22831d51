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
// The constants of type [Rule] describe what each format has changed.
const Format = 11

// ReleasedFormat is the format of the latest release, and ReleasedKind is the highest command kind that the
// release supports. If Format exceeds ReleasedFormat, new commands and fields belong to Format. If the two are
// equal, raise Format first.
//
// The released commits are ad1f0a1 (format 1), c1918b1 (format 7), 31651f6 (format 8), d52cf06a (format 9) and
// aec86c6e (format 10). Their formats are frozen.
const ReleasedFormat, ReleasedKind = 10, 62

// firstVersionByFormat maps each format to the first version of picket that supports it.
var firstVersionByFormat = map[int]string{1: "0.1.0-dev", 7: "0.1.0", 8: "0.2.0", 9: "0.3.0", 10: "0.4.0", 11: "0.5.0"}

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

// FormatEnabled reports whether the cluster has enabled the given format or a later one. To test for a
// particular behavior, use [State.Has].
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
	_, enablesItsFormat := cmd.(Migrate)
	if f := commands[kindByType[reflect.TypeOf(cmd)]].format; !s.FormatEnabled(f) && !enablesItsFormat {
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
	needs := func(r Rule, feature string) {
		if r.Format() > format {
			format, what = r.Format(), feature
		}
	}
	if c.Timing.AddressDeadline != 0 {
		needs(ruleAddressDeadline, "address_deadline")
	}
	if len(c.MayCommitAlone) > 0 {
		needs(RuleStandbyByDefault, "min_standbys: 0")
	}
	if len(c.Alerts) > 0 {
		needs(ruleAlerts, "alerts")
	}
	for _, t := range c.Alerts {
		if w := t.Webhook; w != nil && w.Format+w.RoutingKeyFile != "" {
			needs(ruleAlertDetails, "the format of a webhook")
		}
		if t.Program != nil && t.Program.RecipientInFile {
			needs(RuleArgumentFiles, "{file: PATH} in 'to'")
		}
		if t.Keepalive != 0 {
			needs(ruleAlertKeepalive, "'keepalive'")
		}
		if t.Link != "" {
			needs(ruleAlertDetails, "the link of an alert")
		}
	}
	for i := range c.Nodes {
		for _, d := range c.Nodes[i].Fence {
			if d.Other != nil {
				needs(ruleOtherKinds, d.Other.Kind)
			}
		}
	}
	for i := range c.Groups {
		for j := range c.Groups[i].Resources {
			r := &c.Groups[i].Resources[j]
			if r.Other != nil {
				needs(ruleOtherKinds, r.Other.Kind)
			}
			if r.Other != nil && (r.Other.Format != 0 || r.Settings() != "") {
				needs(max(ruleReplicaSettings, Rule(r.Other.Format)), "a newer key of "+string(r.ID))
			}
			if r.MayRunTwice || r.IP != nil && r.IP.Lifetime != 0 {
				needs(ruleAddressExpiry, "proof: expiry")
			}
			if r.IP != nil && r.IP.Announce+r.IP.BGPSocket != "" {
				needs(ruleAnnounceModes, "'announce'")
			}
			if r.Filesystem != nil && r.Filesystem.Reserve {
				needs(ruleReservedDisks, "reserve")
			}
			if r.Disks != nil || r.IsStorage() && r.Other != nil {
				needs(ruleStorageStacks, string(r.ID))
			}
			if r.Script != nil && len(r.Script.FileArgs) > 0 {
				needs(RuleArgumentFiles, "{file: PATH} in 'args'")
			}
			if r.IsCheck() {
				needs(ruleBuiltInChecks, "'checks'")
			}
			if r.PausesClients() {
				needs(rulePoolPause, PoolKind)
			}
			if r.ProofLife != 0 {
				needs(ruleFencingByReplication, "proof: replication")
			}
			if r.IsReplicatedDisk() {
				needs(ruleReplicatedDisks, "'proof: replication' for DRBD")
			}
			if r.NetworkLife != 0 {
				needs(ruleServiceDeadline, "the service deadline")
			}
			if r.MayEscape {
				needs(RuleUncoveredNeedsFencing, "'may_run_twice' for "+string(r.ID))
			}
			if r.MinStandbys != 0 {
				needs(ruleMinStandbys, "min_standbys")
			}
			if r.Copies != "" {
				needs(ruleReplicas, "a replicated or cloned resource")
			}
		}
		if hasLongMonitorTimeout(&c.Groups[i]) {
			needs(ruleLongHealthChecks, "a health check that may take longer than half of the stop_timeout")
		}
		if x := c.Groups[i].ClientCheck; x != nil {
			needs(ruleClientCheck, "client_check")
			needs(Rule(x.Probe.Format), "a client_check with "+x.Probe.Kind)
		}
		if len(c.Groups[i].Async) > 0 {
			needs(ruleAsyncNodes, "async_nodes")
		}
		if c.Groups[i].ReplicaOf != nil {
			needs(ruleReadGroups, "replica_of")
		}
		for _, l := range c.Groups[i].preferences() {
			if len(l.names) > 0 {
				needs(rulePreferences, l.key)
			}
		}
		if c.Groups[i].Stopped {
			needs(ruleStoppedByConfig, "'start: false'")
		}
		if c.Groups[i].ConnectionDrain != 0 {
			needs(ruleConnectionDrain, "connection_drain")
		}
		if c.Groups[i].KeepWithoutQuorum {
			needs(ruleKeepWithoutQuorum, "on_quorum_loss")
		}
		if c.Groups[i].OnStopFail != "" {
			needs(ruleStopFailurePolicy, "on_stop_fail")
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
		entries = entries || s.Nodes[i].Crashes != nil
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.MoveAcceptsLoss && !s.Has(RuleUnreplicatedData) {
			violate("format", "the move of group %s has a field that requires format 11", g.Name)
		}
		entries = entries || s.Groups[i].Evictions != nil
		for _, f := range s.Groups[i].Failures {
			hasWallClockTimes, entries = hasWallClockTimes || f.Times != nil, entries || f.Recent != nil
		}
	}
	if s.Has(ruleTimedByEntries) && hasWallClockTimes || !s.Has(ruleTimedByEntries) && entries {
		violate("format", "the time windows belong to a different format than the cluster uses")
	}
	for i := range s.Replicas {
		if x := &s.Replicas[i]; s.hasNewerReplicaFields(x) {
			violate("format", "the replicas of %s have fields that require a newer format", x.Resource)
		}
	}
	for i := range s.Fences {
		if f := &s.Fences[i]; !s.Has(rulePowerReturn) && slices.ContainsFunc(f.Attempts, func(a Attempt) bool { return a.PowerReturned }) {
			violate("format", "fence %d has fields that require format 9", f.ID)
		}
	}
	if !s.Has(rulePowerCutRecords) {
		checkFirstFormat(s, violate)
	}
}

// hasNewerReplicaFields reports whether x has a field of a rule that is not enabled.
func (s *State) hasNewerReplicaFields(x *Replica) bool {
	return !s.Has(ruleRejoinedReplicas) && slices.ContainsFunc(x.Behind, func(b OutOfSyncNode) bool { return b.Rejoined }) ||
		!s.Has(ruleAsyncNodes) && slices.ContainsFunc(x.Copies, func(c Copy) bool { return c.Async != AsyncProgress{} }) ||
		!s.Has(RuleUnreplicatedData) && slices.ContainsFunc(x.Copies, func(c Copy) bool { return c.Unreplicated != "" }) ||
		!s.Has(RuleStalledStandbys) && slices.ContainsFunc(x.Copies, func(c Copy) bool { return c.Stalled != "" }) ||
		!s.Has(ruleStopPosition) && x.Stop.Known() ||
		!s.Has(RuleStandbyByDefault) && x.PeakStandbys != 0 ||
		!s.Has(ruleReplicaCauses) && slices.ContainsFunc(x.Copies, func(c Copy) bool { return c.Cause != "" }) ||
		!s.Has(ruleReplicaPosition) && slices.ContainsFunc(x.Copies, func(c Copy) bool { return c.Position.Known() }) ||
		!s.Has(ruleFencingByReplication) && slices.ContainsFunc(x.Copies, func(c Copy) bool { return c.Detached != 0 })
}
