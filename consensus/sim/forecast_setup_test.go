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

// newForecastCase makes a random cluster with a random file and things that last, and waits until nothing happens any more.
func newForecastCase(seed uint64, pair bool) *forecastCase {
	o := SeedOptions(seed*8 + seed%3)
	if pair {
		o = PairOptions(seed*8+seed%3, []string{defaultStore, vote.BMC}[seed/4%2])
	}
	o.Grow, o.Groups = false, 1+int(seed%4)
	w := newWorld(seed, o)
	w.start()
	w.run(6 * time.Second)
	s := &forecastCase{w: w, seed: seed, hasPingNodes: w.chance(50), connectivity: map[ids.Node]core.Connectivity{}}
	for _, m := range w.machines {
		s.connectivity[m.name] = core.Connectivity{Reached: pingNodes, Up: []string{"eth0"}}
	}
	if s.hasPingNodes || w.chance(60) {
		w.applyConfig(s.randomConfig())
	}
	s.waitUntilStable()
	for range w.rng.IntN(3) {
		s.addLastingCondition()
		s.waitUntilStable()
	}
	if p := w.randomMachine().proc; p != nil && w.chance(50) {
		p.raft.campaign(true)
	}
	s.waitForDeviceChecks()
	return s
}

// clearUnknownStartFaults ends the faults of starts that the log does not know of: a forecast takes what has not failed yet to succeed,
// and what a new file corrects or brings, too.
func (s *forecastCase) clearUnknownStartFaults(newConfig bool) {
	for _, m := range s.w.machines {
		maps.DeleteFunc(m.opFaults, func(what, _ string) bool {
			name, start := strings.CutPrefix(what, "start ")
			g := s.w.ledger.head.Group(ids.Group(name))
			return start && (newConfig || g == nil || !slices.ContainsFunc(g.Failures, func(f state.Failure) bool {
				return f.Node == m.name && f.ExcludesNode()
			}))
		})
	}
}

// waitForDeviceChecks waits until the leader has heard of everybody what fence devices can do: they are looked at every 10 s.
func (s *forecastCase) waitForDeviceChecks() {
	s.w.run(16 * time.Second)
	s.waitUntilStable()
}

var pingNodes = []string{"dns", "gw"}

// reportConnectivity tells the daemons what their machines see of the clients' network.
func (s *forecastCase) reportConnectivity() {
	for _, m := range s.w.machines {
		if r := s.connectivity[m.name]; m.proc != nil && m.role == state.Member {
			if !s.hasPingNodes {
				r.Reached, r.Missing = nil, nil
			}
			m.proc.deliver(func() { m.proc.step(r) })
		}
	}
}

// restartNodes brings back what died, and waits until it has its place again.
func (s *forecastCase) restartNodes() {
	for _, m := range s.w.machines {
		m.noAutostart, m.pluggedIn = false, true
		m.startDaemon()
		m.powerOn(time.Second)
	}
	s.w.run(15 * time.Second)
	s.waitUntilStable()
	s.waitForDeviceChecks()
}

// addLastingCondition is something that lasts: a fence device that does not work, an order of an operator, a part of the network
// that is gone.
func (s *forecastCase) addLastingCondition() {
	w := s.w
	m, g := w.randomMachine(), groupName(w.rng.IntN(w.opt.Groups))
	switch w.rng.IntN(20) {
	case 13: // one link, in one direction or both
		dir := w.rng.IntN(3)
		w.tracef("scene: heartbeats do not pass on one NIC of %s (%d)", m.name, dir)
		m.setNIC(w.rng.IntN(2), nic{inCut: dir != 1, outCut: dir != 2})
	case 14: // between two nodes alone
		o := w.randomOtherMachine(m)
		w.tracef("scene: %s does not hear %s on eth0", o.name, m.name)
		w.blocked[link{m.name, o.name, 0}] = true
	case 15:
		s.flapNIC(m)
	case 16: // a voter is missing
		m.noAutostart = true
		m.powerOff("and stays off")
	case 17: // it is heard, and stores nothing
		w.tracef("scene: TCP to %s is blocked", m.name)
		m.tcpBlocked = true
	case 0:
		m.bmc.dead = true
	case 1:
		m.bmc.unreachableFrom = map[ids.Node]bool{w.randomOtherMachine(m).name: true}
	case 2:
		m.bmc.guid = w.randomOtherMachine(m).uuid
	case 3:
		w.runCommand(state.NodeMode{Node: m.name, Standby: true, Operator: "root"})
	case 4:
		w.runCommand(state.NodeMaintenance{Node: m.name, Operator: "root"})
	case 5:
		w.runCommand(state.GroupMode{Group: g, Stopped: true, Operator: "root"})
	case 6:
		w.runCommand(state.GroupManage{Group: g, Unmanaged: true, Operator: "root"})
	case 7:
		w.runCommand(state.GroupBan{Group: g, Node: m.name, Operator: "root"})
	case 8:
		w.runCommand(state.Move{Group: g, To: m.name, Operator: "root"})
	case 9:
		if p := m.proc; p != nil {
			m.noAutostart = true
			p.deliver(p.shutdown)
		}
	case 10:
		s.connectivity[m.name] = core.Connectivity{Reached: pingNodes[:1], Missing: pingNodes[1:], Up: []string{"eth0"}}
	case 11:
		s.connectivity[m.name] = core.Connectivity{Missing: pingNodes, Up: []string{"eth0"}}
	case 12:
		s.connectivity[m.name] = core.Connectivity{Missing: pingNodes, Down: []string{"eth0"}}
	default: // what the group needs is not there, and shows when it is to start
		m.opFaults["start "+string(g)] = "fail"
		w.runCommand(state.Move{Group: g, To: m.name, Operator: "root"})
	}
}

// flapNIC lets a NIC come and go, and leaves it as it is by then.
func (s *forecastCase) flapNIC(m *machine) {
	was, up := s.connectivity[m.name], core.Connectivity{Up: []string{"eth0"}, Reached: pingNodes}
	for range 1 + s.w.rng.IntN(6) {
		s.connectivity[m.name] = core.Connectivity{Missing: pingNodes, Down: []string{"eth0"}}
		s.reportConnectivity()
		s.w.run(s.w.randomDuration(100*time.Millisecond, 20*time.Second))
		s.connectivity[m.name] = up
		s.reportConnectivity()
		s.w.run(s.w.randomDuration(100*time.Millisecond, 20*time.Second))
	}
	if s.w.chance(50) {
		s.connectivity[m.name] = was
	}
}

// waitUntilStable waits until neither the ownership of groups nor a fence has changed for a while: longer where a fence is open,
// since its devices are tried again and again, and a watchdog may prove it; and until no power command is on its way
// that keeps groups from a node. A node that a group had to leave has to be well for a while before that goes back.
func (s *forecastCase) waitUntilStable() {
	const step = 2 * time.Second
	last, stableFor := "", time.Duration(0)
	for range 400 {
		s.reportConnectivity()
		s.w.run(step)
		if now := s.fingerprint(); now != last {
			last, stableFor = now, 0
			continue
		}
		stableFor += step
		if stableFor >= s.requiredStableTime() {
			return
		}
	}
	s.w.violationf("the cluster does not come to rest: %s", last)
}

// requiredStableTime is for how long nothing may have happened before nothing more will.
func (s *forecastCase) requiredStableTime() time.Duration {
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

// fingerprint is what must not change any more.
func (s *forecastCase) fingerprint() string {
	var b strings.Builder
	for _, g := range s.w.ledger.head.Groups {
		fmt.Fprint(&b, g.Name, g.Epoch, g.Phase, g.HeldAt, len(g.Dropped), s.w.groupProblem(&g), " ")
	}
	for _, f := range s.w.ledger.head.Fences {
		fmt.Fprint(&b, f.ID, f.Confirmed, len(f.Attempts) == 0, " ")
	}
	return b.String()
}

// randomConfig is the world's own cluster file with other preferences, fewer groups or resources, and policies.
func (s *forecastCase) randomConfig() state.Config {
	w := s.w
	for {
		c := w.baseConfig()
		if s.hasPingNodes {
			c.Connectivity = pingConfig()
		}
		if len(c.Groups) > 1 && w.chance(20) {
			removeGroup(&c, w.rng.IntN(len(c.Groups)))
		}
		for i := range c.Groups {
			w.randomizeGroup(&c, i)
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

// pingConfig are the ping nodes of a cluster file.
func pingConfig() *state.Connectivity {
	c := &state.Connectivity{Interval: 200 * time.Millisecond, Timeout: 600 * time.Millisecond, Damping: state.DefaultDamping}
	for i, n := range pingNodes {
		c.Targets = append(c.Targets,
			state.PingTarget{Name: n, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{192, 168, 60, byte(i + 1)})}})
	}
	return c
}

func (w *World) randomizeGroup(c *state.Config, i int) {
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
		moveLastResource(c, i, &c.Groups[w.rng.IntN(len(c.Groups))])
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
