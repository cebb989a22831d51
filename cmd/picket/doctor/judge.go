package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// Thresholds at which a finding becomes Warn or Bad.
const (
	skewWarnThreshold      = time.Second     // makes the logs of two nodes hard to correlate
	skewBadThreshold       = 2 * time.Minute // a newly joined node's certificate appears not yet valid
	certExpiryWarning      = 30 * 24 * time.Hour
	maxRxDelayMicros       = 1000
	freeSpaceWarnThreshold = 512 << 20
	freeSpaceBadThreshold  = 64 << 20
	fsyncWarnThreshold     = 50 * time.Millisecond
	fsyncBadThreshold      = 500 * time.Millisecond
)

// checks lists all checks in the order in which they appear in the report.
var checks = []struct {
	name string
	run  func(*checker)
}{
	{"daemon", (*checker).checkDaemon},
	{"node-file", (*checker).checkNodeConfig},
	{"links", (*checker).checkLinks},
	{"single-points", (*checker).checkSinglePointsOfFailure},
	{"link-beats", (*checker).checkHeartbeats},
	{"tcp", (*checker).checkTCP},
	{"firewall", (*checker).checkFirewall},
	{"offload", (*checker).checkOffload},
	{"rp-filter", (*checker).checkRPFilter},
	{"remote-clients", (*checker).checkRemoteClients},
	{"mtu", (*checker).checkMTU},
	{"path-mtu", (*checker).checkPathMTU},
	{"round-trip", (*checker).checkRoundTrip},
	{"segment", (*checker).checkSharedSegment},
	{"addresses", (*checker).checkNetworkManagers},
	{"places", (*checker).checkResourceConflicts},
	{"ping", (*checker).checkPingTargets},
	{"health-endpoint", (*checker).checkHealthEndpoint},
	{"clock", (*checker).checkClockSync},
	{"skew", (*checker).checkClockSkew},
	{"certificate", (*checker).checkCertificate},
	{"realtime", (*checker).checkRealtime},
	{"unit", (*checker).checkSystemdUnit},
	{"sleep", (*checker).checkSuspendSettings},
	{"uuid", (*checker).checkUUID},
	{"fence-devices", (*checker).checkFenceDevices},
	{"address-deadline", (*checker).checkAddressDeadline},
	{"service-deadline", (*checker).checkServiceDeadline},
	{"passwords", (*checker).checkPasswords},
	{"bmc-network", (*checker).checkBMCNetwork},
	{"watchdog", (*checker).checkWatchdog},
	{"watchdog-evidence", (*checker).checkWatchdogEvidence},
	{"disk", (*checker).checkDisk},
	{"fsync", (*checker).checkFsync},
	{"reservations", (*checker).checkReservationKeys},
	{"versions", (*checker).checkVersions},
	{"quorum", (*checker).checkQuorum},
	{"services", (*checker).checkServices},
	{"client-checks", (*checker).checkClientChecks},
	{"safe-setup", (*checker).checkSafeSetup},
}

// EvaluateFacts runs all checks on f and returns their findings. It is a pure function: the same facts always give the
// same findings.
func EvaluateFacts(f Facts) []Finding {
	j := &checker{facts: f}
	for _, c := range checks {
		j.currentCheck = c.name
		c.run(j)
	}
	return j.findings
}

// checker runs the checks on a set of facts and accumulates their findings.
type checker struct {
	facts        Facts
	currentCheck string // name of the running check
	findings     []Finding
}

// report adds a finding for the running check.
func (j *checker) report(subject string, l Level, text, remedy string) {
	j.findings = append(j.findings, Finding{Check: j.currentCheck, Subject: subject, Level: l, Text: text, Mend: remedy})
}

func (j *checker) reportOK(text string) { j.report("", OK, text, "") }

func (j *checker) reportSkipped(why string) { j.report("", Skipped, why, "") }

// reportOKIfNoFindings adds an OK finding unless the running check has already reported something.
func (j *checker) reportOKIfNoFindings(text string) {
	if !j.hasFindings() {
		j.reportOK(text)
	}
}

// hasFindings reports whether the running check has reported anything.
func (j *checker) hasFindings() bool {
	return slices.ContainsFunc(j.findings, func(f Finding) bool { return f.Check == j.currentCheck })
}

// reportSkippedNodes reports that the check could not cover the given nodes, if there are any. That also
// prevents reportOKIfNoFindings from reporting success.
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

// skipUnresponsivePeers calls reportSkippedNodes for the nodes that did not respond to the daemon's query.
func (j *checker) skipUnresponsivePeers(what string) {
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

func (j *checker) checkNodeConfig() {
	switch {
	case j.facts.NoNode && j.facts.Daemon == nil:
		remedy := control.NoNodeRemedy
		if j.facts.HasBootstrapFile {
			remedy = control.BootstrapRemedy
		}
		j.report("", Bad, "this machine is not a cluster node: it has no node.yaml", remedy)
	case j.facts.NodeFile != "":
		j.report("", Bad, j.facts.NodeFile, "correct the error in node.yaml")
	default:
		j.reportOK("node.yaml is valid")
	}
}

func collectDeadlineCoverage(s control.Status) map[string]control.DeadlineCoverage {
	out := map[string]control.DeadlineCoverage{}
	for _, g := range s.Groups {
		if g.Deadline != nil {
			out[g.Name] = *g.Deadline
		}
	}
	return out
}

func (j *checker) checkServiceDeadline() {
	if j.facts.NoFence != "" {
		j.reportSkipped(j.facts.NoFence)
		return
	}
	for _, group := range slices.Sorted(maps.Keys(j.facts.Deadlines)) {
		d := j.facts.Deadlines[group]
		switch text := "group " + group + ": " + d.Text(); d.Cause {
		case "":
			j.report(group, OK, text+", but not local clients that use a Unix socket", "")
		case control.UncoveredEscapes:
			j.report(group, Bad, text, "remove the cause, because this service can stay reachable on a failed node (see docs/concepts/service-deadline.md)")
		case control.UncoveredUnverified:
			j.reportSkipped(text)
		default: // This is the administrator's choice, and a warning would change the exit code after an upgrade.
			j.report(group, OK, text, "")
		}
	}
	j.reportOKIfNoFindings("no group fails over without fencing")
}

// checkSafeSetup fails if the cluster works, but its setup puts data at risk or lets a failure go unnoticed.
func (j *checker) checkSafeSetup() {
	s := j.facts.Status
	if s == nil || s.Source != control.SourceLeader {
		j.reportSkipped("the safety of the configuration was not checked, because no leader has answered")
		return
	}
	for _, c := range s.Conditions {
		switch reason.Code(c.Code) {
		case reason.ConfigUnsafe, reason.ConfigOutdated, reason.ResourceUnsafe, reason.NobodyAlerted:
			j.report(c.Subject, Bad, c.Text, c.Action)
		}
	}
	if j.facts.LacksAlertTargets {
		j.reportOKIfNoFindings("the configuration has no unsafe setting, but no alert target, so nobody would be notified of a failure; see docs/how-to/monitoring.md")
	}
	j.reportOKIfNoFindings("the configuration has no unsafe setting")
}

func (j *checker) checkHealthEndpoint() {
	if j.facts.Daemon == nil {
		j.reportSkipped("the health endpoint: " + needsDaemonText)
		return
	}
	switch e := j.facts.Daemon.HealthEndpoint; {
	case e == nil:
		j.reportOK("the health endpoint for load balancers is disabled")
	case e.Problem != "":
		j.report("", Bad, fmt.Sprintf("the health endpoint cannot listen on %s, so load balancers send this node no clients: %s", e.Addr, e.Problem),
			"free that port, and picket opens it automatically; or change 'health' in node.yaml, then run: picket reload")
	default:
		text := fmt.Sprintf("the health endpoint listens on %s, and answers 200 for %s", e.Addr, cmp.Or(strings.Join(e.Serving, ", "), "no group"))
		if e.RootGroup != "" {
			text += "; /primary and /replica refer to group " + e.RootGroup
		}
		j.reportHealthPort(text)
	}
}
