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

// TestScenarios checks the scripted scenarios in testdata/scenarios against their golden output. The output of
// a command is the trace since the previous command, and the -rewrite flag regenerates it.
//
// A scenario begins with the cluster command, which powers all machines on and runs them for a while. Most of
// its arguments set the field of Options with the same name:
//
//	cluster [witness] [failback] [grow] [nouuid] [disks] [profile=P] [groups=N] [stop=1s]
//	        [watchdog [soft] [any] [kept] [nowayout] [twice [drilled]] [longer=NODE]]
//	        [expiry [nofence]] [latest]
//	        [quarantine]       enable quarantine with its default limits
//	        [fast-clock=NODE]  make the node's clock run 8% fast
//	        [leader=NODE]      elect the node afterward
//	        [for=5s]           time to run
//
// These commands advance and inspect the simulation:
//
//	tick D                     let time pass
//	status                     print the leader's plan and what really runs where
//
// These commands inject faults:
//
//	cut node=N [nic=eth0] [dir=in|out|both|cable]  break one NIC, or all of them
//	block from=A to=B          block one direction on every NIC
//	heal [node=N]              end the node's cuts, or all cuts and blocks
//	latency D                  set the latency of every packet
//	tcp node=N off|on          block or unblock everything except heartbeats
//	deaf node=N to=N [off]     remove or restore the paths to a peer
//	power node=N off|on|reboot switch or reset the machine
//	plug node=N in|out         connect or disconnect both the machine and its BMC
//	freeze|thaw node=N         pause or resume the whole machine
//	suspend node=N for=D       put the machine to sleep
//	hibernate node=N           hibernate; the next power-on resumes the boot
//	reboot node=N hangs=D      begin a forced reboot that hangs
//	kill|start|pause|resume|leave|reload node=N    control the daemon
//	stutter node=N             pause and resume the daemon repeatedly
//	disk node=N hangs=D        stall all disk writes
//	calendar node=N off=D      set the error of the wall clock
//	watchdog node=N dead|works break or repair the watchdog
//	bmc node=N honest|dead|slow|distant|late|ok|off|wrong|stale|refuses|dips [anonymous]
//	device node=N [nobody|spare]  misconfigure or correct the fence device
//	fault node=N op=start|stop|monitor group=G mode=fail|hang|late|slow|advance|none
//	elect node=N               make the node the leader, if a quorum can vote for it
//
// These commands act as an operator:
//
//	standby|online node=N
//	move group=G to=N
//	group group=G stop|start
//	cleanup|manage|unmanage group=G
//	fence node=N [drill=DEVICE [identify]]
//	confirm node=N             confirm manually that the node is off
//	give group=G to=G          move the group's last resource to another group
//	remount [group=G to=G as=DEVICE]  move a disk to another group, or move it back
//
// The trap command acts once, right after an entry of the given type is committed. The type Lease stands for a
// lease grant, and "feed" for a write to the node's watchdog:
//
//	trap entry=TYPE kill=leader|NODE | leave=leader|NODE | pause=NODE | standby=NODE
//	trap feed pause=NODE
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/scenarios", func(t *testing.T, path string) {
		s := &scenarioRunner{}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if s.w == nil && d.Cmd != "cluster" {
				t.Fatalf("%s: a scenario must begin with the cluster command", path)
			}
			s.runCommand(t, d)
			// The scenario demonstrates a limit that the manual documents, so its violations are expected.
			if strings.Contains(path, "violation") {
				return strings.ReplaceAll(s.takeOutput(), "VIOLATION", "HOLE")
			}
			if len(s.w.violations) > 0 {
				t.Errorf("%s: VIOLATION %s", path, strings.Join(s.w.violations, "\nVIOLATION "))
			}
			return s.takeOutput()
		})
	})
}

// scenarioRunner executes the commands of one scenario file.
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

// takeOutput returns the trace since the previous call, with times rounded to a tenth of a second, followed by
// any status text.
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
			m.powerOff("the scenario says so")
		case d.HasArg("on"):
			m.powerOn(time.Second)
		default:
			m.reset("reboot")
		}
	case "plug":
		m.pluggedIn = d.HasArg("in")
		if !m.pluggedIn {
			m.powerOff("its power is cut")
		} else {
			m.powerOn(time.Second)
		}
	case "bmc":
		s.setBMCMode(m, d.CmdArgs[1].Key)
		if d.HasArg("anonymous") {
			m.bmc.guid = ""
		}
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
			s.w.traps["state."+stringArg(d, "entry", "")] = func() { s.w.submitOperatorCommand(state.NodeMode{Node: n, Standby: true, Operator: "root"}) }
			return
		}
		if who := stringArg(d, "leave", ""); who != "" {
			s.setTrap(stringArg(d, "entry", ""), who, "stops cleanly", func(m *machine) { m.proc.runOrQueue(m.proc.deliverSIGTERM) })
			return
		}
		s.setTrap(stringArg(d, "entry", ""), stringArg(d, "kill", "leader"), "is killed", (*machine).killDaemon)
	default:
		if !s.runNodeCommand(d, m) && !s.runOperatorCommand(d) {
			t.Fatalf("unknown command %q", d.Cmd)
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
	case "distant":
		b.latency = 600 * time.Millisecond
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

// setPauseTrap arranges for a daemon to be paused right after an entry is committed, or right after it feeds
// its watchdog.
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
		m.killDaemon()
	case "start":
		m.startDaemon()
	case "pause":
		p.pause()
	case "resume":
		p.resume()
	case "freeze":
		m.freeze()
	case "deaf":
		m.setPathsMissing(ids.Node(stringArg(d, "to", "")), !d.HasArg("off"))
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
		m.reloadDaemon()
	case "suspend":
		span, _ := time.ParseDuration(stringArg(d, "for", "10s"))
		m.suspend(span)
	case "reboot":
		span, _ := time.ParseDuration(stringArg(d, "hangs", "1m"))
		m.forceReboot(span)
	case "hibernate":
		m.hibernate()
		m.frozenAt -= 3 * time.Second // Skip the time needed to write the image.
	case "stutter":
		s.w.pauseDaemonRepeatedly(m, 20, 2500*time.Millisecond)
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
		s.w.submitOperatorCommand(state.NodeMode{Node: node, Standby: d.Cmd == "standby", Operator: op})
	case "move":
		s.w.submitOperatorCommand(state.Move{Group: group, To: ids.Node(stringArg(d, "to", "")), Operator: op})
	case "group":
		s.w.submitOperatorCommand(state.GroupMode{Group: group, Stopped: d.HasArg("stop"), Operator: op})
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
		s.w.submitOperatorCommand(state.GroupManage{Group: group, Unmanaged: d.Cmd == "unmanage", Operator: op})
	case "cleanup":
		s.w.submitOperatorCommand(state.Cleanup{Group: group, Operator: op})
	case "fence":
		s.w.submitOperatorCommand(state.FenceIntent{Target: st.Node(node).Up, Operator: op, Drill: stringArg(d, "drill", ""),
			Identify: d.HasArg("identify"), Reason: reason.New(reason.OperatorFence, "why", "drill")})
	case "confirm":
		for _, f := range st.Fences {
			if f.IsOpen() && f.Target.Node == node {
				s.w.submitOperatorCommand(state.FenceConfirm{Fence: f.ID, Evidence: state.Evidence{Kind: state.Human, Operator: op, Why: "I pulled the plug"}})
			}
		}
	default:
		return false
	}
	return true
}

// renderStatus returns the leader's view of the cluster, followed by the actual state of the machines.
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
		if a := c.Reason.Advice(); a != "" {
			fmt.Fprintf(b, "           %s\n", a)
		}
	}
}
