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

// newForecastCase creates a random cluster, usually with a random configuration and some lasting conditions,
// and runs it until it is stable. If pair is set, the cluster has two nodes.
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

// clearUnknownStartFaults removes the start faults that the log has not recorded or whose retry delay has ended,
// because a forecast assumes that a start on an eligible node succeeds. If newConfig is set, it removes all start
// faults, because a forecast also assumes that a new configuration corrects them.
func (s *forecastCase) clearUnknownStartFaults(facts plan.Facts, newConfig bool) {
	mayRetry := func(f state.Failure) bool {
		return slices.ContainsFunc(facts.Failures, func(x plan.FailureFact) bool {
			return x.Entry == f.Index && x.Age >= plan.StartRetryDelay(f.Count)
		})
	}
	for _, m := range s.w.machines {
		maps.DeleteFunc(m.opFaults, func(what, _ string) bool {
			name, start := strings.CutPrefix(what, "start ")
			g := s.w.ledger.head.Group(ids.Group(name))
			return start && (newConfig || g == nil || !slices.ContainsFunc(g.Failures, func(f state.Failure) bool {
				return f.Node == m.name && f.ExcludesNode() && !mayRetry(f)
			}))
		})
	}
}

// waitForDeviceChecks runs the world until the leader has every node's results for the fence devices, which are
// checked every 10 s.
func (s *forecastCase) waitForDeviceChecks() {
	s.w.run(16 * time.Second)
	s.waitUntilStable()
}

var pingNodes = []string{"dns", "gw"}

// reportConnectivity tells each member's daemon what its machine can reach on the client network.
func (s *forecastCase) reportConnectivity() {
	for _, m := range s.w.machines {
		if r := s.connectivity[m.name]; m.proc != nil && m.role == state.Member {
			if !s.hasPingNodes {
				r.Reached, r.Missing = nil, nil
			}
			m.proc.runOrQueue(func() { m.proc.step(r) })
		}
	}
}

// restartNodes starts all machines and daemons that are down, and waits until the cluster is stable again.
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

// addLastingCondition introduces a random condition that persists, such as a broken fence device, an operator's
// override or a partial network failure.
func (s *forecastCase) addLastingCondition() {
	w := s.w
	m, g := w.randomMachine(), groupName(w.rng.IntN(w.opt.Groups))
	switch w.rng.IntN(20) {
	case 13: // One NIC fails in one or both directions.
		dir := w.rng.IntN(3)
		w.tracef("scene: heartbeats do not pass on one NIC of %s (%d)", m.name, dir)
		m.setNIC(w.rng.IntN(2), nic{inCut: dir != 1, outCut: dir != 2})
	case 14: // One link fails between two nodes only.
		o := w.randomOtherMachine(m)
		w.tracef("scene: %s does not hear %s on eth0", o.name, m.name)
		w.blocked[link{m.name, o.name, 0}] = true
	case 15:
		s.flapNIC(m)
	case 16: // A voter is missing.
		m.noAutostart = true
		m.powerOff("and stays off")
	case 17: // A node sends heartbeats but does not receive the log.
		w.tracef("scene: TCP to %s is blocked", m.name)
		m.tcpBlocked = true
	case 0:
		m.bmc.dead = true
	case 1:
		m.bmc.unreachableFrom = map[ids.Node]bool{w.randomOtherMachine(m).name: true}
	case 2:
		m.bmc.guid = w.randomOtherMachine(m).uuid
	case 3:
		w.submitOperatorCommand(state.NodeMode{Node: m.name, Standby: true, Operator: "root"})
	case 4:
		w.submitOperatorCommand(state.NodeMaintenance{Node: m.name, Operator: "root"})
	case 5:
		w.submitOperatorCommand(state.GroupMode{Group: g, Stopped: true, Operator: "root"})
	case 6:
		w.submitOperatorCommand(state.GroupManage{Group: g, Unmanaged: true, Operator: "root"})
	case 7:
		w.submitOperatorCommand(state.GroupBan{Group: g, Node: m.name, Operator: "root"})
	case 8:
		w.submitOperatorCommand(state.Move{Group: g, To: m.name, Operator: "root"})
	case 9:
		if p := m.proc; p != nil {
			m.noAutostart = true
			p.runOrQueue(p.deliverSIGTERM)
		}
	case 10:
		s.connectivity[m.name] = core.Connectivity{Reached: pingNodes[:1], Missing: pingNodes[1:], Up: []string{"eth0"}}
	case 11:
		s.connectivity[m.name] = core.Connectivity{Missing: pingNodes, Up: []string{"eth0"}}
	case 12:
		s.connectivity[m.name] = core.Connectivity{Missing: pingNodes, Down: []string{"eth0"}}
	default: // The group cannot start on the node, which the move reveals.
		m.opFaults["start "+string(g)] = "fail"
		w.submitOperatorCommand(state.Move{Group: g, To: m.name, Operator: "root"})
	}
}

// flapNIC reports the machine's service NIC as down and up several times. It ends either up or in its previous
// state.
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

// waitUntilStable runs the world until no group and no fence has changed for requiredStableTime.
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

// requiredStableTime returns how long the cluster must remain unchanged before no further change is expected.
// The time is longer in three cases:
//
//   - A fence is open, so its devices are being retried, and a watchdog bound may still confirm it.
//   - A pending power-off keeps groups away from a node.
//   - A group may fail back to a node that it had to leave, once that node has been healthy for long enough.
func (s *forecastCase) requiredStableTime() time.Duration {
	out, st := 8*time.Second, &s.w.ledger.head
	if slices.ContainsFunc(s.w.ledger.head.Fences, func(f state.Fence) bool { return f.IsOpen() }) {
		out = 45 * time.Second
	}
	if slices.ContainsFunc(s.w.ledger.head.Nodes, func(n state.Node) bool { return st.HasPendingPowerOff(n.Name) }) {
		out = 2 * plan.BMCSessionLifetime
	}
	for _, g := range st.Groups {
		for _, l := range g.Evictions {
			if gc := st.Config.Group(g.Name); gc != nil && gc.Failback && g.Owner.Node != l.Node {
				out = max(out, 8*time.Second+5*time.Second<<l.Count)
			}
		}
	}
	return out
}

// fingerprint summarizes the state of the groups and fences, so that waitUntilStable can detect changes.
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

// randomConfig returns a valid variation of the base configuration, with random node preferences and
// constraints, and possibly fewer groups, resources or fence devices.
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

// pingConfig returns the connectivity settings for pingNodes.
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
	if w.chance(10) && !w.opt.Reserved { // A reserved disk rejects a group whose epoch is older than that of its last owner.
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
			if k < i { // If two groups yielded to each other, the order of their stops would decide which one stays.
				g.Apart = slices.Concat(g.Apart, o)
			}
		case 2:
			g.After = slices.Concat(g.After, o)
		}
	}
}
