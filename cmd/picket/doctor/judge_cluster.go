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
		j.skip("the peers' clocks: " + needsDaemon)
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
				fmt.Sprintf("the clock of %s is %v off this node's (known to within %d ms)", p.Name, off, p.ErrorMS),
				"synchronise both clocks with NTP")
		}
	}
	if answered == 0 {
		j.skip("no peer answered")
	}
	j.fine(fmt.Sprintf("the clocks of %d peers agree with this one to within a second", answered))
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
			fmt.Sprintf("this node's certificate is valid from %s only: the clock is behind", d.CertFrom.Format(time.RFC3339)),
			"set the clock")
	case left <= 0:
		j.say("", Bad, fmt.Sprintf("this node's certificate ran out at %s", d.CertUntil.Format(time.RFC3339)),
			"see that the clock is right, and mend what picket status names; then: picket reload, which renews it")
	case left < certSoon:
		j.say("", Warn, fmt.Sprintf("this node's certificate runs out at %s", d.CertUntil.Format(time.RFC3339)),
			"mend what picket status names; then: picket reload, which renews it")
	default:
		j.ok(fmt.Sprintf("this node's certificate is valid until %s", d.CertUntil.Format("2006-01-02")))
	}
}

func (j *judge) versions() {
	if j.f.Status == nil {
		j.skip("the versions of the nodes: " + needsDaemon)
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
		j.say("", Warn, "the nodes run different versions ("+strings.Join(parts, "; ")+")", "finish the upgrade: docs/how-to/upgrade.md")
	}
	if u := j.f.Status.Upgrade; u != nil { // no warning: a script that upgrades may end with picket doctor
		j.fine(u.Text + "; " + u.Action)
		return
	}
	j.fine("all nodes run one version")
}

func (j *judge) quorum() {
	if j.f.Status == nil {
		j.skip("the voters: " + needsDaemon)
		return
	}
	q := j.f.Status.Quorum
	switch {
	case !q.OK:
		j.say("", Bad, fmt.Sprintf("%d of %d voters are reachable: no quorum, nothing may run here", q.Reachable, q.Voters),
			"bring back nodes or links: picket status")
	case q.Voters < 3:
		j.say("", Warn, fmt.Sprintf("%d voter(s) survive the loss of none", q.Voters), "join a third machine, or give two a witness: picket witness use ADDRESS")
	case q.Voters%2 == 0:
		j.say("", Warn, fmt.Sprintf("%d voters survive the loss of no more than %d would", q.Voters, q.Voters-1),
			"join one more, as a witness if need be")
	case q.Reachable < q.Voters:
		j.say("", Warn, fmt.Sprintf("%d of %d voters are reachable", q.Reachable, q.Voters), "bring the others back: picket status")
	}
	for _, c := range j.f.Status.Conditions {
		if c.Code == string(reason.WitnessFails) || c.Code == string(reason.VoteSpent) {
			j.say("", Warn, c.Text, c.Action)
		}
	}
	j.fine(fmt.Sprintf("%d voters, all reachable: the loss of %d leaves a quorum", q.Voters, (q.Voters-1)/2))
}
