package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/api/examine"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/resources/ocf"
)

const (
	node1, node2, node3 ids.Node  = "node1", "node2", "node3"
	web                 ids.Group = "web"
)

var allNodes = []ids.Node{node1, node2, node3}

// simMachine is the ground truth about one node.
type simMachine struct {
	boot                                          ids.Boot
	unreachable, brokenBMC, stopHangs, lacksFiles bool
}

// simCluster runs the real planner and the real state machine against simulated machines, with node3 as the
// leader. It does not use plan.Simulate, on which the answers under test are based. No time passes and no
// machine reboots automatically.
type simCluster struct {
	// runByHand lists the nodes on which someone else has started every resource.
	runByHand []ids.Node

	state      state.State
	machines   map[ids.Node]simMachine
	activities []plan.GroupActivity
	// restarts counts the in-place restarts of web.
	restarts int
	// concurrent, if set, is another operator's command, which is committed just before the next operation's entry.
	concurrent state.Command
	// peers is the leader's view of the heartbeats.
	peers []heartbeat.PeerView
	// setupErr describes the first command that the state machine refused while a scenario was being set up.
	setupErr error
}

func (w *simCluster) clone() *simCluster {
	c := *w
	c.machines = maps.Clone(w.machines)
	return &c
}

func (w *simCluster) updateMachine(n ids.Node, change func(*simMachine)) {
	m := w.machines[n]
	change(&m)
	w.machines[n] = m
}

func (w *simCluster) tryApply(cmd state.Command) state.Result {
	next, res := state.Apply(w.state, w.state.Index+1, state.Entry{Cmd: cmd})
	if res.OK() {
		w.state = next
	}
	return res
}

func (w *simCluster) apply(cmds ...state.Command) {
	for _, cmd := range cmds {
		if res := w.tryApply(cmd); !res.OK() && w.setupErr == nil {
			w.setupErr = fmt.Errorf("%T: %s", cmd, res.Refused)
		}
	}
}

func (w *simCluster) admit(n ids.Node, role state.Role, links []state.LinkAddr) {
	cmd := state.NodeAdmit{Name: n, Role: role, Links: links}
	if len(w.state.Nodes) > 0 {
		cmd.TokenHash = fmt.Sprintf("%064x", w.state.Index)
		w.apply(state.TokenMint{Hash: cmd.TokenHash, Expires: 1 << 50, By: "ann"})
	}
	w.apply(cmd)
}

// boot starts a node with a new boot ID. Unless announced is set, the node sends heartbeats but has not
// recorded its new boot in the Raft log.
func (w *simCluster) boot(n ids.Node, announced bool) {
	boot := ids.Boot(fmt.Sprintf("00000000-0000-4000-8000-%012d", w.state.Index))
	w.updateMachine(n, func(m *simMachine) { m.boot, m.unreachable = boot, false })
	if announced {
		uuid := "8f3a5c1e-0d2b-4e6f-9a7c-00000000000" + string(n[len(n)-1:])
		w.apply(state.NodeUp{Node: n, Boot: boot, Session: 1, UUID: uuid, Version: state.VersionWithFormat("1")})
	}
}

func (w *simCluster) configure(text string) {
	c, err := config.ParseCluster("cluster.yaml", []byte(text))
	if err != nil {
		panic(err)
	}
	w.apply(state.ConfigSet{Base: w.state.Revision, Config: c.Config})
}

func (w *simCluster) deviceFact(by, of ids.Node) plan.DeviceFact {
	f := plan.DeviceFact{Executor: by, Node: of, Device: "ipmi-1", OK: !w.machines[of].brokenBMC, Identity: string(fencing.IdentityMatched)}
	if !f.OK {
		f.Identity, f.Detail = "", "no answer"
	}
	return f
}

func (w *simCluster) startBlockers(c *state.Config) (out []plan.StartBlocker) {
	for _, n := range allNodes {
		if conf := c.Group(web); conf != nil && w.machines[n].lacksFiles {
			out = append(out, plan.StartBlocker{Group: web, Node: n, Resource: conf.Resources[0].ID, Why: "a file is missing"})
		}
	}
	return out
}

func (w *simCluster) facts() plan.Facts {
	f := plan.Facts{Self: node3, Settled: time.Hour, Uptime: time.Hour, Doings: w.activities, Cannot: w.startBlockers(&w.state.Config)}
	for _, n := range w.state.Nodes {
		m := w.machines[n.Name]
		x := plan.NodeFact{Name: n.Name, Ever: true, Boot: m.boot, Voter: true, Answers: true, Well: time.Hour}
		if m.unreachable {
			x.Silent, x.Agreed, x.Answers, x.Age, x.TickAge, x.Well = true, true, false, time.Hour, time.Hour, 0
		}
		f.Nodes = append(f.Nodes, x)
		for _, by := range allNodes {
			if by != n.Name {
				f.Devices = append(f.Devices, w.deviceFact(by, n.Name))
			}
		}
	}
	for _, fence := range w.state.Fences {
		x := plan.FenceFact{ID: fence.ID, SinceIntent: time.Hour, SinceProof: -1, SinceEnd: -1}
		if m := w.machines[fence.Target.Node]; !m.unreachable {
			x.Heard = m.boot
		}
		for _, a := range fence.Attempts {
			if a.Report != nil {
				x.SinceEnd = 0
			}
			if a.Report != nil && a.Report.Outcome == fencing.OutcomeOff {
				x.SinceProof = time.Hour
			}
		}
		f.Fences = append(f.Fences, x)
	}
	for _, g := range w.state.Groups {
		if g.Phase == state.PhaseRevoked && w.machines[g.Owner.Node].stopHangs {
			f.Orders = append(f.Orders, plan.OrderFact{Group: g.Name, Age: time.Hour})
		}
	}
	return f
}

func (w *simCluster) hasQuorum() bool {
	return !w.machines[node1].unreachable || !w.machines[node2].unreachable
}

func (w *simCluster) plan() plan.Plan { return plan.Decide(w.state, w.facts()) }

// decide commits one decision of the planner.
func (w *simCluster) decide() {
	for _, op := range w.plan().Ops {
		w.tryApply(op.Cmd)
	}
}

// settle runs the cluster until nothing more happens.
func (w *simCluster) settle() {
	for range 100 {
		before := w.state.Index
		w.decide()
		w.switchPower()
		w.reportReplicas()
		w.runOwners()
		if w.state.Index == before {
			return
		}
	}
	panic("the cluster does not settle:\n" + plan.Render(w.plan()))
}

func (w *simCluster) switchPower() {
	for _, f := range w.state.Fences {
		for _, a := range f.Attempts {
			if a.End != 0 {
				continue
			}
			report := fencing.Report{Op: a.Op, Outcome: fencing.OutcomeOn, Sent: 1, GUID: f.UUID, Identity: fencing.IdentityMatched}
			if w.machines[f.Target.Node].brokenBMC {
				report = fencing.Report{Op: a.Op, Outcome: fencing.OutcomeFailed, Identity: fencing.IdentityUnproven, Detail: "no answer"}
			} else if a.Op == fencing.OpOff {
				report.Outcome, report.OffReadings = fencing.OutcomeOff, 2
				w.updateMachine(f.Target.Node, func(m *simMachine) { m.unreachable = true })
			}
			w.tryApply(state.FenceEnd{Fence: f.ID, N: a.N, Report: report})
		}
	}
}

// reportReplicas makes each reachable node report new replicas as ready, and report again after a group has
// lost its owner.
func (w *simCluster) reportReplicas() {
	for _, conf := range w.state.Config.Groups {
		for _, r := range conf.Resources {
			for _, n := range conf.Nodes {
				node, g, was := w.state.Node(n), w.state.Group(conf.Name), w.state.LatestReplicaReport(r.ID, n)
				if r.Copies == "" || node == nil || w.machines[n].unreachable {
					continue
				}
				is := state.Copy{Node: n, Boot: node.Up.Boot, Is: state.CopyReady}
				switch {
				case was != nil:
					is = *was
				case r.Copies == state.Followed && (n != node1 || g.LastEpoch != 0):
					is.Is = state.CopyBusy
				case n == node1:
					is.Origin = "initial"
				}
				if g.Epoch == 0 {
					is.After = g.LastEpoch
				}
				if was == nil || is != *was {
					w.tryApply(state.ReplicaReport{Resource: r.ID, Copy: is})
				}
			}
		}
	}
}

// isOwnerAlive reports whether the boot that owns a group is alive and may act.
func (w *simCluster) isOwnerAlive(g *state.Group) bool {
	m := w.machines[g.Owner.Node]
	return g.Epoch != 0 && !m.unreachable && m.boot == g.Owner.Boot && !w.state.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
}

func (w *simCluster) runOwners() {
	for _, g := range w.state.Groups {
		switch m := w.machines[g.Owner.Node]; {
		case !w.isOwnerAlive(&g):
		case g.Phase == state.PhaseRevoked && !m.stopHangs:
			w.tryApply(state.Released{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch, Why: g.Why})
		case w.state.IsUnmanaged(&g):
		case g.Phase == state.PhaseGranted && g.Name == web && m.lacksFiles:
			w.tryApply(state.StartFailed{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch, At: g.HeldAt, Why: "a file is missing"})
		case g.Phase == state.PhaseGranted:
			w.tryApply(state.Started{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch})
		case g.Phase == state.PhaseStarted && g.RestartAt != 0:
			w.tryApply(state.Started{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch, Restart: g.RestartAt})
			w.restarts, w.activities = w.restarts+1, nil
		}
	}
}

// runsOn returns the node on which a group runs, or "".
func (w *simCluster) runsOn(name ids.Group) ids.Node {
	if g := w.state.Group(name); g != nil && g.Phase == state.PhaseStarted && w.isOwnerAlive(g) {
		return g.Owner.Node
	}
	return ""
}

// operate carries out an operation on the leader.
func (w *simCluster) operate(ctx context.Context, op control.Operation) (control.Answer, error) {
	r := w.newOperations()
	a, err := r.Operate(ctx, op)
	w.state = r.State()
	return a, err
}

// newOperations returns the Operations of the leader. Work that package operate leaves to other packages succeeds.
func (w *simCluster) newOperations() *Operations {
	c := &clustertest.Cluster{Name: node3, Led: node3, At: time.Now().UnixMilli()}
	if !w.hasQuorum() {
		c.Led = ""
	}
	c.SetState(w.state)
	c.Answer = func(to ids.Node, method string, body []byte) ([]byte, error) {
		if w.machines[to].unreachable {
			return nil, errors.New("no answer")
		} else if method != callCheckFence {
			return nil, nil
		}
		return json.Marshal(deviceCheckResult{Facts: []plan.DeviceFact{w.deviceFact(to, ids.Node(body))}})
	}
	done := func(context.Context) (control.Answer, error) { return control.Answer{}, nil }
	doneFor := func(ctx context.Context, _ string) (control.Answer, error) { return done(ctx) }
	return New(Options{
		Cluster:              interleavingCluster{c, w},
		Name:                 "prod",
		PostponeFinalization: func(d time.Duration) (time.Time, error) { return time.Now().Add(d), nil },
		Log:                  slog.New(slog.DiscardHandler),
		Founded:              func(context.Context) bool { return true },
		View: func(context.Context) (core.View, error) {
			w.state = c.State()
			v := core.View{State: w.state, Leading: c.Leads(), Facts: w.facts(), Plan: w.plan(), Peers: w.peers}
			for _, n := range w.state.Nodes {
				v.Servers = append(v.Servers, core.Server{Name: n.Name, Voter: true})
			}
			return v, nil
		},
		Examine: func(_ context.Context, c *config.Cluster, _ state.State, _ control.Operation, _ *control.Answer) (examine.Examination, error) {
			return examine.Examination{Cannot: w.startBlockers(&c.Config)}, nil
		},
		Lacks: func(context.Context) []plan.StartBlocker { return w.startBlockers(&w.state.Config) },
		FindRunning: func(_ context.Context, asked map[ids.Node][]state.ResourceConfig) map[ids.Node]map[ids.Resource]bool {
			running := map[ids.Node]map[ids.Resource]bool{}
			for _, n := range w.runByHand {
				running[n] = map[ids.Resource]bool{}
				for _, r := range asked[n] {
					running[n][r.ID] = true
				}
			}
			return running
		},
		Agent: func(context.Context, state.ResourceConfig) (ocf.Metadata, error) {
			return ocf.Metadata{}, errors.New("not installed")
		},
		CheckDevice: func(n ids.Node, _ state.FenceDevice) plan.DeviceFact { return w.deviceFact(node3, n) },
		Alive: func(_ context.Context, n ids.Node) string {
			if w.machines[n].unreachable {
				return ""
			}
			return "it sends heartbeats"
		},
		Outlived:     func(context.Context, ids.Node) string { return "" },
		PrepareDrill: func(context.Context, ids.Node) error { return nil },
		CA:           func() pki.CA { return testCA() },
		JoinCommand:  func(token string) string { return token },
		TryPlace:     func(context.Context, vote.Place) error { return nil },
		Drill:        func(ctx context.Context, _ control.Operation) (control.Answer, error) { return done(ctx) },
		RotateKey:    doneFor,
		RotateCA:     doneFor,
		Reload:       done,
		Logins:       acceptingLogins{},
		AskCopy:      func(context.Context, ids.Resource, []string) (string, int, error) { return "", 0, nil },
	}, cluster.CallMux{})
}

// interleavingCluster commits simCluster.concurrent ahead of a proposal.
type interleavingCluster struct {
	*clustertest.Cluster
	w *simCluster
}

func (c interleavingCluster) ProposeOnce(ctx context.Context, id string, cmd state.Command) (uint64, error) {
	if other := c.w.concurrent; other != nil {
		c.w.concurrent = nil
		if _, err := c.Propose(ctx, other); err != nil {
			return 0, err
		}
	}
	return c.Cluster.ProposeOnce(ctx, id, cmd)
}

type acceptingLogins struct{ Logins }

func (acceptingLogins) Make(context.Context, string, time.Duration) (control.Answer, error) {
	return control.Answer{}, nil
}

func (acceptingLogins) Revoke(context.Context, string, string) (control.Answer, error) {
	return control.Answer{}, nil
}

// ownedGroups lists the groups that a node owns.
func (w *simCluster) ownedGroups(n ids.Node) (out []ids.Group) {
	for _, g := range w.state.Groups {
		if g.Owner.Node == n {
			out = append(out, g.Name)
		}
	}
	return out
}

func (w *simCluster) isBeingFenced(n ids.Node) bool {
	return slices.ContainsFunc(w.state.Fences, func(f state.Fence) bool { return f.IsOpen() && f.Target.Node == n })
}
