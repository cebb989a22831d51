package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// Thresholds of the judgement.
const (
	skewWarn   = time.Second     // logs of two nodes can hardly be read side by side
	skewBad    = 2 * time.Minute // certificates of a fresh join are not valid yet
	certSoon   = 30 * 24 * time.Hour
	rxDelayMax = 1000 // microseconds
	freeWarn   = 512 << 20
	freeBad    = 64 << 20
	fsyncWarn  = 50 * time.Millisecond
	fsyncBad   = 500 * time.Millisecond
)

// checks are all checks, in the order of the report.
var checks = []struct {
	name string
	run  func(*judge)
}{
	{"daemon", (*judge).daemon},
	{"node-file", (*judge).nodeFile},
	{"links", (*judge).links},
	{"single-points", (*judge).singlePoints},
	{"link-beats", (*judge).heartbeats},
	{"tcp", (*judge).tcp},
	{"firewall", (*judge).firewall},
	{"offload", (*judge).offload},
	{"rp-filter", (*judge).rpFilter},
	{"mtu", (*judge).mtu},
	{"addresses", (*judge).addresses},
	{"places", (*judge).places},
	{"ping", (*judge).ping},
	{"clock", (*judge).clock},
	{"skew", (*judge).skew},
	{"certificate", (*judge).certificate},
	{"realtime", (*judge).realtime},
	{"unit", (*judge).unit},
	{"sleep", (*judge).sleep},
	{"uuid", (*judge).uuid},
	{"fence-devices", (*judge).fence},
	{"passwords", (*judge).passwords},
	{"bmc-network", (*judge).bmcNetwork},
	{"watchdog", (*judge).watchdog},
	{"watchdog-evidence", (*judge).watchdogEvidence},
	{"disk", (*judge).disk},
	{"fsync", (*judge).fsync},
	{"reservations", (*judge).reservations},
	{"versions", (*judge).versions},
	{"quorum", (*judge).quorum},
}

// Judge says what the facts mean. It is pure: the same facts give the same findings.
func Judge(f Facts) []Finding {
	j := &judge{f: f}
	for _, c := range checks {
		j.check = c.name
		c.run(j)
	}
	return j.out
}

type judge struct {
	f     Facts
	check string // the one that runs
	out   []Finding
}

func (j *judge) say(subject string, l Level, text, mend string) {
	j.out = append(j.out, Finding{Check: j.check, Subject: subject, Level: l, Text: text, Mend: mend})
}

func (j *judge) ok(text string) { j.say("", OK, text, "") }

func (j *judge) skip(why string) { j.say("", Skipped, why, "") }

// fine says ok, unless the check has found something already.
func (j *judge) fine(text string) {
	if !slices.ContainsFunc(j.out, func(f Finding) bool { return f.Check == j.check }) {
		j.ok(text)
	}
}

// skipNodes reports that the check could not cover some nodes, which also keeps fine from reporting success.
func (j *judge) skipNodes(what string, nodes []string, why string) {
	if len(nodes) > 0 {
		j.skip(what + " not checked for " + strings.Join(nodes, ", ") + ": " + why)
	}
}

// peersWhere returns the names of the other nodes that satisfy the predicate.
func (j *judge) peersWhere(is func(control.LocalPeer) bool) (names []string) {
	if j.f.Daemon == nil {
		return nil
	}
	for _, p := range j.f.Daemon.Peers {
		if is(p) {
			names = append(names, p.Name)
		}
	}
	return names
}

// skipSilentPeers calls skipNodes for the nodes that did not respond to the daemon's query.
func (j *judge) skipSilentPeers(what string) {
	j.skipNodes(what, j.peersWhere(func(p control.LocalPeer) bool { return !p.Answered }), "no response")
}

const needsDaemon = "not checked, because the daemon is not responding"

func (j *judge) daemon() {
	if j.f.Daemon == nil && j.f.NoNode {
		j.skip("the daemon was not checked, because this machine is not a cluster node")
		return
	}
	if j.f.Daemon == nil {
		j.say("", Bad, "the daemon is not responding: "+j.f.NoDaemon, "check the log on this node: journalctl -u picket")
		return
	}
	j.ok(fmt.Sprintf("the daemon is running (%s, process %d)", j.f.Daemon.Version, j.f.Daemon.PID))
}

func (j *judge) nodeFile() {
	switch {
	case j.f.NoNode && j.f.Daemon == nil:
		j.say("", Bad, "this machine is not a cluster node: it has no node.yaml", control.NoNodeRemedy)
	case j.f.NodeFile != "":
		j.say("", Bad, j.f.NodeFile, "correct the error in node.yaml")
	default:
		j.ok("node.yaml is valid")
	}
}
