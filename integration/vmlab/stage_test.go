//go:build vm

package vmlab

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/stall"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// askLimit bounds one question to a daemon.
const askLimit = 5 * time.Second

// wellLimit bounds the time until everything is well again after a story: a boot under TCG, a failback.
const wellLimit = 4 * time.Minute

// stage is a cluster on machines, made once, on which stories are played one after another.
type stage struct {
	ctx     context.Context
	l       *Lab
	figures []figure
}

// figure is one thing that a story measured.
type figure struct {
	story, what string
	d           time.Duration
}

// story is one of them.
type story struct {
	*testing.T
	*stage
	name   string
	begin  int64 // harness time
	index  uint64
	fences map[uint64]bool // intents of earlier stories
}

// play runs one story on a cluster that is well, and then asks the observers.
func (g *stage) play(t *testing.T, name string, f func(*story)) {
	t.Run(name, func(t *testing.T) {
		if err := g.ctx.Err(); err != nil {
			t.Fatalf("the earlier stories used up the time of the test: %v", err)
		}
		stall.Report(t)
		s := &story{T: t, stage: g, name: name, fences: map[uint64]bool{}}
		s.well()
		s.resetFailbackDelay()
		st := s.well()
		s.begin, s.index = check.Now(), st.Index
		for _, f := range s.history() {
			s.fences[f.Intent] = true
		}
		defer s.restore()
		defer s.explain()
		f(s)
		s.safe()
	})
}

// resetFailbackDelay makes the cluster forget that the group had to leave node1 in earlier stories. The delay before a
// failback doubles with each such failure, and would reach an hour.
func (s *story) resetFailbackDelay() {
	s.Helper()
	s.await("picket group cleanup succeeds", formLimit, func(cluster.Status) bool {
		a, err := s.ask(s.node("node1"), "group", "cleanup", "web")
		return err == nil && a.Exit == 0
	})
}

// restore gives every machine its power, its BMC, its cables and its daemon again, whatever became of the story.
func (s *story) restore() {
	for _, m := range s.l.Machines {
		for _, n := range nets {
			if err := s.l.Heal(m.Name, n); err != nil {
				s.Error(err)
			}
			if m.On() {
				_ = m.Plug(n, true) // one that is going down needs none
			}
		}
		if err := m.PlugCord(); err != nil {
			s.Error(err)
		}
		if m.Boot() != "" {
			ctx, cancel := context.WithTimeout(s.ctx, askLimit)
			_, _ = m.Exec(ctx, "rm", "-f", "/run/no-picket")
			cancel()
		}
	}
}

// explain logs what each daemon said last, when the story failed.
func (s *story) explain() {
	if !s.Failed() {
		return
	}
	for _, m := range s.l.Machines {
		ctx, cancel := context.WithTimeout(s.ctx, askLimit)
		a, err := m.Exec(ctx, "sh", "-c", "grep -v ' late' /var/log/picket | tail -n 60")
		cancel()
		s.Logf("the log of %s (%v):\n%s", m.Name, err, a.Out)
	}
}

// node returns a machine by name.
func (s *story) node(name string) *Machine { return s.l.Machine(name) }

func (s *story) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// await polls until a status that any machine gives is as wanted; the leader's is preferred.
func (s *story) await(what string, within time.Duration, is func(cluster.Status) bool) cluster.Status {
	s.Helper()
	var last cluster.Status
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(pollEvery) {
		if st := s.status(); st.Node != "" {
			if last = st; is(st) {
				return st
			}
		}
	}
	b, _ := json.MarshalIndent(last, "", " ")
	s.Fatalf("not in %v: %s; the last status: %s", within, what, b)
	return last
}

// status asks the machines in turn for one that has a majority, and prefers the leader's answer, then the newest. The
// zero Status where none has a majority.
func (g *stage) status() (best cluster.Status) {
	for _, m := range g.l.Machines {
		st, err := g.statusOf(m)
		if err != nil || !st.IsCurrent() {
			continue
		}
		if st.Leader == st.Node {
			return st
		}
		if st.Index > best.Index {
			best = st
		}
	}
	return best
}

func (g *stage) statusOf(m *Machine) (st cluster.Status, err error) {
	b, err := g.get(m, "/v1/status")
	if err != nil {
		return st, err
	}
	return st, json.Unmarshal(b, &st)
}

// get asks the daemon of a machine that may be down, paused or dead.
func (g *stage) get(m *Machine, path string) ([]byte, error) {
	if m.Boot() == "" {
		return nil, fmt.Errorf("%s is not up", m.Name)
	}
	ctx, cancel := context.WithTimeout(g.ctx, askLimit)
	defer cancel()
	a, err := m.Do(ctx, proto.Request{Get: path, TimeoutMS: askLimit.Milliseconds()})
	if err == nil && a.Exit != 0 {
		err = fmt.Errorf("%s: %s", m.Name, a.Err)
	}
	return a.Out, err
}

// ask runs a picket command on a machine that may be down, paused or dead.
func (g *stage) ask(m *Machine, args ...string) (proto.Response, error) {
	if m.Boot() == "" {
		return proto.Response{}, fmt.Errorf("%s is not up", m.Name)
	}
	ctx, cancel := context.WithTimeout(g.ctx, commandLimit/3)
	defer cancel()
	return m.Do(ctx, proto.Request{Argv: append([]string{"/bin/picket"}, args...), TimeoutMS: (commandLimit / 3).Milliseconds()})
}

// well waits until everything is well and the group runs on node1, which is preferred.
func (s *story) well() cluster.Status {
	s.Helper()
	return s.await("everything is well, with web on node1", wellLimit, func(st cluster.Status) bool {
		for _, m := range s.l.Machines {
			if n := st.NodeNamed(m.Name); n.State != "online" || !strings.HasPrefix(n.BootID, m.Boot()) {
				return false
			}
		}
		web := st.Group("web")
		return st.Quorum.Reachable == 3 && web.Owner == "node1" && web.State == "running"
	})
}

// runsOn waits until the group runs on a node.
func (s *story) runsOn(node string, within time.Duration) cluster.Status {
	s.Helper()
	return s.await("web runs on "+node, within, func(st cluster.Status) bool {
		web := st.Group("web")
		return web.Owner == node && web.State == "running"
	})
}

// history is the fence history as a node with a majority tells it.
func (s *story) history() []cluster.Fence {
	s.Helper()
	for end := time.Now().Add(commandLimit); time.Now().Before(end); time.Sleep(pollEvery) {
		st := s.status()
		if st.Node == "" {
			continue
		}
		b, err := s.get(s.node(st.Node), "/v1/fence-history")
		var list []cluster.Fence
		if err == nil && json.Unmarshal(b, &list) == nil {
			return list
		}
	}
	s.Fatalf("no node tells the fence history in %v", commandLimit)
	return nil
}

// fenced are the fences of this story.
func (s *story) fenced() (out []cluster.Fence) {
	s.Helper()
	for _, f := range s.history() {
		if !s.fences[f.Intent] {
			out = append(out, f)
		}
	}
	return out
}

func (s *story) noFence() {
	s.Helper()
	if f := s.fenced(); len(f) > 0 {
		s.Errorf("somebody was fenced: %+v", f)
	}
}

// oneFence demands that exactly one boot of one node was fenced, with that evidence.
func (s *story) oneFence(node, boot, evidence string) cluster.Fence {
	s.Helper()
	list := s.fenced()
	if len(list) != 1 {
		s.Fatalf("%d fences, want one: %+v", len(list), list)
	}
	f := list[0]
	if f.Node != node || f.BootID != boot || f.Evidence != evidence {
		s.Errorf("fenced was %s, boot %s, by %q; want %s, boot %s, by %q", f.Node, f.BootID, f.Evidence, node, boot, evidence)
	}
	return f
}

// events are the log entries since the story began, as one machine tells them, in the log's order. What any machine has
// told of until now is among them: a follower hears of an entry after its leader.
func (s *story) events(node string) (out []cluster.Event) {
	s.Helper()
	for now, end := s.status().Index, time.Now().Add(commandLimit); ; time.Sleep(pollEvery) {
		st, err := s.statusOf(s.node(node))
		if err == nil && st.Index >= now {
			break
		}
		if time.Now().After(end) {
			s.Fatalf("%s is not as far as entry %d in %v: it is at %d (%v)", node, now, commandLimit, st.Index, err)
		}
	}
	b, err := s.get(s.node(node), "/v1/events?since=0")
	s.must(err)
	sc := bufio.NewScanner(bytes.NewReader(b))
	sc.Buffer(nil, 1<<20)
	for sc.Scan() {
		var e cluster.Event
		s.must(json.Unmarshal(sc.Bytes(), &e))
		if e.Index > s.index {
			e.From = node
			out = append(out, e)
		}
	}
	slices.SortStableFunc(out, func(a, b cluster.Event) int { return int(a.Index) - int(b.Index) })
	return out
}

// order demands that entries of the log whose "CODE text" matches came one after the other, and returns them.
func (s *story) order(events []cluster.Event, want ...string) (found []cluster.Event) {
	s.Helper()
	i := 0
	for _, w := range want {
		re := regexp.MustCompile(w)
		for ; i < len(events); i++ {
			if re.MatchString(events[i].Code + " " + events[i].Text) {
				break
			}
		}
		if i == len(events) {
			var b strings.Builder
			for _, e := range events {
				fmt.Fprintf(&b, "  %d %s %s\n", e.Index, e.Code, e.Text)
			}
			s.Fatalf("no entry like %q after those before it in %q; the log:\n%s", w, want, b.String())
		}
		found = append(found, events[i])
		i++
	}
	return found
}

// sightings of something on a node since a harness time, oldest first.
func (s *story) sightings(node, what string, since int64) (out []check.Record) {
	s.Helper()
	h, err := s.l.Seen()
	s.must(err)
	for _, r := range h.Window(since, 0).Records {
		if r.Stream == check.StreamWriter && r.Node == node && r.VIP == what && r.Kind != check.KindRelease {
			out = append(out, r)
		}
	}
	return out
}

// notBefore demands that a node had neither the address nor the disk before a harness time at which the old owner was
// certainly dead, and returns when it had the address.
func (s *story) notBefore(node string, death int64) int64 {
	s.Helper()
	if death == 0 {
		s.Fatal("the old owner never died")
	}
	first := int64(0)
	for _, what := range []string{vip, Disk} {
		seen := s.sightings(node, what, s.begin)
		if len(seen) == 0 {
			if what == vip {
				s.Fatalf("%s was never seen on %s", what, node)
			}
			continue
		}
		if what == vip {
			first = seen[0].From
		}
		if seen[0].From < death {
			s.Errorf("%s: %s had it %v before the old owner was dead", what, node, time.Duration(death-seen[0].From))
		}
	}
	return first
}

// figure keeps what a story measured, and logs it.
func (s *story) figure(what string, d time.Duration) {
	s.Helper()
	s.Logf("%s: %v", what, d.Round(time.Millisecond))
	s.figures = append(s.figures, figure{s.name, what, d})
}

// noticed measures how long after a harness time the log of a node says that another must be proven dead. Its entry is
// timed by the teller's clock, which the lab knows within a few milliseconds.
func (s *story) noticed(teller, node string, cut int64) {
	s.Helper()
	for _, e := range s.events(teller) {
		if !strings.HasPrefix(e.Text, node+" is marked for fencing") {
			continue
		}
		from, _, err := s.node(teller).Harness(e.Time)
		s.must(err)
		s.figure("noticed after", time.Duration(from-cut))
		return
	}
	s.Fatalf("the log of %s does not say that %s must be proven dead", teller, node)
}

// outage measures how long the client was without an answer since a harness time.
func (s *story) outage(what string, since int64) time.Duration {
	s.Helper()
	h, err := s.l.Seen()
	s.must(err)
	gap, err := h.Outage(vip, since, check.Now())
	s.must(err)
	s.figure("client outage, "+what, gap.Length())
	return gap.Length()
}

// safe asks every witness about the whole story: the observers, and the log's own account of itself.
func (s *story) safe() {
	s.Helper()
	rep, err := s.l.Verdict(s.begin, 0)
	s.must(err)
	for _, v := range rep.Violations {
		// The agents of machines look too seldom to tell when an address came back to its former owner; ARP does not.
		if v.Rule != check.RuleOldMAC {
			s.Errorf("%s: %s", v.Rule, v.Text)
		}
	}
	for _, n := range rep.NotObserved {
		s.Errorf("not observed: %s", n)
	}
	s.Logf("%d observations, at most %d owners at a time", rep.Observations, rep.MaxOwners)
}

// calm demands that the client never waited longer for an answer than a busy computer makes it wait.
func (s *story) calm(what string, since int64) {
	s.Helper()
	if o := s.outage(what, since); o > 3*time.Second {
		s.Errorf("%s: the client was without an answer for %v", what, o)
	}
}

func matches(b []byte, pattern string) bool { return regexp.MustCompile(pattern).Match(b) }

// daemon is the process id of a machine's picket daemon, 0 when none runs.
func (s *story) daemon(node string) int {
	s.Helper()
	a, err := s.node(node).Exec(s.ctx, "pidof", "picket")
	s.must(err)
	f := strings.Fields(string(a.Out))
	if len(f) == 0 {
		return 0
	}
	return atoi(s.T, f[0])
}

// stopDaemon ends a daemon as systemctl stop does, and waits for its end; startDaemon undoes it.
func (s *story) stopDaemon(node string) {
	s.Helper()
	must(s.T, s.ctx, s.node(node), "touch", "/run/no-picket")
	must(s.T, s.ctx, s.node(node), "kill", "-TERM", fmt.Sprint(s.daemon(node)))
	for end := time.Now().Add(2 * time.Minute); s.daemon(node) != 0; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			s.Fatalf("the daemon of %s does not end", node)
		}
	}
}

func (s *story) startDaemon(node string) {
	s.Helper()
	must(s.T, s.ctx, s.node(node), "rm", "-f", "/run/no-picket")
}
