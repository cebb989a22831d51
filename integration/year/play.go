package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
)

const (
	// After the last trouble the administrator comes at once where all services are served. Else he comes late, or he
	// would hide that picket does not serve what it could.
	comesLate = bound + 5*time.Second
	// adviceEvery is how often he reads status; givesUp is when he has had enough.
	adviceEvery = 2 * time.Second
	givesUp     = 100 * time.Second
	// upgrades is when he goes on with an upgrade that is half done: a release does not see all that today's version does.
	upgrades = 30 * time.Second
	// calm is how long all has to stay well.
	calm = 3 * time.Second
)

// playing is a week that is being played.
type playing struct {
	*world
	began int64 // check.Now

	mu       sync.Mutex
	troubles []*trouble
	inUse    map[string]bool
	remedies []remark
	refusals []remark
}

func (p *playing) now() time.Duration { return time.Duration(check.Now() - p.began) }

// play plays a week, has it mended, and returns what was seen.
func (w *world) play(ctx context.Context, events week) (*facts, error) {
	p := &playing{world: w, began: check.Now(), inUse: map[string]bool{}}
	f := &facts{wall: time.Now(), nodes: w.Nodes, members: w.members, third: w.third, mixed: !w.finalized.Load(), placed: map[string]string{}}
	for _, g := range w.groups() {
		f.placed[g.name] = w.seen.owner(g.name)
	}
	turns, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	var over time.Duration
	node := ""
	for _, e := range events {
		if e.group == pg && w.db == nil { // The upgrade has not been finalized.
			continue
		}
		sleep(ctx, e.at-p.now())
		node, over = p.resolve(e, node), max(over, e.at+e.lasts)
		t := &turn{world: w, event: e, ctx: turns, node: node, g: groupNamed(e.group)}
		if tr := p.admit(t); tr != nil {
			wg.Go(func() { p.take(t, tr) })
		}
	}
	sleep(ctx, over-p.now())
	f.unwell = p.mend(ctx)
	cancel()
	wg.Wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if w.db != nil {
		f.db = p.inspectDatabase(ctx)
	}
	return f, p.gather(ctx, f)
}

// resolve finds the node of an event.
func (p *playing) resolve(e event, before string) string {
	at := p.seen.owner(e.group)
	switch {
	case slices.Contains(p.Nodes, e.where):
		return e.where
	case slices.Contains(nodes, e.where): // two machines have no node3
		return p.Nodes[e.n%len(p.Nodes)]
	case e.where == leader:
		return p.seen.leader()
	case e.where == same && before != "":
		return before
	case e.where == spare:
		others := slices.DeleteFunc(slices.Clone(groupNamed(e.group).nodes), func(n string) bool { return n == at || !slices.Contains(p.members, n) })
		return others[e.n/8%len(others)] // mostly the one that would take over
	}
	return at
}

// claims names what a turn changes.
func claims(t *turn) (list []string) {
	k := kindNamed(t.kind)
	for _, what := range strings.Fields(k.uses) {
		for _, n := range t.Nodes {
			if n == t.node || k.harm&everywhere != 0 {
				list = append(list, n+" "+what)
			}
		}
	}
	return list
}

// admit notes that a trouble begins, unless another has what it would change.
func (p *playing) admit(t *turn) *trouble {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.ContainsFunc(claims(t), func(c string) bool { return p.inUse[c] }) {
		return nil
	}
	for _, c := range claims(t) {
		p.inUse[c] = true
	}
	tr := &trouble{event: t.event, node: t.node, harm: kindNamed(t.kind).harm, from: p.now(), to: never}
	p.troubles = append(p.troubles, tr)
	return tr
}

// take plays a turn, and notes when it was over.
func (p *playing) take(t *turn, tr *trouble) {
	err := kindNamed(t.kind).play(t)
	p.mu.Lock()
	defer p.mu.Unlock()
	if tr.done, tr.err = true, cmp.Or(t.gaveUp, err); tr.harm&lingers == 0 || refused(err) {
		tr.to = p.now()
		for _, c := range claims(t) {
			delete(p.inUse, c)
		}
	}
}

// goesOn names a trouble that is still being played, or undone.
func (p *playing) goesOn() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.troubles {
		if !t.done {
			return t.kind + " is not undone"
		}
	}
	return ""
}

// mend follows the remedies until all is well, or says what is not when the administrator gives up.
func (p *playing) mend(ctx context.Context) string {
	came, wellSince := p.now(), never
	for round := 0; ctx.Err() == nil; round++ {
		what := p.goesOn()
		if what == "" {
			what = p.unwell(ctx)
		}
		switch {
		case what == "" && p.now()-wellSince >= calm:
			return ""
		case what == "":
			wellSince = min(wellSince, p.now())
			sleep(ctx, calm)
			continue
		case p.now()-came > givesUp:
			return what
		}
		wellSince = never
		if p.lingering() || p.now()-came > comesLate || !slices.ContainsFunc(p.groups(), func(g group) bool { return !p.seen.served(g.name) }) {
			node := p.Nodes[round%len(p.Nodes)]
			steps := append(p.advised(ctx, node), p.byTheManual(node)...)
			if p.now()-came > upgrades && p.installed(node) != todays && p.install(node, todays) == nil {
				steps = append(steps, step{node, "picket reload"})
			}
			for _, s := range steps {
				if s.line == "" && p.atWorkOn(s.node) {
					continue
				}
				at := p.now()
				did, err := p.follow(ctx, s)
				if did != "" {
					p.remedies = append(p.remedies, remark{at, did})
				}
				if refused(err) && strings.HasPrefix(s.line, "picket ") {
					p.retryRefused(ctx, node, s)
				}
			}
			if p.db != nil && p.now()-came > comesLate {
				p.repairDatabase(ctx, node)
			}
		}
		sleep(ctx, adviceEvery)
	}
	return ctx.Err().Error()
}

// retryRefused notes a refusal if a node still recommends a command that was just refused, and it is refused again. The
// first refusal alone shows nothing, because the state may have changed since status was read.
func (p *playing) retryRefused(ctx context.Context, node string, s step) {
	if !slices.Contains(p.advised(ctx, node), s) {
		return
	}
	if did, err := p.follow(ctx, s); refused(err) && slices.Contains(p.advised(ctx, node), s) {
		p.refusals = append(p.refusals, remark{p.now(), "status on " + node + " recommends a command that is refused " + did})
	} else {
		p.remedies = append(p.remedies, remark{p.now(), did})
	}
}

// atWorkOn reports whether a colleague has stopped the machine or the daemon of a node, and is not done with it.
func (p *playing) atWorkOn(node string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.troubles, func(t *trouble) bool {
		return !t.done && t.harm&(leaves|lost) != 0 && (t.node == node || t.harm&everywhere != 0)
	})
}

// lingering reports whether there was a trouble that only a remedy ends.
func (p *playing) lingering() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.troubles, func(t *trouble) bool { return t.to == never && t.done })
}

// gather completes the facts with what the observers have seen.
func (p *playing) gather(ctx context.Context, f *facts) error {
	h, err := p.Lab.History(ctx)
	if err != nil {
		return err
	}
	entries, looks, err := p.seen.take()
	if err != nil {
		return err
	}
	f.began, f.end, f.remedies, f.refusals, f.looks = p.began, p.now(), p.remedies, p.refusals, looks
	for _, t := range p.troubles {
		f.troubles = append(f.troubles, *t)
	}
	f.readDiary(entries)
	if f.db != nil {
		_, p.db.acks = f.db.splitAcks() // A missing row is judged only once.
	}
	f.readRecords(h.Window(p.began, 0).Records)
	rep := check.Run(h, check.Options{Since: p.began, MaxGap: 5 * time.Second, LockGrace: time.Second})
	if len(rep.NotObserved) > 0 {
		return fmt.Errorf("the observers have failed: %s", strings.Join(rep.NotObserved, "; "))
	}
	f.addresses = slices.DeleteFunc(rep.Violations, func(v check.Violation) bool { return v.At < p.began })
	return nil
}
