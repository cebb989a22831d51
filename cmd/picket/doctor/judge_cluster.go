package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

func (j *judge) skew() {
	if j.f.Daemon == nil {
		j.skip("clock skew between nodes: " + needsDaemon)
		return
	}
	answered := 0
	for _, p := range j.f.Daemon.Peers {
		if !p.Answered {
			continue
		}
		answered++
		off := time.Duration(p.OffsetMS) * time.Millisecond
		level := OK
		switch least := off.Abs() - time.Duration(p.ErrorMS)*time.Millisecond; {
		case least > skewBad:
			level = Bad
		case least > skewWarn:
			level = Warn
		}
		if level != OK {
			j.say(p.Name, level,
				fmt.Sprintf("the clock of %s differs from this node's by %v (accurate to %d ms)", p.Name, off, p.ErrorMS),
				"synchronize both clocks with NTP")
		}
	}
	if len(j.f.Daemon.Peers) == 0 {
		j.skip("clock skew was not checked, because there are no other nodes")
	}
	j.skipSilentPeers("clock skew was")
	j.fine(fmt.Sprintf("the clocks of %d peer(s) are within one second of this node's clock", answered))
}

func (j *judge) certificate() {
	d := j.f.Daemon
	if d == nil || d.CertUntil.IsZero() {
		j.skip("this node's certificate: " + needsDaemon)
		return
	}
	switch left := d.CertUntil.Sub(j.f.Now); {
	case j.f.Now.Before(d.CertFrom):
		j.say("", Bad,
			fmt.Sprintf("this node's certificate is not valid until %s, so the clock is probably behind", d.CertFrom.Format(time.RFC3339)),
			"correct the system clock")
	case left <= 0:
		j.say("", Bad, fmt.Sprintf("this node's certificate expired at %s", d.CertUntil.Format(time.RFC3339)),
			"check the system clock and fix any problems shown by picket status; then renew the certificate: picket reload")
	case left < certSoon:
		j.say("", Warn, fmt.Sprintf("this node's certificate expires at %s", d.CertUntil.Format(time.RFC3339)),
			"fix any problems shown by picket status; then renew the certificate: picket reload")
	default:
		j.ok(fmt.Sprintf("this node's certificate is valid until %s", d.CertUntil.Format("2006-01-02")))
	}
}

func (j *judge) versions() {
	if j.f.Status == nil {
		j.skip("node versions: " + needsDaemon)
		return
	}
	by := map[string][]string{}
	for _, n := range j.f.Status.Nodes {
		if n.Version != "" && n.State != "left" {
			by[n.Version] = append(by[n.Version], n.Name)
		}
	}
	if len(by) > 1 {
		var parts []string
		for v, names := range by {
			parts = append(parts, strings.Join(names, ", ")+": "+v)
		}
		slices.Sort(parts)
		j.say("", Warn, "the nodes run different versions ("+strings.Join(parts, "; ")+")", "finish the rolling upgrade; see docs/how-to/upgrade.md")
	}
	if u := j.f.Status.Upgrade; u != nil { // no warning: a script that upgrades may end with picket doctor
		j.fine(u.Text + "; " + u.Action)
	}
	j.skipSilentPeers("the running version was")
	j.fine("all nodes run the same version")
}

func (j *judge) quorum() {
	if j.f.Status == nil {
		j.skip("quorum: " + needsDaemon)
		return
	}
	q := j.f.Status.Quorum
	switch {
	case !q.OK:
		j.say("", Bad, fmt.Sprintf("only %d of %d voters are reachable, so this node has no quorum and cannot run groups", q.Reachable, q.Voters),
			"restore the failed nodes or links; to find them, run: picket status")
	case q.Voters < 3:
		j.say("", Warn, fmt.Sprintf("with %d voter(s), the cluster cannot tolerate a node failure", q.Voters), "add a third node, or add a witness to a two-node cluster: picket witness use ADDRESS")
	case q.Voters%2 == 0:
		j.say("", Warn, fmt.Sprintf("%d voters tolerate no more failures than %d voters would", q.Voters, q.Voters-1),
			"add one more node, which can be a witness node")
	case q.Reachable < q.Voters:
		j.say("", Warn, fmt.Sprintf("only %d of %d voters are reachable", q.Reachable, q.Voters), "restore the other voters; to find them, run: picket status")
	}
	for _, c := range j.f.Status.Conditions {
		if c.Code == string(reason.WitnessFails) || c.Code == string(reason.VoteSpent) {
			j.say("", Warn, c.Text, c.Action)
		}
	}
	j.fine(fmt.Sprintf("all %d voters are reachable, and quorum survives the loss of %d of them", q.Voters, (q.Voters-1)/2))
}
