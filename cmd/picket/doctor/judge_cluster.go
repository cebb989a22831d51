package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// checkClockSkew compares each peer's clock with this node's. Only the part of an offset that exceeds the
// measurement error counts.
func (j *checker) checkClockSkew() {
	if j.facts.Daemon == nil {
		j.reportSkipped("clock skew between nodes: " + needsDaemonText)
		return
	}
	answered := 0
	for _, p := range j.facts.Daemon.Peers {
		if !p.Answered {
			continue
		}
		answered++
		off := time.Duration(p.OffsetMS) * time.Millisecond
		level := OK
		switch minSkew := off.Abs() - time.Duration(p.ErrorMS)*time.Millisecond; {
		case minSkew > skewBadThreshold:
			level = Bad
		case minSkew > skewWarnThreshold:
			level = Warn
		}
		if level != OK {
			j.report(p.Name, level,
				fmt.Sprintf("the clock of %s differs from this node's by %v (accurate to %d ms)", p.Name, off, p.ErrorMS),
				"synchronize both clocks with NTP")
		}
	}
	if len(j.facts.Daemon.Peers) == 0 {
		j.reportSkipped("clock skew was not checked, because this node knows no other nodes")
	}
	j.skipUnresponsivePeers("clock skew was")
	j.reportOKIfNoFindings(fmt.Sprintf("the clocks of %d peer(s) are within one second of this node's clock", answered))
}

func (j *checker) checkCertificate() {
	d := j.facts.Daemon
	if d == nil || d.CertUntil.IsZero() {
		j.reportSkipped("this node's certificate: " + needsDaemonText)
		return
	}
	switch left := d.CertUntil.Sub(j.facts.Now); {
	case j.facts.Now.Before(d.CertFrom):
		j.report("", Bad,
			fmt.Sprintf("this node's certificate is not valid until %s, so the clock is probably behind", d.CertFrom.Format(time.RFC3339)),
			"correct the system clock")
	case left <= 0:
		j.report("", Bad, fmt.Sprintf("this node's certificate expired at %s", d.CertUntil.Format(time.RFC3339)),
			"check the system clock and fix any problems shown by picket status; then renew the certificate: picket reload")
	case left < certExpiryWarning:
		j.report("", Warn, fmt.Sprintf("this node's certificate expires at %s", d.CertUntil.Format(time.RFC3339)),
			"fix any problems shown by picket status; then renew the certificate: picket reload")
	default:
		j.reportOK(fmt.Sprintf("this node's certificate is valid until %s", d.CertUntil.Format("2006-01-02")))
	}
}

func (j *checker) checkVersions() {
	if j.facts.Status == nil {
		j.reportSkipped("node versions: " + needsDaemonText)
		return
	}
	nodesByVersion := map[string][]string{}
	for _, n := range j.facts.Status.Nodes {
		if n.Version != "" && !n.Is(state.NodeLeft) {
			nodesByVersion[n.Version] = append(nodesByVersion[n.Version], n.Name)
		}
	}
	if len(nodesByVersion) > 1 {
		var parts []string
		for v, names := range nodesByVersion {
			parts = append(parts, strings.Join(names, ", ")+": "+v)
		}
		slices.Sort(parts)
		j.report("", Warn, "the nodes run different versions ("+strings.Join(parts, "; ")+")", "finish the rolling upgrade; see docs/how-to/upgrade.md")
	}
	// An unfinished upgrade is not a warning, because an upgrade script may end by running picket doctor.
	if u := j.facts.Status.Upgrade; u != nil {
		j.reportOKIfNoFindings(u.Text + "; " + u.Action)
	}
	j.skipUnresponsivePeers("the running version was")
	j.reportOKIfNoFindings("all nodes run the same version")
}

// lacksClusterState reports whether no leader has reached this node since it joined, as happens behind a closed firewall.
func (j *checker) lacksClusterState() bool {
	return j.facts.Status != nil && !j.facts.Status.Quorum.OK && j.facts.Status.Quorum.Voters == 0
}

func (j *checker) checkQuorum() {
	if j.facts.Status == nil {
		j.reportSkipped("quorum: " + needsDaemonText)
		return
	}
	q := j.facts.Status.Quorum
	switch {
	case j.lacksClusterState():
		j.report("", Bad, "this node has not received the cluster's state yet, so it cannot vote or run groups",
			fmt.Sprintf("if this persists, check that the other nodes are running and can connect to TCP port %d of this node", j.facts.Port))
	case !q.OK:
		j.report("", Bad, fmt.Sprintf("only %d of %d voters are reachable, so this node has no quorum and cannot run groups", q.Reachable, q.Voters),
			"restore the failed nodes or links; to find them, run: picket status")
	case q.Voters < 3:
		j.report("", Warn, fmt.Sprintf("with %d voter(s), the cluster cannot tolerate a node failure", q.Voters), "add a third node, or add a witness to a two-node cluster: picket witness use ADDRESS")
	case q.Voters%2 == 0:
		j.report("", Warn, fmt.Sprintf("%d voters tolerate no more failures than %d voters would", q.Voters, q.Voters-1),
			"add one more node, which can be a witness node")
	case q.Reachable < q.Voters:
		j.report("", Warn, fmt.Sprintf("only %d of %d voters are reachable", q.Reachable, q.Voters), "restore the other voters; to find them, run: picket status")
	}
	for _, c := range j.facts.Status.Conditions {
		if c.Code == string(reason.WitnessFails) || c.Code == string(reason.VoteSpent) {
			j.report("", Warn, c.Text, c.Action)
		}
	}
	j.reportOKIfNoFindings(fmt.Sprintf("all %d voters are reachable, and quorum survives the loss of %d of them", q.Voters, (q.Voters-1)/2))
}

// checkServices reports the groups that should be running and are not known to serve their clients, and other urgent problems.
// It warns about checks that fail or cannot run, and about nodes on which a group would not work.
func (j *checker) checkServices() {
	s := j.facts.Status
	if s == nil {
		j.reportSkipped("services: " + needsDaemonText)
		return
	}
	if s.Source != control.SourceLeader || s.Shadow {
		j.reportSkipped("services were not checked, because no leader that manages them has answered")
		return
	}
	for _, t := range s.Troubles {
		if t.IsOutage() {
			j.report(t.Groups[0], Bad, t.Text, "for the next step, run: picket why "+t.Groups[0])
		}
	}
	for _, h := range s.Headlines {
		if h.Act == control.ActNow && len(h.Groups) == 0 {
			j.report(h.Node, Bad, h.Sentence(), "for the next step, run: picket status")
		}
	}
	for _, c := range s.Conditions {
		t := s.TroubleOf(c.Subject)
		switch code := reason.Code(c.Code); {
		case t != nil && t.IsOutage():
		case code.Has(reason.DoubtsService):
			j.report(c.Subject, Warn, c.Text, "for the next step, run: picket status")
		case code == reason.CannotStartThere, code == reason.ClientCheckUnavailable, code == reason.ClientCheckFailedHere,
			code == reason.DatabaseCancelUnguarded, code == reason.DatabaseStatementTimeout:
			j.report(c.Subject, Warn, c.Text, c.Action)
		}
	}
	j.reportMissingFailoverTargets()
	j.reportOKIfNoFindings("no group has an outage")
}

// reportMissingFailoverTargets warns if no other node could take a group. Other checks cover quorum and fencing.
func (j *checker) reportMissingFailoverTargets() {
	if j.facts.Status.Survives == nil {
		return
	}
	for _, n := range j.facts.Status.Survives.Nodes {
		if len(n.Down) > 0 && n.Reason != nil && n.Reason.Code == string(reason.NoCandidate) {
			j.report(n.Down[0], Warn, fmt.Sprintf("group %s could not fail over from %s: %s", n.Down[0], n.Node, n.Reason.Text),
				"add a node to the group's 'nodes' list, or find out why its other nodes are excluded: picket why "+n.Down[0])
		}
	}
}
