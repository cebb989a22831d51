package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestScenarios runs the golden stories in testdata. Every verb is answered by what happened since the
// last one; go test -rewrite writes the answers anew. The verbs:
//
//	cluster [watchdog [soft] [any] [kept] [nowayout] [twice [drilled]] [latest] [longer=NODE]]
//	        [fast-clock=NODE]   a watchdog in each machine; a clock that is slewed by 8 %
//	cluster expiry [nofence] [latest]   addresses that expire, as late as they may
//	cluster [nouuid] [witness] [failback] [profile=P] [groups=N] [leader=NODE] [for=5s] [stop=1s]  power everything on
//	tick D                     let time pass
//	status                     what the leader's plan says, and what really runs where
//	cut node=N [nic=eth0] [dir=in|out|both|cable]   without nic: every NIC
//	block from=A to=B          one direction, every NIC; heal [node=N] ends cuts and blocks
//	power node=N off|on|reboot    plug node=N in|out     the cord feeds the BMC too
//	kill|start|pause|resume|freeze|thaw|leave|reload node=N      the daemon, or with freeze the machine
//	latency D                  every packet takes that long
//	cluster disks              each group has a shared disk; remount group=G to=G as=DEVICE gives it to another one
//	                           under another mount point and name, and remount alone gives it back
//	trap entry=Lease pause=NODE   and trap feed pause=NODE: right after it has fed its watchdog
//	suspend node=N for=D       stutter node=N: stops and continues in turn      watchdog node=N dead|works
//	bmc node=N honest|dead|slow|late|ok|off|wrong|stale|refuses|dips
//	hibernate node=N           it goes on as it was when it is powered on
//	fault node=N op=start|stop|monitor group=G mode=fail|hang|late|slow|advance|none
//	deaf node=N to=N [off]     no path leads there from it       device node=N [nobody|spare]   its fence device is configured so
//	standby|online node=N    move group=G to=N    group group=G stop|start    cleanup group=G    manage|unmanage group=G
//	fence|confirm node=N     an operator's fence, with drill=DEVICE a drill of that, and his word that it is off
//	trap entry=FenceIntent kill=leader|NODE   once, when such an entry is committed; or standby=NODE,
//	                           or leave=leader|NODE
//	tcp node=N off|on         nothing but heartbeats reaches it; disk node=N hangs=D: no write ends for so long
//	calendar node=N off=D    its calendar is wrong by that; cluster quarantine has nodes quarantined as by default
//	elect node=N             it becomes the leader, if a majority can vote for it
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/scenarios", func(t *testing.T, path string) {
		s := &scenarioRunner{}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if s.w == nil && d.Cmd != "cluster" {
				t.Fatalf("%s: a story begins with cluster", path)
			}
			s.runCommand(t, d)
			if strings.Contains(path, "violation") { // a hole that the manual tells of: shown, and not a find
				return strings.ReplaceAll(s.takeOutput(), "VIOLATION", "HOLE")
			}
			if len(s.w.violations) > 0 {
				t.Errorf("%s: VIOLATION %s", path, strings.Join(s.w.violations, "\nVIOLATION "))
			}
			return s.takeOutput()
		})
	})
}

type scenarioRunner struct {
	w          *World
	printed    int
	statusText string
}

func stringArg(d *datadriven.TestData, key, fallback string) string {
	v := fallback
	d.MaybeScanArgs(&testing.T{}, key, &v)
	return v
}

func (s *scenarioRunner) parseDuration(t *testing.T, text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// takeOutput is what happened since the last time, with times to a tenth of a second.
func (s *scenarioRunner) takeOutput() string {
	var b strings.Builder
	for _, l := range s.w.trace[s.printed:] {
		var at float64
		_, _ = fmt.Sscanf(l, "%f", &at)
		fmt.Fprintf(&b, "%6.1f %s\n", at, strings.TrimSpace(l[min(len(l), 9):]))
	}
	s.printed = len(s.w.trace)
	b.WriteString(s.statusText)
	s.statusText = ""
	return b.String()
}

func (s *scenarioRunner) runCommand(t *testing.T, d *datadriven.TestData) {
	var m *machine
	if s.w != nil {
		m = s.w.machine(ids.Node(stringArg(d, "node", "")))
	}
	switch d.Cmd {
	case "cluster":
		s.startCluster(t, d)
	case "tick":
		s.w.run(s.parseDuration(t, d.CmdArgs[0].Key))
	case "status":
		s.statusText = s.w.renderStatus()
	case "cut", "block", "heal":
		s.runNetworkCommand(d, m)
	case "power":
		switch {
		case d.HasArg("off"):
			m.powerOff("the story says so")
		case d.HasArg("on"):
			m.powerOn(time.Second)
		default:
			m.reset("reboot")
		}
	case "plug":
		m.pluggedIn = d.HasArg("in")
		if !m.pluggedIn {
			m.powerOff("the cord is pulled")
		} else {
			m.powerOn(time.Second)
		}
	case "bmc":
		s.setBMCMode(m, d.CmdArgs[1].Key)
	case "fault":
		what, mode := stringArg(d, "op", "")+" "+stringArg(d, "group", ""), stringArg(d, "mode", "fail")
		delete(m.opFaults, what)
		if mode != "none" {
			m.opFaults[what] = mode
		}
	case "latency":
		s.w.net.delay = s.parseDuration(t, d.CmdArgs[0].Key)
	case "trap":
		if n := ids.Node(stringArg(d, "pause", "")); n != "" {
			s.setPauseTrap(d, s.w.machine(n))
			return
		}
		if n := ids.Node(stringArg(d, "standby", "")); n != "" {
			s.w.traps["state."+stringArg(d, "entry", "")] = func() { s.w.runCommand(state.NodeMode{Node: n, Standby: true, Operator: "root"}) }
			return
		}
		if who := stringArg(d, "leave", ""); who != "" {
			s.setTrap(stringArg(d, "entry", ""), who, "stops cleanly", func(m *machine) { m.proc.deliver(m.proc.shutdown) })
			return
		}
		s.setTrap(stringArg(d, "entry", ""), stringArg(d, "kill", "leader"), "is killed", (*machine).kill)
	default:
		if !s.runNodeCommand(d, m) && !s.runOperatorCommand(d) {
			t.Fatalf("verb %q is not known", d.Cmd)
		}
	}
}

func (s *scenarioRunner) startCluster(t *testing.T, d *datadriven.TestData) {
	n := 1
	d.MaybeScanArgs(t, "groups", &n)
	s.w = newWorld(
		1,
		Options{
			Stop:     s.parseDuration(t, stringArg(d, "stop", "1s")),
			Witness:  d.HasArg("witness"),
			Failback: d.HasArg("failback"),
			Profile:  stringArg(d, "profile", ""),
			Groups:   n,
			Grow:     d.HasArg("grow"),
			Watchdog: d.HasArg("watchdog"),
			Soft:     d.HasArg("soft"),
			Any:      d.HasArg("any"),
			Kept:     d.HasArg("kept"),
			NoWayOut: d.HasArg("nowayout"),
			Latest:   d.HasArg("latest"),
			Twice:    d.HasArg("twice"),
			Drilled:  d.HasArg("drilled"),
			Longer:   ids.Node(stringArg(d, "longer", "")),
			NoUUID:   d.HasArg("nouuid"),
			Disks:    d.HasArg("disks"),
			Expiry:   d.HasArg("expiry"),
			NoFence:  d.HasArg("nofence"),
			Orders:   d.HasArg("quarantine"),
		},
	)
	if n := s.w.machine(ids.Node(stringArg(d, "fast-clock", ""))); n != nil {
		n.ppm = 80_000
	}
	s.w.hideLinkEvents, s.printed = true, 0
	s.w.start()
	s.w.run(s.parseDuration(t, stringArg(d, "for", "5s")))
	if l := s.w.machine(ids.Node(stringArg(d, "leader", ""))); l != nil && s.w.leader() != l.proc {
		l.proc.raft.campaign(true)
		s.w.run(time.Second)
	}
}

func (s *scenarioRunner) runNetworkCommand(d *datadriven.TestData, m *machine) {
	switch d.Cmd {
	case "block":
		s.w.setBlocked(ids.Node(stringArg(d, "from", "")), ids.Node(stringArg(d, "to", "")), true)
	case "heal":
		for _, o := range s.w.machines {
			for i := range o.nics {
				if m == nil || m == o {
					o.setNIC(i, nic{})
				}
			}
		}
		if m == nil {
			s.w.blocked = map[link]bool{}
		}
	case "cut":
		n := map[string]nic{"both": {outCut: true, inCut: true}, "in": {inCut: true}, "out": {outCut: true}, "cable": {noCarrier: true}}[stringArg(d, "dir", "both")]
		for i := range m.nics {
			if only := stringArg(d, "nic", ""); only == "" || only == nicName(i) {
				m.setNIC(i, n)
			}
		}
	}
}

func (s *scenarioRunner) setBMCMode(m *machine, how string) {
	b := &m.bmc
	claims := b.falselyOff && how == "off"
	m.clearDeviceFaults(b)
	b.falselyOff = claims
	switch how {
	case "dead":
		b.dead = true
	case "slow":
		b.latency, b.effectDelay = 3*time.Second, 10*time.Second
	case "late":
		b.effectDelay = 40 * time.Second
	case "ok", "off":
		b.lieMode = how
	case "stale":
		s.w.makeBMCStale(m)
	case "refuses":
		b.refusesWhenOff = true
	case "dips":
		m.resetCutsPower = true
	case "wrong":
		b.guid = s.w.machines[(m.index+1)%3].uuid
	}
}

func (s *scenarioRunner) setTrap(entry, who, what string, do func(*machine)) {
	s.w.traps["state."+entry] = func() {
		m := s.w.machine(ids.Node(who))
		if p := s.w.leader(); who == "leader" && p != nil {
			m = p.m
		}
		s.w.tracef("trap: %s: picket on %s %s", entry, m.name, what)
		do(m)
	}
}

// setPauseTrap stops a daemon right after an entry, or after it has fed its watchdog.
func (s *scenarioRunner) setPauseTrap(d *datadriven.TestData, m *machine) {
	stop := func() {
		s.w.tracef("trap: picket on %s stands still", m.name)
		m.proc.pause()
	}
	if d.HasArg("feed") {
		m.watchdog.onNextWrite = stop
		return
	}
	s.setTrap(stringArg(d, "entry", ""), string(m.name), "stands still", func(m *machine) { m.proc.pause() })
}

func (s *scenarioRunner) runNodeCommand(d *datadriven.TestData, m *machine) bool {
	if m == nil {
		return false
	}
	p := m.proc
	switch d.Cmd {
	case "kill":
		m.kill()
	case "start":
		m.startDaemon()
	case "pause":
		p.pause()
	case "resume":
		p.resume()
	case "freeze":
		m.freeze()
	case "deaf":
		m.setNoPath(ids.Node(stringArg(d, "to", "")), !d.HasArg("off"))
	case "device":
		host := ""
		for _, h := range []string{hostUnreachable, hostSpare} {
			if d.HasArg(h) {
				host = h
			}
		}
		s.w.setDeviceHost(m.name, host)
	case "tcp":
		m.tcpBlocked = d.HasArg("off")
	case "disk":
		span, _ := time.ParseDuration(stringArg(d, "hangs", "10s"))
		s.w.stallDisk(m, span)
	case "elect":
		p.raft.campaign(true)
	case "thaw":
		m.thaw()
	case "calendar":
		s.w.wallOffsets[m.name], _ = time.ParseDuration(stringArg(d, "off", "0s"))
	case "leave":
		p.step(core.Shutdown{})
	case "reload":
		m.reload()
	case "suspend":
		span, _ := time.ParseDuration(stringArg(d, "for", "10s"))
		m.suspend(span)
	case "reboot":
		span, _ := time.ParseDuration(stringArg(d, "hangs", "1m"))
		m.forceReboot(span)
	case "hibernate":
		m.hibernate()
		m.frozenAt -= 3 * time.Second // its memory is on its disk
	case "stutter":
		s.w.pauseRepeatedly(m, 20, 2500*time.Millisecond)
	case "watchdog":
		m.watchdog.broken = d.HasArg("dead")
	default:
		return false
	}
	return true
}

func (s *scenarioRunner) runOperatorCommand(d *datadriven.TestData) bool {
	const op = "root"
	node, group := ids.Node(stringArg(d, "node", "")), ids.Group(stringArg(d, "group", ""))
	st := s.w.ledger.head
	switch d.Cmd {
	case "standby", "online":
		s.w.runCommand(state.NodeMode{Node: node, Standby: d.Cmd == "standby", Operator: op})
	case "move":
		s.w.runCommand(state.Move{Group: group, To: ids.Node(stringArg(d, "to", "")), Operator: op})
	case "group":
		s.w.runCommand(state.GroupMode{Group: group, Stopped: d.HasArg("stop"), Operator: op})
	case "give":
		c := s.w.baseConfig()
		for i := range c.Groups {
			if c.Groups[i].Name == group {
				moveLastResource(&c, i, c.Group(ids.Group(stringArg(d, "to", ""))))
			}
		}
		s.w.applyConfig(c)
	case "remount":
		c := s.w.baseConfig()
		if g, to := c.Group(group), c.Group(ids.Group(stringArg(d, "to", ""))); g != nil {
			g.Resources = g.Resources[:len(g.Resources)-1]
			to.Resources = append(to.Resources, filesystemResource("/srv/given", stringArg(d, "as", "")))
		}
		s.w.applyConfig(c)
	case "unmanage", "manage":
		s.w.runCommand(state.GroupManage{Group: group, Unmanaged: d.Cmd == "unmanage", Operator: op})
	case "cleanup":
		s.w.runCommand(state.Cleanup{Group: group, Operator: op})
	case "fence":
		s.w.runCommand(state.FenceIntent{Target: st.Node(node).Up, Operator: op, Drill: stringArg(d, "drill", ""),
			Reason: reason.New(reason.OperatorFence, "why", "drill")})
	case "confirm":
		for _, f := range st.Fences {
			if f.Open() && f.Target.Node == node {
				s.w.runCommand(state.FenceConfirm{Fence: f.ID, Evidence: state.Evidence{Kind: state.Human, Operator: op, Why: "I pulled the plug"}})
			}
		}
	default:
		return false
	}
	return true
}

// renderStatus is the leader's word, and the truth beside it.
func (w *World) renderStatus() string {
	var b strings.Builder
	p := w.leader()
	if p == nil {
		b.WriteString("no leader\n")
	} else {
		v := p.core.View()
		fmt.Fprintf(&b, "leader %s\n", p.m.name)
		for _, n := range v.Plan.Nodes {
			fmt.Fprintf(&b, "node %s: %s %s\n", n.Name, n.State, n.Reason)
		}
		for _, g := range v.Plan.Groups {
			fmt.Fprintf(&b, "group %s: %s, owner %s: %s\n", g.Name, g.State, v.State.Group(g.Name).Owner.Node, g.Reason)
		}
		writeConditions(&b, v.Plan.Conditions)
	}
	for _, m := range w.machines {
		if m.watchdog.armed {
			fmt.Fprintf(&b, "truth: the watchdog of %s is armed\n", m.name)
		}
		for _, r := range m.runningResources() {
			how := map[bool]string{true: "is in the image of", false: "runs on"}[m.power == hibernated]
			fmt.Fprintf(&b, "truth: %s %s %s\n", r, how, m.name)
		}
	}
	return b.String()
}

func writeConditions(b *strings.Builder, list []plan.Condition) {
	for _, c := range list {
		fmt.Fprintf(b, "condition: %s: %s\n", c.Subject, c.Reason.Text())
		if a := c.Reason.Action(); a != "" {
			fmt.Fprintf(b, "           %s\n", a)
		}
	}
}
