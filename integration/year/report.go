package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

// timeline tells a week: what was done, what services and machines did, and what status said when that changed.
func (f *facts) timeline(found []violation) string {
	var all []remark
	add := func(at time.Duration, format string, args ...any) {
		if at >= 0 && at <= f.end {
			all = append(all, remark{at, fmt.Sprintf(format, args...)})
		}
	}
	for _, t := range f.troubles {
		if add(t.from, "* %s %s %s", t.kind, t.group, t.node); t.err != nil {
			add(t.to, "* %s could not be injected: %v", t.kind, t.err)
		} else if t.to-t.from > time.Second {
			add(t.to, "* %s is over", t.kind)
		}
	}
	for _, e := range f.diary {
		add(f.at(e.T), "  %s on %s: %s%s", e.Group, e.Node, e.Word, map[bool]string{true: ", by hand"}[e.ByHand])
	}
	for _, o := range f.outs {
		add(o.from, "  %s is off (%s)", o.node, o.source)
		add(o.to, "  %s is on", o.node)
	}
	for group, list := range f.answers {
		for i, a := range list {
			if i+1 == len(list) || list[i+1].T-a.T > int64(time.Second) {
				add(f.at(a.T)+time.Second, "  the client has lost %s", group)
			}
			if i > 0 && (a.T-list[i-1].T > int64(time.Second) || a.Life != list[i-1].Life) {
				add(f.at(a.T), "  the client has %s on %s", group, a.Node)
			}
		}
	}
	said := map[string]bool{}
	for _, l := range f.looks {
		if key := reNumbers.ReplaceAllString(l.gist(), ""); !said[key] && l.State != "" {
			add(f.at(l.to), "    %s says %s", l.node, l.gist())
			if len(said) == len(f.nodes) || l.State == "ok" {
				clear(said)
			}
			said[key] = true
		}
	}
	for _, r := range f.remedies {
		add(r.at, "> the administrator %s", r.text)
	}
	if f.db != nil {
		for _, loss := range f.db.accepted {
			add(f.at(loss.at), "> %s was run; its cost was: %s", loss.command, loss.cost)
		}
		inSync := f.members
		for _, s := range f.db.samples {
			if !slices.Equal(s.inSync, inSync) {
				add(f.at(s.to), "    in-sync replicas of %s: %v", pg, s.inSync)
			}
			inSync = s.inSync
		}
	}
	for _, v := range found {
		add(v.at, "! %s", v)
	}
	slices.SortStableFunc(all, func(a, b remark) int { return cmp.Compare(a.at, b.at) })
	var b strings.Builder
	fmt.Fprintf(&b, "The week began at %s.\n", f.wall.UTC().Format("15:04:05.000"))
	for _, r := range all {
		fmt.Fprintf(&b, "%6.1f %s\n", r.at.Seconds(), r.text)
	}
	if n := len(f.looks); f.unwell != "" && n > 0 {
		fmt.Fprintf(&b, "\nThe last status: %+v\n", f.looks[n-1].statusReport)
	}
	return b.String()
}

// tally counts what was played. It is safe for concurrent use.
type tally struct {
	mu                                    sync.Mutex
	weeks, mixed, moments, strict         int
	answers, looks, lives, outs, remedies int
	wait                                  time.Duration
	kinds                                 map[string]int
	broken                                map[string]int

	db struct {
		weeks, acks, missing, accepted int
		wait                           time.Duration
	}
}

func (t *tally) add(f *facts, found []violation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.kinds == nil {
		t.kinds, t.broken = map[string]int{}, map[string]int{}
	}
	if t.weeks++; f.mixed {
		t.mixed++
	}
	for at := time.Second; at < f.end && !f.mixed; at += time.Second {
		for _, g := range groups {
			if t.moments++; !f.mayInterrupt(g.name, f.lastNode(g.name, at), at) {
				t.strict++
			}
		}
	}
	for _, tr := range f.troubles {
		if tr.err == nil {
			t.kinds[tr.kind]++
		}
	}
	for _, list := range f.answers {
		t.answers += len(list)
	}
	for _, l := range f.lives {
		if l.begin >= 0 {
			t.lives++
		}
	}
	t.wait = max(t.wait, f.longestWait())
	t.looks, t.outs, t.remedies = t.looks+len(f.looks), t.outs+len(f.outs), t.remedies+len(f.remedies)
	if f.db != nil {
		missing, _ := f.db.splitAcks()
		t.db.weeks++
		t.db.missing += len(missing)
		t.db.accepted += len(f.db.accepted)
		t.db.wait = max(t.db.wait, f.longestDatabaseWait())
		for _, a := range f.db.acks {
			if a.T >= f.began {
				t.db.acks++
			}
		}
	}
	for _, v := range found {
		t.broken[v.rule]++
	}
}

func (t *tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	played, all := 0, 0
	for n := range maps.Values(t.kinds) {
		played += n
	}
	for _, f := range families {
		all += len(f.kinds)
	}
	if t.db.weeks > 0 {
		all += len(databaseKinds)
	}
	rows := [][]string{
		{"played", ""},
		{"weeks; weeks in which a node ran a released version", fmt.Sprintf("%d; %d", t.weeks, t.mixed)},
		{"time during which every service had to be available", fmt.Sprintf("%d %%", 100*t.strict/max(t.moments, 1))},
		{"troubles", fmt.Sprintf("%d, of %d of %d kinds", played, len(t.kinds), all)},
		{"service starts; machines powered off; recommended commands run", fmt.Sprintf("%d; %d; %d", t.lives, t.outs, t.remedies)},
		{"longest wait for a service that a majority could serve, unless scripts were slow", t.wait.String()},
		{"responses to the client; status checks", fmt.Sprintf("%d; %d", t.answers, t.looks)},
		{"weeks with PostgreSQL; rows acknowledged", fmt.Sprintf("%d; %d", t.db.weeks, t.db.acks)},
		{"accept-loss commands; acknowledged rows lost, including accepted losses", fmt.Sprintf("%d; %d", t.db.accepted, t.db.missing)},
		{"longest wait for a database that could be served, unless scripts were slow", t.db.wait.String()},
	}
	for _, j := range judges {
		rows = append(rows, []string{"weeks that broke " + j.rule, strconv.Itoa(t.broken[j.rule])})
	}
	return harness.Table(rows...)
}

var reNumbers = regexp.MustCompile(`\b[0-9.]+m?s?\b`)
