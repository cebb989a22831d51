package state_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/picket-ha/picket/integration/property"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/integration/scenario"
)

// initialState returns the state from which every random walk begins: a cluster of three members and a witness,
// with two groups.
func initialState(t *rapid.T) state.State {
	var s state.State
	lines := "admit n1 member eth0=10.0.0.1\nmint a\nmint b\nmint c\nadmit n2 member eth0=10.0.0.2 tok=a\nadmit n3 member eth0=10.0.0.3 tok=b\nadmit w witness eth0=10.0.0.4 tok=c\nmint d\nmint e\nup n1 boot=a uuid=1\nup n2 boot=b uuid=2\nup w boot=c uuid=3"
	// There are three cases: the newest format is enabled, every node supports it but it is not enabled yet, or
	// n3 has never been up and blocks it.
	if newest := rapid.SampledFrom([]string{"", "known", "in force", "in force", "in force"}).Draw(t, "newest"); newest != "" {
		lines += "\nup n3 boot=d uuid=4"
		if newest == "in force" {
			lines += "\nraise"
		}
	}
	for _, line := range strings.Split(lines, "\n") {
		cmd, err := scenario.ParseCommand(s, line)
		if err != nil {
			t.Fatal(err)
		}
		s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
	}
	first := 0
	if s.FormatEnabled(state.Format) {
		first = rapid.SampledFrom([]int{0, 7, 7, 8}).Draw(t, "first")
	}
	c := sampleConfig(t, first)
	if s.FormatEnabled(state.Format) && rapid.Bool().Draw(t, "alerts") {
		c.Alerts = generator{t, s}.alertTargets()[:1]
	}
	s, r := state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Config: c}})
	if !r.OK() {
		t.Fatal(r.Refused)
	}
	return s
}

// sampleConfig returns the nth of several configurations, between which groups and resources move.
func sampleConfig(t *rapid.T, n int) state.Config {
	text := []string{
		"node n1 ipmi-1 ipmi-2\nnode n2 ipmi-1 trusted\nnode n3\ngroup db n1,n2 disk1\ngroup web n2,n1 ip1,ip2\n",
		"node n1 ipmi-1\nnode n2 ipmi-1@1 ipmi-2@2\nnode n3\ngroup db n1,n2,n3 disk1,ip2\n",
		"node n1\nnode n2 ipmi-1\ngroup api n1,n2 ip1\ngroup web n2,n1 disk1,ip2\nsingle\n",
		"node n1\n",
		"node n1 ipmi-1 watchdog\nnode n2 watchdog\nnode n3\ngroup db n1,n2 disk1\ngroup web n2,n1 ip1,ip2\ntiming fast\nevidence any\n",
		"node n1\nnode n2 ipmi-1\nnode n3\ngroup db n1,n2 /a@/dev/vdb\ngroup web n2,n1 ip1,/b@/dev/vdc1\n",
		"node n1\nnode n2 ipmi-1\nnode n3\ngroup db n1,n2 /a@/dev/vdc\ngroup web n2,n1 ip1,/b@/dev/vdb\n",
		"node n1\nnode n2 ipmi-1\nnode n3\ngroup db n1,n2 disk1,ip3^\ngroup web n2,n1 ip1^,ip2^,svc^\n",
		"node n1\nnode n2 ipmi-1\nnode n3\ngroup db n1,n2 disk1,ip3^\ngroup web n2,n1 ip1^,svc^^\n",
		"node n1\nnode n2 ipmi-1\nnode n3\ngroup db n1,n2 data1,ip3\ngroup web n2,n1 clone1,ip1\n",
		"node n1\nnode n2 ipmi-1\nnode n3\ngroup db n1,n2 data1,ip3\ngroup web n2,n1 ip1 replicaof=db fallback\n",
		"node n1\nnode n2 ipmi-1\nnode n3\ngroup db n1,n2,n3 ip3\ngroup web n2,n1 data1,data2,leader1\n",
	}[n]
	c, err := scenario.ParseConfig(text)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// generator draws random commands for a state, both valid and invalid ones.
type generator struct {
	t *rapid.T
	s state.State
}

func pick[T any](g generator, of ...T) T { return rapid.SampledFrom(of).Draw(g.t, "pick") }

// oneIn returns true with probability 1/n.
func (g generator) oneIn(n int) bool { return g.intN(n) == n-1 }

// intN draws uniformly from 0 to n-1, unlike rapid.IntRange, which favors the ends of the range.
func (g generator) intN(n int) int {
	of := make([]int, n)
	for i := range of {
		of[i] = i
	}
	return pick(g, of...)
}

func (g generator) text() string {
	return pick(g, "", "why", "\x00\xff{why}", strings.Repeat("ä", 700), strings.Repeat("x", 511)+"ü", "<&>\u2028")
}

func (g generator) node() ids.Node {
	if g.oneIn(12) {
		return pick[ids.Node](g, "", "nobody", "N1", ids.Node(strings.Repeat("n", 5000)))
	}
	return pick[ids.Node](g, "n1", "n2", "n3", "w")
}

func (g generator) boot() ids.Boot {
	if g.oneIn(15) {
		return pick(g, "", "Boot", ids.Boot(strings.Repeat("b", 99)))
	}
	return pick[ids.Boot](g, "a", "b", "c", "d", "e", "f", "g", "h")
}

func (g generator) inc() ids.Incarnation {
	n := g.node()
	if x := g.s.Node(n); x != nil && !g.oneIn(5) {
		return x.Up
	}
	return ids.Incarnation{Node: n, Boot: g.boot(), Gen: rapid.Uint64Range(0, g.s.Index+1).Draw(g.t, "gen")}
}

func (g generator) group() state.Group {
	if len(g.s.Groups) == 0 || g.oneIn(10) {
		return state.Group{Name: pick[ids.Group](g, "", "gone", ids.Group(strings.Repeat("g", 5000))), Epoch: 7}
	}
	return g.s.Groups[rapid.IntRange(0, len(g.s.Groups)-1).Draw(g.t, "group")]
}

// groupAndOwner draws a group, usually with its actual owner and epoch.
func (g generator) groupAndOwner() (ids.Group, ids.Incarnation, ids.Epoch) {
	gr := g.group()
	inc, e := gr.Owner, gr.Epoch
	if g.oneIn(5) {
		inc = g.inc()
	}
	if g.oneIn(8) {
		e = ids.Epoch(rapid.Uint64Range(0, g.s.Index+5).Draw(g.t, "epoch"))
	}
	return gr.Name, inc, e
}

func (g generator) fence() state.Fence {
	if len(g.s.Fences) == 0 || g.oneIn(15) {
		return state.Fence{ID: rapid.Uint64Range(0, 99).Draw(g.t, "fence")}
	}
	return g.s.Fences[rapid.IntRange(0, len(g.s.Fences)-1).Draw(g.t, "fence")]
}

func (g generator) randomReason() reason.Reason {
	r := reason.New(pick(g, reason.LostSilent, reason.Code(g.text())), "node", g.text())
	if g.oneIn(10) {
		for range 50 {
			r.Args = append(r.Args, reason.Arg{Key: g.text(), Value: g.text()})
		}
	}
	return r
}

func (g generator) dur() time.Duration {
	return pick(g, 10*time.Second, time.Minute, time.Second, time.Millisecond, 4*time.Minute, 0, 1<<63-1, -1<<63)
}

// watchdog draws a watchdog declaration, which may be nil or invalid.
func (g generator) watchdog() *state.Watchdog {
	if g.oneIn(4) {
		return nil
	}
	w := &state.Watchdog{Device: pick(g, "/dev/watchdog0", "/dev/watchdog0", "/dev/watchdog1", g.text()), Timeout: pick(g, 3*time.Second, 5*time.Second, 10*time.Second, g.dur()), Held: g.oneIn(3), Armed: g.oneIn(2)}
	w.Longest = w.Timeout + pick(g, time.Second, time.Second, 3*time.Second, -1, 1<<62)
	w.Doubts = pick(g, nil, nil, []reason.Code{reason.WatchdogSoft}, []reason.Code{reason.WatchdogSoft, reason.WatchdogSystemd}, []reason.Code{"X"})
	return w
}

// overrideDuration draws a time limit for an operator override.
func (g generator) overrideDuration() time.Duration {
	return pick(g, 0, time.Minute, time.Hour, -1, 1<<62)
}

func (g generator) num() int { return rapid.IntRange(-1, 5).Draw(g.t, "n") }

// replicaCommand draws a command about replicas, attributes or the witness, usually one that lets a replicated
// group make progress.
func (g generator) replicaCommand() state.Command {
	r, n := g.s.Replicas[g.intN(len(g.s.Replicas))], pick(g, "n1", "n2", g.node())
	gr, by := g.s.Group(g.s.GroupOf(r.Resource)), scenario.ParseIncarnation(g.s, string(n))
	switch kind := g.intN(6); {
	case g.s.Config.Group("web") != nil && g.s.Config.Group("web").ReplicaOf != nil && g.oneIn(2):
		return state.NewReadReport(g.s.Config.Group("web"), by, pick(g, state.ReadFit, state.ReadLagging, state.ReadUndecided, "x"))
	case kind == 0 && g.oneIn(4):
		return state.WitnessSet{Address: g.text(), Operator: "root"}
	case kind == 0 && g.oneIn(3):
		v := vote.Vote{Epoch: 1, Place: vote.Place(g.text())}
		return state.VoteRecordSet{Record: state.VoteRecord{Index: pick(g, g.s.Votes.Index, 0), Current: v, Retired: pick(g, nil, []vote.Vote{}, []vote.Vote{v}), Overruled: g.node()}}
	case kind == 0:
		return state.AttributeSet{By: g.inc(), Attribute: state.Attribute{Node: n, Name: pick(g, "a", g.text()), Boot: pick(g, "", by.Boot), Value: g.text()}, Delete: g.oneIn(4)}
	case kind == 1:
		return state.ReplicaReport{Resource: r.Resource, Copy: state.Copy{Node: n, Boot: pick(g, by.Boot, g.boot()),
			Is: pick(g, state.CopyReady, state.CopyLost, state.CopyFailed, "x"), Why: g.text(), Origin: g.text(), Primary: g.oneIn(3),
			After: pick(g, gr.LastEpoch, 0), Position: pick(g, state.Position{}, state.Position{Offset: 1})}}
	case gr.Epoch != 0:
		return state.ReplicaSet{Resource: r.Resource, Inc: gr.Owner, Epoch: gr.Epoch, Node: n, Complete: g.oneIn(2), Version: pick(g, r.Version, 0), Why: g.text(), Bytes: int64(g.num())}
	case slices.Contains(r.Complete, n):
		return state.Grant{Group: gr.Name, To: by, Revision: g.s.Revision}
	}
	return state.ReplicaAccept{Group: gr.Name, Node: n, Loss: pick(g, r.OutOfSyncRecord(n).Since, r.OutOfSyncRecord(n).Since, r.Since, 0), Operator: g.text()}
}

// drainCommand draws a step of a drain, usually for the holder of the lock and with the right survivors.
func (g generator) drainCommand() state.Command {
	c := state.NodeDrain{Node: g.node(), Entry: g.s.Drain.Entry - uint64(pick(g, 0, 0, 0, 1)), Revision: g.s.Revision, Operator: g.text(),
		Step: pick(g, state.DrainAcquire, state.DrainAcquire, state.DrainComplete, state.DrainComplete, state.DrainRenew, state.DrainCancel,
			state.DrainSuspend, state.DrainReturn, state.DrainRelease, "x"),
		Keep: g.oneIn(4), Group: g.group().Name, Survivors: []ids.Incarnation{g.inc()}}
	if !g.s.Drain.IsZero() && !g.oneIn(4) {
		c.Node = g.s.Drain.Node
	}
	if g.oneIn(3) {
		c.AllowDown = []ids.Group{g.group().Name, g.group().Name}
	}
	for _, n := range g.s.Nodes {
		if n.Up.Gen != 0 && !n.Leaving {
			c.Survivors = append(c.Survivors, n.Up)
		}
	}
	return c
}

func (g generator) command() state.Command {
	if len(g.s.Replicas) > 0 && g.oneIn(3) {
		return g.replicaCommand()
	}
	if g.s.FormatEnabled(9) && g.oneIn(8) {
		return g.drainCommand()
	}
	if g.oneIn(2) {
		return g.ownershipCommand()
	}
	switch g.intN(19) {
	case 17, 18:
		return g.alertCommand()
	case 0:
		return state.NodeAdmit{Name: g.node(), Role: pick(g, state.Member, state.Witness, state.Role("x")), TokenHash: pick(g, scenario.FakeHash("d"), scenario.FakeHash("e"), ""), Key: pick(g, "", scenario.FakeHash("k"), "zz"),
			Links: []state.LinkAddr{{Interface: "eth0", Addr: pick(g, "10.0.0.1", "10.0.0.9", "10.0.0.8", "fe80::1%"+strings.Repeat("z", 600))}}}
	case 1:
		if !g.oneIn(4) {
			return g.ownershipCommand()
		}
		return state.NodeRemove{Name: g.node(), Operator: g.text()}
	case 2, 3, 4:
		return state.NodeUp{
			Node:     g.node(),
			Boot:     g.boot(),
			Session:  rapid.Uint64Range(0, 3).Draw(g.t, "session"),
			UUID:     pick(g, scenario.ExpandUUID("1"), scenario.ExpandUUID("2"), "", "zz"),
			Version:  pick(g, state.VersionWithFormat("1"), state.VersionWithFormat("1"), g.text()),
			Watchdog: g.watchdog(),
		}
	case 5:
		return state.NodeLeave{Inc: g.inc(), Done: g.oneIn(2)}
	case 6:
		c := sampleConfig(g.t, rapid.IntRange(0, 9).Draw(g.t, "config"))
		if g.oneIn(6) {
			c.Groups = append(c.Groups, state.GroupConfig{Name: "z", StartTimeout: g.dur(), StopTimeout: g.dur(), Nodes: []ids.Node{g.node()}, Resources: []state.ResourceConfig{{ID: ids.Resource(g.text())}}})
		}
		if g.oneIn(2) {
			c.Alerts = g.alertTargets()
		}
		set := state.ConfigSet{Base: g.s.Revision - uint64(pick(g, 0, 0, 0, 1)), Config: c, Operator: g.text()}
		if g.oneIn(3) {
			set.Running = map[ids.Group]ids.Node{g.group().Name: g.node()}
		}
		if g.oneIn(3) {
			set.ConfirmWithin, set.Config.Source = pick(g, time.Minute, time.Minute, g.dur()), pick(g, "", "a", "b")
		}
		if g.s.Confirmation != nil && !g.oneIn(3) {
			revision, elapsed := g.s.Revision-uint64(pick(g, 0, 0, 0, 1)), pick(g, time.Second, time.Minute, g.dur())
			return pick[state.Command](g, state.ConfigConfirm{Revision: revision, Operator: g.text()},
				state.ConfigWait{Revision: revision, Elapsed: elapsed}, state.ConfigRollback{Revision: revision, Elapsed: elapsed, Summary: []string{g.text()}})
		}
		return set
	case 7:
		return state.LeaseTick{Ticks: []state.Tick{{Inc: g.inc(), K: rapid.Uint64Range(0, 20).Draw(g.t, "k")}, {Inc: g.inc(), K: 1}}}
	case 8:
		return pick[state.Command](g, state.NodeQuarantine{Node: g.node(), Clear: g.oneIn(3)}, state.NodeMode{Node: g.node(), Standby: g.oneIn(4), Operator: g.text(), For: g.overrideDuration()}, state.NodeMode{Node: g.node()}, state.NodeMaintenance{Node: g.node(), For: g.overrideDuration()},
			state.Expire{Entry: g.s.Index - uint64(g.intN(12))}, state.Expire{Entry: g.s.Index - uint64(g.intN(12))})
	case 9:
		if g.oneIn(3) {
			key := scenario.FakeHash(pick(g, "a", "b"))
			return pick[state.Command](g, state.BootstrapRevoke{By: g.text()}, state.BootstrapToken{Key: key, Hash: scenario.FakeHash(g.text()), Expires: 5},
				state.BootstrapInstall{Secret: state.BootstrapSecret{Key: key, Endorsement: key + key, By: g.text()}, CA: g.s.CA.Generation, Founding: pick(g, "", key[32:], "zz")})
		}
		if g.oneIn(3) {
			return state.TokenEnd{Hash: pick(g, scenario.FakeHash(g.text()), scenario.FakeHash("f")), By: g.text()}
		}
		return state.TokenMint{Hash: pick(g, scenario.FakeHash(g.text()), scenario.FakeHash("f"), strings.Repeat("z", 64)), Expires: 5, By: g.text()}
	case 10:
		if g.oneIn(2) {
			return state.Raise{To: pick(g, 2, 2, 2, 0, 1)}
		}
		return state.NoteCmd{Operator: g.text(), Text: g.text()}
	case 11:
		if g.oneIn(3) {
			moved := func() state.NodeAddresses {
				link := state.LinkAddr{Interface: "eth0", Addr: pick(g, "10.0.0.1", "10.0.0.2", "10.0.0.9", "10.9.0.1", "")}
				return state.NodeAddresses{Node: g.inc().Node, Links: []state.LinkAddr{link}}
			}
			return state.Renumber{Nodes: []state.NodeAddresses{moved(), moved()}}
		}
		return state.NodeLinks{Inc: g.inc(), Links: []state.LinkAddr{{Interface: pick(g, "eth0", ""), Addr: pick(g, "10.0.0.1", "10.0.0.9", "10.9.0.1", "::1%"+strings.Repeat("z", 600))}}}
	case 14, 15:
		if i := slices.IndexFunc(g.s.Groups, func(x state.Group) bool { return x.MayBeKept }); i >= 0 && g.oneIn(2) {
			x := g.s.Groups[i]
			return state.KeepEnded{Group: x.Name, Inc: x.Owner, Epoch: x.Epoch, Revision: g.s.Revision - uint64(pick(g, 0, 0, 1))}
		}
		if i := slices.IndexFunc(g.s.Groups, func(x state.Group) bool { return x.AcceptsCoverage() }); i >= 0 && g.oneIn(2) {
			x := g.s.Groups[i]
			return state.ServicesCovered{Group: x.Name, Inc: x.Owner, Epoch: x.Epoch, Applied: pick(g, g.s.Index, 1), Gap: g.text(),
				Exposed: g.s.Has(state.RuleUncoveredNeedsFencing) && g.oneIn(2)}
		}
		if len(g.s.FormerOwners) > 0 && g.oneIn(2) {
			f := pick(g, g.s.FormerOwners...)
			return state.FormerOwnerStopped{Inc: pick(g, f.Owner, g.inc()), Epochs: []ids.Epoch{pick(g, f.Epoch, 1)}}
		}
		if g.oneIn(4) {
			return state.NodeDeadline{Inc: g.inc(), Deadline: state.AddressDeadline{Seq: uint64(g.intN(4)), After: pick(g, time.Second, 0, -1, time.Minute, 1<<62), Problem: g.text()}}
		}
		return state.NodeWatchdog{Inc: g.inc(), Watchdog: g.watchdog()}
	case 12, 13:
		if g.oneIn(8) {
			next := state.Authority{Generation: g.s.CA.Generation + uint32(pick(g, 1, 1, 0)), Fingerprint: pick(g, scenario.FakeHash("a"), g.text())}
			return state.CARotate{Authority: next, Operator: g.text()}
		}
		return state.KeyRotate{Step: pick(g, state.KeyOffer, state.KeyUse, state.KeyUse, state.KeyDrop, state.KeyDrop, "x"), ID: g.s.Keys.NewestKeyID() + uint32(pick(g, 0, 0, 1)),
			Sealed: []byte(pick(g, "k", g.text())), CA: g.s.CA.Generation, Held: pick(g, []ids.Node{"n1", "n2", "n3"}, []ids.Node{g.node()}), Operator: g.text()}
	}
	return nil
}

func (g generator) ownershipCommand() state.Command {
	name, inc, epoch := g.groupAndOwner()
	kind := g.intN(20)
	if len(g.s.Fences) > 0 && g.oneIn(2) {
		kind = 17
	}
	for _, gr := range g.s.Groups {
		if !gr.Proof().NeedsFencing() && g.oneIn(6) {
			kind, name, epoch = 15, gr.Name, gr.Epoch
		}
		if n := len(gr.Held); n > 0 && gr.Held[n-1].Device() != "" && len(gr.Disks) == 0 && g.oneIn(4) {
			kind, name, inc, epoch = 18, gr.Name, gr.Owner, gr.Epoch
		}
	}
	switch kind {
	case 0, 1, 2:
		return state.Grant{Group: name, To: g.inc(), Revision: g.s.Revision - uint64(pick(g, 0, 0, 0, 1)), Why: g.randomReason()}
	case 3:
		var restart uint64
		if gr := g.s.Group(name); gr != nil && g.oneIn(2) {
			restart = gr.RestartAt
		}
		return state.Started{Group: name, Inc: inc, Epoch: epoch, Restart: restart}
	case 4:
		return state.Revoke{Group: name, Epoch: epoch, Why: g.randomReason(), For: g.dur()}
	case 5:
		return state.Released{Group: name, Inc: inc, Epoch: epoch, Why: g.randomReason()}
	case 6:
		return state.StartFailed{
			Group:    name,
			Inc:      inc,
			Epoch:    epoch,
			Why:      g.text(),
			Resource: ids.Resource(pick(g, "", "ip:10.9.0.1", g.text())),
		}
	case 7:
		return state.StopFailed{Group: name, Inc: inc, Epoch: epoch, Why: g.text()}
	case 8:
		return pick[state.Command](g, state.MonitorFailed{Group: name, Inc: inc, Epoch: epoch, Resource: ids.Resource(g.text()), Why: g.text()},
			state.GroupRestart{Group: name, Resource: ids.Resource(g.text()), Operator: g.text()})
	case 14:
		id := ids.Resource(g.text())
		if gr := g.s.Group(name); gr != nil && len(gr.Added) > 0 && !g.oneIn(4) {
			id = gr.Added[0].Resource
		}
		return state.Addition{Group: name, Inc: inc, Epoch: epoch, Resource: id, Why: pick(g, "", g.text())}
	case 18, 19:
		d := state.Disk{Resource: ids.Resource(g.text()), Claims: []state.Claim{{What: pick(g, "a", "b", g.text()), Shared: g.oneIn(2)}}}
		if gr := g.s.Group(name); gr != nil && len(gr.Held) > 0 && !g.oneIn(8) {
			r := gr.Held[len(gr.Held)-1]
			d.Resource, d.Device = r.ID, r.Device()
		}
		return state.ClaimDisk{Group: name, Inc: inc, Epoch: epoch, Disks: pick(g, []state.Disk{d}, []state.Disk{{}, d}, nil)}
	case 15, 16:
		if gr := g.s.Group(name); gr != nil && gr.LapseAt != 0 {
			return state.Lapsed{Group: name, Epoch: epoch, At: gr.LapseAt + uint64(pick(g, 0, 0, 1)),
				Waited: gr.LapseFor - time.Duration(pick(g, 0, 0, 1))}
		}
		return state.Lapse{Group: name, Epoch: epoch, Why: g.randomReason()}
	case 12, 13:
		at := g.s.Index
		if gr := g.s.Group(name); gr != nil && !g.oneIn(5) {
			at = gr.HeldAt
		}
		return state.Settled{Group: name, Inc: inc, Epoch: epoch, At: at}
	case 9:
		return pick[state.Command](g, state.GroupMode{Group: name, Stopped: g.oneIn(2)}, state.Move{Group: name, To: g.node(), For: g.overrideDuration()}, state.Cleanup{Group: name},
			state.GroupManage{Group: name, Unmanaged: g.oneIn(4), For: g.overrideDuration()}, state.GroupManage{Group: name}, state.GroupBan{Group: name, Node: g.node(), Lift: g.oneIn(2), For: g.overrideDuration()})
	case 10, 11:
		c := state.FenceIntent{Target: inc, Reason: g.randomReason(), Operator: pick(g, "", "", g.text())}
		if g.oneIn(3) {
			c.Target = g.inc()
		}
		if g.oneIn(4) {
			c.Drill = pick(g, "ipmi-1", "ipmi-1", "ipmi-2", g.text())
			c.Identify = g.oneIn(2)
		}
		return c
	}
	f := g.fence()
	if g.oneIn(30) {
		return state.DrillSurvived{Fence: f.ID}
	}
	if g.oneIn(12) {
		return state.FenceWait{Fence: f.ID, N: f.Begun, Since: state.Uptime{Boot: g.boot(), Clock: g.dur()}}
	}
	switch g.intN(5) {
	case 0:
		return state.FenceBegin{Fence: f.ID, N: f.Begun + pick(g, 1, 1, 1, 0, 2), Executor: g.node(), Device: pick(g, "ipmi-1", "ipmi-1", "ipmi-2", g.text()),
			Op: pick(g, fencing.OpOff, fencing.OpOff, fencing.OpOn, "cycle"), Deadline: g.dur()}
	case 1, 2, 3:
		out := pick(g, fencing.OutcomeOff, fencing.OutcomeFailed, fencing.OutcomeOn, fencing.OutcomeExpired, "x")
		r := fencing.Report{Op: fencing.OpOff, Outcome: out, Identity: fencing.IdentityMatched, OffReadings: pick(g, 2, 2, 1, -1), Sent: 1, GUID: pick(g, scenario.ExpandUUID("1"), scenario.ExpandUUID("2"), "zz"), Detail: pick(g, "", "ok", strings.Repeat("d", 400))}
		if out == fencing.OutcomeOn {
			r.Op = fencing.OpOn
		}
		return state.FenceEnd{Fence: f.ID, N: f.Begun - pick(g, 0, 0, 0, 1, -1), Report: r}
	}
	return state.FenceConfirm{Fence: f.ID, Evidence: pick(g, state.Evidence{Kind: state.PowerOff, Attempt: g.num()}, state.Evidence{Kind: state.Rebooted, NewBoot: g.boot()},
		state.Evidence{Kind: state.Human, Operator: g.text(), Why: g.text(), NewBoot: "smuggled"}, state.Evidence{Kind: "guess"},
		state.Evidence{Kind: state.ByWatchdog, Tick: f.TickIndex, Waited: f.Bound - time.Duration(pick(g, 0, 0, 1))}, state.Evidence{Kind: state.ByWatchdog, Tick: f.TickIndex - 1, Waited: time.Hour})}
}

// TestApplyRandomCommands applies random commands and checks after every step that Apply does not panic or
// modify its input, that all invariants hold, that a refusal changes only the index, that entries and states
// survive encoding, and that a restored snapshot yields the same state.
func TestApplyRandomCommands(t *testing.T) {
	applied := map[string]int{}
	// The test proves nothing unless it reaches the important commands, so it continues until each has been
	// applied. Some need several others before them, and about one in a few hundred runs of 100 walks misses a
	// kind.
	missing := func() (out []string) {
		for _, k := range []string{"Grant", "Released", "FenceIntent", "FenceBegin", "FenceEnd", "FenceConfirm", "NodeUp", "ConfigSet", "StopFailed", "NodeRemove", "KeyRotate",
			"NodeWatchdog", "Raise", "ClaimDisk", "Lapse", "Lapsed", "Alert", "Alerted", "ConfigConfirm", "ConfigWait", "ConfigRollback"} {
			if applied["state."+k] == 0 {
				out = append(out, k)
			}
		}
		return out
	}
	for round := 0; round == 0 || (round < 50 && !t.Failed() && len(missing()) > 0); round++ {
		property.CheckRound(t, round, func(t *rapid.T) {
			s := initialState(t)
			var old []state.Command
			for range rapid.IntRange(50, 90).Draw(t, "steps") {
				g := generator{t, s}
				cmd := g.command()
				if len(old) > 0 && g.oneIn(8) {
					cmd = pick(g, old...) // Replay an earlier command.
				}
				old = append(old, cmd)
				s = applyAndCheck(t, s, cmd, applied)
			}
		})
	}
	if m := missing(); len(m) > 0 {
		t.Errorf("no random command of type %v was ever applied; applied: %v", m, applied)
	}
}

// checkContested checks that State.Contested gives every configured resource the same answer as State.Reserved.
func checkContested(t *rapid.T, s *state.State) {
	contested, reserved := s.Contested(), s.Reserved()
	for _, g := range s.Config.Groups {
		for _, r := range g.Resources {
			if got, want := contested.ConflictReason(s, g.Name, &r), reserved.ConflictReason(s, g.Name, &r); got.String() != want.String() {
				t.Fatalf("%s of group %s: got the conflict %q, want %q\n%s", r.ID, g.Name, got, want, scenario.FormatState(*s))
			}
		}
	}
}

func applyAndCheck(t *rapid.T, s state.State, cmd state.Command, applied map[string]int) state.State {
	was := s.Digest()
	e := state.Entry{At: 3, Cmd: cmd}
	if cmd != nil {
		e = roundTrip(t, e)
	}
	next, r := state.Apply(s, s.Index+1, e)
	if s.Digest() != was {
		t.Fatalf("%#v modified its input state", cmd)
	}
	for _, v := range append(state.Check(next), state.CheckStep(s, next, e.Cmd)...) {
		t.Fatalf("after %#v: %s: %s\n%s", cmd, v.Rule, v.Text, scenario.FormatState(next))
	}
	checkContested(t, &next)
	if !r.OK() {
		same := next
		same.Index = s.Index
		if same.Digest() != was {
			t.Fatalf("%#v was refused (%s) and changed the state", cmd, r.Refused)
		}
		if reason.Explain(r.Refused.Code).Text == string(r.Refused.Code) {
			t.Fatalf("%#v was refused with %s, which is not in the reason catalogue", cmd, r.Refused.Code)
		}
	} else {
		applied[strings.TrimPrefix(typeName(cmd), "*")]++
	}
	snapshot := encodeState(t, next)
	if len(snapshot) > 1<<20 {
		t.Fatalf("the state has grown to %d bytes", len(snapshot))
	}
	restored, err := state.DecodeState(snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(encodeState(t, restored), snapshot) {
		t.Fatalf("a snapshot changes the digest after %#v", cmd)
	}
	if rapid.IntRange(0, 3).Draw(t, "restore") == 0 {
		return restored
	}
	return next
}

func encodeState(t *rapid.T, s state.State) []byte {
	b, err := state.EncodeState(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func roundTrip(t *rapid.T, e state.Entry) state.Entry {
	b, err := state.Encode(e)
	if err != nil {
		t.Fatal(err)
	}
	d, err := state.Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	b2, err := state.Encode(d)
	if err != nil {
		t.Fatal(err)
	}
	d2, err := state.Decode(b2)
	if err != nil || !bytes.Equal(mustEncode(t, d2), b2) {
		t.Fatalf("%#v changed in an encoding round trip: %v", e.Cmd, err)
	}
	if diff := cmp.Diff(d, d2, cmp.Comparer(equalPrefix)); diff != "" {
		t.Fatal(diff)
	}
	return d
}

func mustEncode(t *rapid.T, e state.Entry) []byte {
	b, err := state.Encode(e)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
