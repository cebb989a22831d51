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
	skewWarnThreshold      = time.Second     // logs of two nodes can hardly be read side by side
	skewBadThreshold       = 2 * time.Minute // certificates of a fresh join are not valid yet
	certExpiryWarning      = 30 * 24 * time.Hour
	maxRxDelayMicros       = 1000 // microseconds
	freeSpaceWarnThreshold = 512 << 20
	freeSpaceBadThreshold  = 64 << 20
	fsyncWarnThreshold     = 50 * time.Millisecond
	fsyncBadThreshold      = 500 * time.Millisecond
)

// checks are all checks, in the order of the report.
var checks = []struct {
	name string
	run  func(*checker)
}{
	{"daemon", (*checker).checkDaemon},
	{"node-file", (*checker).checkNodeFile},
	{"links", (*checker).checkLinks},
	{"single-points", (*checker).checkSinglePointsOfFailure},
	{"link-beats", (*checker).checkHeartbeats},
	{"tcp", (*checker).checkTCP},
	{"firewall", (*checker).checkFirewall},
	{"offload", (*checker).checkOffload},
	{"rp-filter", (*checker).checkRPFilter},
	{"mtu", (*checker).checkMTU},
	{"addresses", (*checker).checkNetworkManagers},
	{"places", (*checker).checkResourceConflicts},
	{"ping", (*checker).checkPingTargets},
	{"clock", (*checker).checkClock},
	{"skew", (*checker).checkClockSkew},
	{"certificate", (*checker).checkCertificate},
	{"realtime", (*checker).checkRealtime},
	{"unit", (*checker).checkUnit},
	{"sleep", (*checker).checkSleep},
	{"uuid", (*checker).checkUUID},
	{"fence-devices", (*checker).checkFenceDevices},
	{"passwords", (*checker).checkPasswords},
	{"bmc-network", (*checker).checkBMCNetwork},
	{"watchdog", (*checker).checkWatchdog},
	{"watchdog-evidence", (*checker).checkWatchdogEvidence},
	{"disk", (*checker).checkDisk},
	{"fsync", (*checker).checkFsync},
	{"reservations", (*checker).checkReservations},
	{"versions", (*checker).checkVersions},
	{"quorum", (*checker).checkQuorum},
}

// Judge says what the facts mean. It is pure: the same facts give the same findings.
func Judge(f Facts) []Finding {
	j := &checker{facts: f}
	for _, c := range checks {
		j.currentCheck = c.name
		c.run(j)
	}
	return j.findings
}

type checker struct {
	facts        Facts
	currentCheck string // the one that runs
	findings     []Finding
}

func (j *checker) report(subject string, l Level, text, remedy string) {
	j.findings = append(j.findings, Finding{Check: j.currentCheck, Subject: subject, Level: l, Text: text, Mend: remedy})
}

func (j *checker) reportOK(text string) { j.report("", OK, text, "") }

func (j *checker) reportSkipped(why string) { j.report("", Skipped, why, "") }

// reportOKIfNoFindings says ok, unless the check has found something already.
func (j *checker) reportOKIfNoFindings(text string) {
	if !slices.ContainsFunc(j.findings, func(f Finding) bool { return f.Check == j.currentCheck }) {
		j.reportOK(text)
	}
}

// reportSkippedNodes reports that the check could not cover some nodes, which also keeps fine from reporting success.
func (j *checker) reportSkippedNodes(what string, nodes []string, why string) {
	if len(nodes) > 0 {
		j.reportSkipped(what + " not checked for " + strings.Join(nodes, ", ") + ": " + why)
	}
}

// peersWhere returns the names of the other nodes that satisfy the predicate.
func (j *checker) peersWhere(matches func(control.LocalPeer) bool) (names []string) {
	if j.facts.Daemon == nil {
		return nil
	}
	for _, p := range j.facts.Daemon.Peers {
		if matches(p) {
			names = append(names, p.Name)
		}
	}
	return names
}

// reportUnresponsivePeers calls reportSkippedNodes for the nodes that did not respond to the daemon's query.
func (j *checker) reportUnresponsivePeers(what string) {
	j.reportSkippedNodes(what, j.peersWhere(func(p control.LocalPeer) bool { return !p.Answered }), "no response")
}

const needsDaemonText = "not checked, because the daemon is not responding"

func (j *checker) checkDaemon() {
	if j.facts.Daemon == nil && j.facts.NoNode {
		j.reportSkipped("the daemon was not checked, because this machine is not a cluster node")
		return
	}
	if j.facts.Daemon == nil {
		j.report("", Bad, "the daemon is not responding: "+j.facts.NoDaemon, "check the log on this node: journalctl -u picket")
		return
	}
	j.reportOK(fmt.Sprintf("the daemon is running (%s, process %d)", j.facts.Daemon.Version, j.facts.Daemon.PID))
}

func (j *checker) checkNodeFile() {
	switch {
	case j.facts.NoNode && j.facts.Daemon == nil:
		j.report("", Bad, "this machine is not a cluster node: it has no node.yaml", control.NoNodeRemedy)
	case j.facts.NodeFile != "":
		j.report("", Bad, j.facts.NodeFile, "correct the error in node.yaml")
	default:
		j.reportOK("node.yaml is valid")
	}
}
