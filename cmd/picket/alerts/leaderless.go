package alerts

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

const (
	// noLeaderFor is how long the cluster is without a leader before a node sends an alert by itself, and leaderBackFor
	// how long there is one again before the end of that is told.
	noLeaderFor   = time.Minute
	leaderBackFor = 30 * time.Second
)

// leaderlessAlert is an alert that a node sends without the log, which takes no entries while there is no leader.
type leaderlessAlert struct {
	lostSince, backSince time.Duration // since when nobody leads, or somebody does again; 0: it is not so
	toldAt               time.Time     // when it was told first; zero: it was not
	items                []state.AlertItem
	targets              map[string]bool // whom
	next                 time.Duration
	tries                int
	busy                 bool
}

// checkLeader sends an alert when there is no leader, and another when there is one again. Of the nodes that hear each
// other only the first by name sends.
func (r *Notifier) checkLeader(ctx context.Context, s *state.State) {
	now := r.Clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	o := &r.leaderless
	if o.busy {
		return
	}
	if r.Leader() != "" {
		o.lostSince = 0
		if o.toldAt.IsZero() {
			return
		}
		if o.backSince == 0 {
			o.backSince = now
		}
		if now-o.backSince >= leaderBackFor {
			l := r.leaderlessLetter(s, true)
			told := o.targets
			r.leaderless = leaderlessAlert{}
			go func() { r.broadcast(ctx, s, l, func(t string) bool { return told[t] }) }()
		}
		return
	}
	if o.backSince = 0; o.lostSince == 0 {
		o.lostSince = now
	}
	if now-o.lostSince < noLeaderFor || now < o.next {
		return
	}
	v, err := r.Look(ctx)
	if err != nil || v.Leader != "" || !isFirstByName(v) {
		return
	}
	if o.toldAt.IsZero() {
		if o.items = leaderlessItems(r.Render(v)); len(o.items) == 0 {
			return
		}
		o.toldAt, o.targets = time.Now(), map[string]bool{}
	}
	o.busy = true
	l, told := r.leaderlessLetter(s, false), o.targets
	go func() {
		done := r.broadcast(ctx, s, l, func(t string) bool { return !told[t] })
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, t := range done {
			o.targets[t] = true
		}
		o.tries++
		o.busy, o.next = false, r.Clock()+pause(o.tries)
	}()
}

// isFirstByName reports whether no node that this one hears comes before it by name.
func isFirstByName(v core.View) bool {
	return !slices.ContainsFunc(v.State.Nodes, func(x state.Node) bool {
		return x.Name < v.Inc.Node &&
			slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool { return p.Peer == x.Name && p.Ever && !p.Silent })
	})
}

// leaderlessItems are the first condition of a status without a leader; nothing where this node was removed from the
// cluster.
func leaderlessItems(st control.Status) []state.AlertItem {
	if len(st.Conditions) == 0 ||
		slices.Contains([]string{string(reason.NodeRemoved), string(reason.NodeReplaced)}, st.Conditions[0].Code) {
		return nil
	}
	c := st.Conditions[0]
	i := state.AlertItem{
		Kind:     state.AlertDown,
		Code:     reason.Code(c.Code),
		Severity: reason.Critical,
		Text:     c.Text,
		Action:   c.Action,
	}
	for _, t := range st.Troubles {
		i.Groups = append(i.Groups, groupIDs(t.Groups...)...)
	}
	if len(st.Troubles) > 0 {
		i.Text = st.Troubles[0].Text // the worst
	}
	return []state.AlertItem{i}
}

// leaderlessLetter is the message that there is no leader, or one again.
func (r *Notifier) leaderlessLetter(s *state.State, over bool) compose.Letter {
	o := &r.leaderless
	m := state.AlertMessage{ID: s.Index, At: o.toldAt.UnixMilli(), Thread: s.Index}
	for _, i := range o.items {
		if over {
			i.Kind, i.Action = state.AlertOver, ""
		}
		m.Items = append(m.Items, i)
	}
	l := compose.NewLetter(s, &m, &state.AlertTarget{}, r.Self(), r.ID)
	name := fmt.Sprintf("picket-%s-alone-%d", r.ID, o.toldAt.Unix())
	if l.ID = name; over {
		l.ID, l.Thread = name+"-over", name
	}
	return l
}

// broadcast sends a letter to some targets, all at once, and returns those that have it.
func (r *Notifier) broadcast(ctx context.Context, s *state.State, l compose.Letter, to func(target string) bool) (done []string) {
	got := make(chan string, len(s.Config.Alerts))
	n := 0
	for i := range s.Config.Alerts {
		t := &s.Config.Alerts[i]
		if t.RCD != "" || !to(t.ID) || !slices.ContainsFunc(l.Items, t.Wants) {
			continue
		}
		n++
		go func() {
			err := r.Sender.Send(ctx, t, l)
			if err != nil {
				r.Log.Warn("an alert was not sent; it is tried again", "target", t.ID, "err", err)
				got <- ""
				return
			}
			got <- t.ID
		}()
	}
	for range n {
		if t := <-got; t != "" {
			done = append(done, t)
		}
	}
	return done
}
