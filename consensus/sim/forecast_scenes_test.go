package sim

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// newScene makes a random cluster with a random file and things that last, and waits until nothing happens any more.
func newScene(seed uint64, pair bool) *scene {
	o := SeedOptions(seed*8 + seed%3)
	if pair {
		o = PairOptions(seed*8+seed%3, []string{someStore, vote.BMC}[seed/4%2])
	}
	o.Grow, o.Groups = false, 1+int(seed%4)
	w := newWorld(seed, o)
	w.start()
	w.run(6 * time.Second)
	s := &scene{w: w, seed: seed, pings: w.chance(50), sees: map[ids.Node]core.Connectivity{}}
	for _, m := range w.machines {
		s.sees[m.name] = core.Connectivity{Reached: pingNodes, Up: []string{"eth0"}}
	}
	if s.pings || w.chance(60) {
		w.configure(s.randomFile())
	}
	s.rest()
	for range w.rng.IntN(3) {
		s.disposed()
		s.rest()
	}
	if p := w.any().proc; p != nil && w.chance(50) {
		p.raft.campaign(true)
	}
	s.checked()
	return s
}

// known ends the faults of starts that the log does not know of: a forecast takes what has not failed yet to succeed,
// and what a new file corrects or brings, too.
func (s *scene) known(file bool) {
	for _, m := range s.w.machines {
		maps.DeleteFunc(m.faulty, func(what, _ string) bool {
			name, start := strings.CutPrefix(what, "start ")
			g := s.w.ledger.head.Group(ids.Group(name))
			return start && (file || g == nil || !slices.ContainsFunc(g.Failures, func(f state.Failure) bool {
				return f.Node == m.name && f.ExcludesNode()
			}))
		})
	}
}

// checked waits until the leader has heard of everybody what fence devices can do: they are looked at every 10 s.
func (s *scene) checked() {
	s.w.run(16 * time.Second)
	s.rest()
}

var pingNodes = []string{"dns", "gw"}

// look tells the daemons what their machines see of the clients' network.
func (s *scene) look() {
	for _, m := range s.w.machines {
		if r := s.sees[m.name]; m.proc != nil && m.role == state.Member {
			if !s.pings {
				r.Reached, r.Missing = nil, nil
			}
			m.proc.deliver(func() { m.proc.step(r) })
		}
	}
}

// mend brings back what died, and waits until it has its place again.
func (s *scene) mend() {
	for _, m := range s.w.machines {
		m.stays, m.cord = false, true
		m.startDaemon()
		m.powerOn(time.Second)
	}
	s.w.run(15 * time.Second)
	s.rest()
	s.checked()
}

// disposed is something that lasts: a fence device that does not work, an order of an operator, a part of the network
// that is gone.
func (s *scene) disposed() {
	w := s.w
	m, g := w.any(), groupName(w.rng.IntN(w.opt.Groups))
	switch w.rng.IntN(20) {
	case 13: // one link, in one direction or both
		dir := w.rng.IntN(3)
		w.say("scene: heartbeats do not pass on one NIC of %s (%d)", m.name, dir)
		m.setNIC(w.rng.IntN(2), nic{inCut: dir != 1, outCut: dir != 2})
	case 14: // between two nodes alone
		o := w.other(m)
		w.say("scene: %s does not hear %s on eth0", o.name, m.name)
		w.blocked[pair{m.name, o.name, 0}] = true
	case 15:
		s.flaps(m)
	case 16: // a voter is missing
		m.stays = true
		m.powerOff("and stays off")
	case 17: // it is heard, and stores nothing
		w.say("scene: TCP to %s is blocked", m.name)
		m.noTCP = true
	case 0:
		m.bmc.dead = true
	case 1:
		m.bmc.cut = map[ids.Node]bool{w.other(m).name: true}
	case 2:
		m.bmc.guid = w.other(m).uuid
	case 3:
		w.operate(state.NodeMode{Node: m.name, Standby: true, Operator: "root"})
	case 4:
		w.operate(state.NodeMaintenance{Node: m.name, Operator: "root"})
	case 5:
		w.operate(state.GroupMode{Group: g, Stopped: true, Operator: "root"})
	case 6:
		w.operate(state.GroupManage{Group: g, Unmanaged: true, Operator: "root"})
	case 7:
		w.operate(state.GroupBan{Group: g, Node: m.name, Operator: "root"})
	case 8:
		w.operate(state.Move{Group: g, To: m.name, Operator: "root"})
	case 9:
		if p := m.proc; p != nil {
			m.stays = true
			p.deliver(p.shutdown)
		}
	case 10:
		s.sees[m.name] = core.Connectivity{Reached: pingNodes[:1], Missing: pingNodes[1:], Up: []string{"eth0"}}
	case 11:
		s.sees[m.name] = core.Connectivity{Missing: pingNodes, Up: []string{"eth0"}}
	case 12:
		s.sees[m.name] = core.Connectivity{Missing: pingNodes, Down: []string{"eth0"}}
	default: // what the group needs is not there, and shows when it is to start
		m.faulty["start "+string(g)] = "fail"
		w.operate(state.Move{Group: g, To: m.name, Operator: "root"})
	}
}

// flaps lets a NIC come and go, and leaves it as it is by then.
func (s *scene) flaps(m *machine) {
	was, up := s.sees[m.name], core.Connectivity{Up: []string{"eth0"}, Reached: pingNodes}
	for range 1 + s.w.rng.IntN(6) {
		s.sees[m.name] = core.Connectivity{Missing: pingNodes, Down: []string{"eth0"}}
		s.look()
		s.w.run(s.w.between(100*time.Millisecond, 20*time.Second))
		s.sees[m.name] = up
		s.look()
		s.w.run(s.w.between(100*time.Millisecond, 20*time.Second))
	}
	if s.w.chance(50) {
		s.sees[m.name] = was
	}
}

// rest waits until neither the ownership of groups nor a fence has changed for a while: longer where a fence is open,
// since its devices are tried again and again, and a watchdog may prove it; and until no power command is on its way
// that keeps groups from a node. A node that a group had to leave has to be well for a while before that goes back.
func (s *scene) rest() {
	const step = 2 * time.Second
	last, still := "", time.Duration(0)
	for range 400 {
		s.look()
		s.w.run(step)
		if now := s.standing(); now != last {
			last, still = now, 0
			continue
		}
		still += step
		if still >= s.must() {
			return
		}
	}
	s.w.violation("the cluster does not come to rest: %s", last)
}

// must is for how long nothing may have happened before nothing more will.
func (s *scene) must() time.Duration {
	out, st := 8*time.Second, &s.w.ledger.head
	if slices.ContainsFunc(s.w.ledger.head.Fences, func(f state.Fence) bool { return f.Open() }) {
		out = 45 * time.Second
	}
	if slices.ContainsFunc(s.w.ledger.head.Nodes, func(n state.Node) bool { return st.HasPendingPowerOff(n.Name) }) {
		out = 2 * plan.BMCSessionLifetime
	}
	for _, g := range st.Groups {
		for _, l := range g.Left {
			if gc := st.Config.Group(g.Name); gc != nil && gc.Failback && g.Owner.Node != l.Node {
				out = max(out, 8*time.Second+5*time.Second<<l.Count)
			}
		}
	}
	return out
}

// standing is what must not change any more.
func (s *scene) standing() string {
	var b strings.Builder
	for _, g := range s.w.ledger.head.Groups {
		fmt.Fprint(&b, g.Name, g.Epoch, g.Phase, g.HeldAt, len(g.Dropped), s.w.why(&g), " ")
	}
	for _, f := range s.w.ledger.head.Fences {
		fmt.Fprint(&b, f.ID, f.Confirmed, len(f.Attempts) == 0, " ")
	}
	return b.String()
}

// randomFile is the world's own cluster file with other preferences, fewer groups or resources, and policies.
func (s *scene) randomFile() state.Config {
	w := s.w
	for {
		c := w.config()
		if s.pings {
			c.Connectivity = asked()
		}
		if len(c.Groups) > 1 && w.chance(20) {
			without(&c, w.rng.IntN(len(c.Groups)))
		}
		for i := range c.Groups {
			w.randomGroup(&c, i)
		}
		for i := range c.Nodes {
			n := &c.Nodes[i]
			n.MaxGroups = []int{0, 0, 0, 0, 0, 1, 2, 3}[w.rng.IntN(8)]
			if w.chance(10) {
				n.Fence = nil
			}
		}
		if state.CheckPolicies(&c) == nil {
			return c
		}
	}
}

// asked are the ping nodes of a cluster file.
func asked() *state.Connectivity {
	c := &state.Connectivity{Interval: 200 * time.Millisecond, Timeout: 600 * time.Millisecond, Damping: state.DefaultDamping}
	for i, n := range pingNodes {
		c.Targets = append(c.Targets,
			state.PingTarget{Name: n, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{192, 168, 60, byte(i + 1)})}})
	}
	return c
}

func (w *World) randomGroup(c *state.Config, i int) {
	g := &c.Groups[i]
	g.Failback = w.chance(30)
	w.rng.Shuffle(len(g.Nodes), func(a, b int) { g.Nodes[a], g.Nodes[b] = g.Nodes[b], g.Nodes[a] })
	if w.chance(25) {
		g.Nodes = g.Nodes[:1+w.rng.IntN(len(g.Nodes))]
	}
	if w.chance(25) {
		g.Resources = g.Resources[w.rng.IntN(2):]
	}
	if w.chance(10) && !w.opt.Reserved { // a disk refuses a group that was granted before its last owner's
		giveLast(c, i, &c.Groups[w.rng.IntN(len(c.Groups))])
	}
	g.With, g.Apart, g.After = nil, nil, nil
	for k := range c.Groups {
		if k == i {
			continue
		}
		o := []ids.Group{c.Groups[k].Name}
		switch w.rng.IntN(15) {
		case 0:
			g.With = slices.Concat(g.With, o)
		case 1:
			if k < i { // of two that give way to each other, who stops first decides which of them stays
				g.Apart = slices.Concat(g.Apart, o)
			}
		case 2:
			g.After = slices.Concat(g.After, o)
		}
	}
}
