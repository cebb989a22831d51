package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/api/server"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/internal/report/headline"
)

// testHooks returns fake hooks whose results echo their arguments.
func testHooks() Hooks {
	return Hooks{
		Version: "v0.0.0-test",
		Init: func(_ context.Context, o config.InitOptions) (config.InitResult, error) {
			if o.Name == "refused" {
				return config.InitResult{}, control.Refused("", "this machine is a node already", "remove /var/lib/picket first")
			}
			return config.InitResult{
				ClusterID:   "0123456789abcdef",
				Fingerprint: "aa55",
				Notes:       []string{fmt.Sprintf("links %v port %d config %s", o.Links, o.Port, o.ConfigPath)},
				JoinCommand: "picket join 192.168.60.11 --token T --name NODE --link eth0=ADDRESS",
			}, nil
		},
		EndShadow: fakeEndShadow,
		Join: func(_ context.Context, o config.JoinOptions) (config.JoinResult, error) {
			return config.JoinResult{Cluster: "prod", ClusterID: "0123456789abcdef", Notes: []string{fmt.Sprintf("addrs %v token %d bytes", o.Addrs, len(o.Token))}}, nil
		},
		Decisions: func(p config.Paths) ([]control.SavedDecision, error) {
			if p.StateDir != config.DefaultStateDir {
				return []control.SavedDecision{}, nil
			}
			return []control.SavedDecision{{File: "/var/lib/picket/decisions/000000000017.json", Time: testTime(0), Node: "node3", Term: 4, Index: 41, Version: "v0.1.0", Do: []string{"grant/web: grant to node1/a/4 [PREFERRED_NODE node=node1]"}},
				{File: "/var/lib/picket/decisions/000000000018.json", Time: testTime(0), Index: 42, Missed: 2, Do: []string{}}, {File: "/var/lib/picket/decisions/000000000019.json", Broken: "torn", Do: []string{}}}, nil
		},
		Replay: func(_ config.Paths, file string) (control.Replay, error) {
			if file == "missing.json" {
				return control.Replay{}, control.Usage("missing.json cannot be replayed: no such file")
			}
			p := control.Replay{
				File:    file,
				Time:    testTime(0),
				Node:    "node3",
				Term:    4,
				Index:   41,
				Version: "v0.1.0",
				Here:    "v0.2.0",
				Same:    file == "same.json",
				Then:    []string{"node node1 online"},
				Now:     []string{"node node1 online"},
				Nodes:   []control.ReplayLine{{Name: "node1", State: "online"}},
				Groups: []control.ReplayLine{{Name: "web", State: "starting", Reason: control.ReasonText{Code: "STARTING", Text: "it is being started on node1"}},
					{Name: "web", Node: "node1", State: "chosen", Reason: control.ReasonText{Code: "ONLY_CANDIDATE", Text: "node1 is the only node that may own it now"}}},
			}
			if !p.Same {
				p.Now, p.Do = []string{"node node1 lost"}, []string{"intent/node1/a: condemn node1/a/4"}
			}
			return p, nil
		},
		BrowserCA: func(p config.Paths) ([]byte, error) { return []byte("the CA of " + p.StateDir + "\n"), nil },
		Daemon: func(_ context.Context, o config.DaemonOptions) error {
			return fmt.Errorf("the node file cannot be read: %s", o.ConfigPath)
		},
	}
}

// fakeBackend is a control.Backend that responds with canned data and records the operations that it receives.
type fakeBackend struct {
	*events.EventLog
	state       string
	lastOp      atomic.Pointer[control.Operation]
	statusCalls atomic.Int32
	mu          sync.Mutex
	ops         []string // kind, group, resource and target node of each operation
}

var _ server.Backend = (*fakeBackend)(nil)

func (b *fakeBackend) Status(context.Context) (control.Status, error) {
	b.statusCalls.Add(1)
	s := cannedStatus()
	s.State = b.state
	if b.state == "drained" { // node2 is on standby and healthy.
		s.State, s.Nodes[1].State = control.StateOK, "online"
	}
	if op := b.lastOp.Load(); op != nil && op.Kind == operate.Reload {
		s.Started = s.Started.Add(time.Minute)
	}
	if b.state == "slot at risk" {
		s.Groups = []control.GroupStatus{{Name: "web", Owner: "node1"}}
		s.Conditions = []control.Condition{{Code: "DATABASE_SLOT_AT_RISK", Subject: "web", Text: "a switchover loses feed"}}
	}
	if b.state == "database" {
		s = withDatabase(s)
	}
	if b.state == "led" {
		s.Source = control.SourceLeader
	}
	if b.state == "odd names" {
		s.Groups[0].Resources = []control.ResourceStatus{{ID: "ip:192.168.60.200", State: "running"}, {ID: shellUnsafeName, State: "running"},
			{ID: "ip:a\tb\nc"}}
	}
	if b.state == control.StateOK {
		s.Conditions, s.Troubles = nil, nil
	}
	return withHeadlines(s), nil
}

func (b *fakeBackend) Why(_ context.Context, s string) (control.Explanation, error) {
	if s != "web" {
		return control.Explanation{}, control.Usage("'%s' is neither a group nor a node: groups are db, web; nodes are node1, node2, node3", s)
	}
	return cannedWhy(), nil
}
func (b *fakeBackend) Local(context.Context) (control.Local, error) {
	return control.Local{Node: "node1", Version: "v0.0.0-test", UUID: true}, nil
}

func (b *fakeBackend) Metrics(context.Context) ([]byte, error) {
	return []byte("# TYPE picket_leader gauge\npicket_leader 1\n"), nil
}

func (b *fakeBackend) FenceHistory(context.Context) ([]control.FenceRecord, error) {
	return append(cannedFences(), cannedDrills()...), nil
}
func (b *fakeBackend) Config(_ context.Context, rev uint64) (control.ConfigText, error) {
	for _, t := range cannedConfigs() {
		if rev == t.Revision || rev == 0 && t.Revision == 7 {
			if b.state == "slot at risk" {
				t.Source += "      - postgresql: /var/lib/postgresql/18/main\n"
			}
			if b.state == "stored-template" && t.Revision == 7 {
				t.Source += "      - {script: /etc/ha.d/resource.d/web, args: ['{{host}}']}\n"
			}
			return t, nil
		}
	}
	return control.ConfigText{}, control.Refused("REFUSED_UNKNOWN", fmt.Sprintf("revision %d is not known", rev), "to list the stored revisions, run: picket config history")
}

func (b *fakeBackend) Shadow(context.Context) (control.Shadow, error) { return cannedShadow(), nil }

func (b *fakeBackend) ConfigHistory(context.Context) ([]control.ConfigRevision, error) {
	var list []control.ConfigRevision
	for _, t := range cannedConfigs() {
		list = append(list, control.ConfigRevision{Revision: t.Revision, Applied: t.Applied, By: t.By, Summary: []string{"group web is new"}, Bytes: len(t.Source), InForce: t.Revision == 7})
	}
	return list, nil
}

func (b *fakeBackend) Simulate(_ context.Context, q control.SimulateQuery) (control.Forecast, error) {
	if q.Lose[0] == "nobody" {
		return control.Forecast{}, control.Usage("%q is not a node of this cluster", q.Lose[0])
	}
	f := control.Forecast{
		Lose:    q.Lose,
		Proof:   q.Proof,
		Node:    "node3",
		Index:   42,
		Settled: true,
		Down:    []string{},
		Quorum:  control.ForecastQuorum{Voters: 3, Reachable: 3, Left: 3 - len(q.Lose), Needed: 2, OK: len(q.Lose) < 2},
		Steps:   []control.Step{{Kind: "lost", Node: "node1", Text: "node1 fails while it is the active node of web"}, {Kind: "condemn", Node: "node1", Code: "LOST_SILENT", Text: "node1 is marked for fencing: node1 has not sent a heartbeat on any link or renewed its lease for 1s"}},
		Groups:  []control.ForecastGroup{{Name: "web", Before: "node1", Owner: "node2", State: "running", Reason: control.ReasonText{Code: "ONLY_CANDIDATE", Text: "node2 is the only node that may own it now"}}},
	}
	if q.Proof == control.ProofNone {
		f.Down, f.Groups[0].Owner, f.Groups[0].State = []string{"web"}, "", "held"
		f.Groups[0].Reason = control.ReasonText{Code: "FENCE_UNPROVEN", Text: "node1 is lost and it is not proven off", Action: "picket fence confirm node1"}
	}
	return f, nil
}

// cannedConfigs returns the stored configuration revisions. The last one is current.
func cannedConfigs() []control.ConfigText {
	group := "cluster: prod\nnodes:\n  node1: {}\ngroups:\n  web:\n    nodes: [node1]\n    resources:\n      - ip: 10.0.0.9/24\n        interface: eth0\n"
	return []control.ConfigText{{Source: "cluster: prod\nnodes:\n  node1: {}\n", Revision: 5, Applied: testTime(0), By: "ann(uid 0)"},
		{Source: strings.Replace(group, "10.0.0.9", "10.0.0.8", 1), Revision: 6, Applied: testTime(0), By: "root(uid 0)"},
		{Source: group + "# mine\n", Revision: 7, Applied: testTime(0), By: "root(uid 0)"}}
}

func (b *fakeBackend) Check(op control.Operation) *control.Error { return operate.Check(op) }

func (b *fakeBackend) ForOperators(string) bool { return false }

func (b *fakeBackend) Operate(_ context.Context, op control.Operation) (control.Answer, error) {
	b.lastOp.Store(&op)
	b.mu.Lock()
	b.ops = append(b.ops, fmt.Sprintf("%s %s %s %s", op.Kind, op.Group, op.Resource, op.To))
	b.mu.Unlock()
	switch {
	case b.state == "database":
		return answerAsDatabase(op)
	case strings.Contains(op.Text, "canary"):
		return control.Answer{}, control.Usage("the daemon was sent a password")
	case op.Node == "owner" || strings.Contains(op.Text, "# refuse"):
		return control.Answer{}, control.Refused("REFUSED_OWNED", "group web is owned by node1", "wait for its release")
	case op.Group == "node1":
		return control.Answer{}, control.Usage("unknown group node1")
	case op.Node == "lonely":
		return control.Answer{}, control.Unavailable("NO_QUORUM", "no quorum: 1 of 3 voters can be reached", "bring back a node")
	case op.Kind == operate.FenceDrill:
		return control.Answer{Index: map[string]uint64{"ipmi-1": 5001, "ipmi-2": 5002, "slow": 5003}[op.Device]}, nil
	case op.Kind == "config-rollback":
		return control.Answer{Text: fmt.Sprintf("back to %d from %d, dry %t", op.Target, op.Revision, op.DryRun), Changes: []string{"group web is removed: it is stopped first"}}, nil
	case op.Kind == operate.WebToken:
		return control.Answer{Text: "made", Token: "tok-" + op.For.String(), Expires: testTime(0)}, nil
	case op.Kind == "token-create":
		return control.Answer{Text: "made", Token: "tok", JoinCommand: "picket join 192.168.60.11 --token tok", Expires: testTime(0)}, nil
	case op.Kind == "apply" || op.Kind == "apply-check":
		return control.Answer{Text: op.Kind + " ok", Changes: []string{"group web: new"}, Steps: []control.Step{{Kind: "grant", Node: "node1", Group: "web", Code: "PREFERRED_NODE", Text: "group web is granted to node1"}}, Warnings: []string{"mind the gap"}}, nil
	}
	return control.Answer{Text: fmt.Sprintf("%s node=%s group=%s to=%s reason=%q confirm=%s for=%v by %s", op.Kind, op.Node, op.Group, op.To, op.Reason, op.Confirm, op.For, op.Operator)}, nil
}

// startFakeDaemon serves a fakeBackend on the socket at path, and returns a function that stops it.
func startFakeDaemon(path, state string) (*fakeBackend, func() error, error) {
	b := &fakeBackend{EventLog: events.NewEventLog(16), state: state}
	b.Append(control.Event{Time: testTime(0), Kind: "fence", Node: "node2", Code: "PROVEN_OFF", Text: "node2 is fenced: ipmi-1 confirmed that its power is off", Args: []control.Arg{{Key: "node", Value: "node2"}}})
	b.Append(control.Event{Time: testTime(1), Kind: "group", Node: "node1", Group: "web", Text: "started\x1b[2J"})
	ln, err := server.Listen(path, "root", slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, nil, err
	}
	s := server.NewServer(b, slog.New(slog.DiscardHandler), server.Options{PeerOf: func(net.Conn) server.Peer { return server.Peer{Known: true} }})
	done := make(chan error, 1)
	go func() { done <- s.Serve(ln) }()
	return b, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		return errors.Join(s.Close(ctx), <-done)
	}, nil
}

// serveFakeDaemon serves a fakeBackend until the test ends, and returns it with the path of its socket.
func serveFakeDaemon(t *testing.T, state string) (*fakeBackend, string) {
	t.Helper()
	sock := filepath.Join(t.TempDir(), "p.sock")
	b, stop, err := startFakeDaemon(sock, state)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
	return b, sock
}

func cannedStatus() control.Status {
	tick, behind := int64(300), uint64(1520)
	return control.Status{
		Cluster:   "prod",
		ClusterID: "0123456789abcdef",
		Node:      "node1",
		Leader:    "node3",
		Term:      5,
		Index:     4211,
		Revision:  7,
		Quorum:    control.Quorum{Voters: 3, Reachable: 2, OK: true},
		State:     control.StateDegraded,
		AsOf:      testTime(0),
		Source:    control.SourceLog,
		AgeMS:     120,
		Version:   "v0.1.0",
		Conditions: []control.Condition{
			{
				Code:     "FENCE_UNPROVEN",
				Severity: "critical",
				Subject:  "node2",
				Since:    testTime(-41),
				Text:     "node2 is unreachable, and fencing is not confirmed: ipmi-1 is not responding; failover is blocked for web",
				Action:   "check the fence device and the power of node2; only if you have verified that node2 has no power, run: picket fence confirm node2",
			},
			{Code: "VOTER_DOWN", Severity: "warning", Subject: "node2", Text: "voter node2 is unreachable: the cluster cannot tolerate another node failure"},
		},
		Nodes: []control.NodeStatus{
			{
				Name:      "node1",
				Role:      "member",
				State:     "online",
				Mode:      "active",
				Voter:     true,
				Since:     testTime(-3 * 86400),
				Source:    control.SourceLocal,
				TickAgeMS: &tick,
				Links: []control.LinkStatus{
					{Peer: "node3", Interface: "eth0", State: "up", AgeMS: 12},
					{Peer: "node3", Interface: "eth1", State: "up", AgeMS: 40},
				},
				Fence: []control.FenceStatus{
					{Device: "ipmi-1", Level: 1, State: "ok", Checked: testTime(-12), AgeMS: 12_400, By: "node3"},
				},
				Watchdog: &control.WatchdogStatus{
					Device:     "/dev/watchdog0",
					Identity:   "iTCO_wdt",
					TimeoutS:   5,
					Armed:      true,
					Admissible: true,
					Doubts:     []control.ReasonText{},
					LongestS:   6,
					MeasuredS:  5.24,
					Drilled:    testTime(0),
					BoundS:     20.02,
					BoundSum:   "1.001 x (3 x 6s + 2s)",
				},
			},
			{
				Name:   "node2",
				Role:   "member",
				State:  "lost",
				Mode:   "standby",
				Voter:  true,
				Since:  testTime(-41),
				AgeMS:  41_400,
				Source: control.SourceLog,
				Behind: &behind,
				Links: []control.LinkStatus{
					{Peer: "node2", Interface: "eth0", State: "dead", AgeMS: 41_400},
					{Peer: "node2", Interface: "eth1", State: "late", AgeMS: 600},
				},
				Fence: []control.FenceStatus{
					{
						Device:  "ipmi-1",
						Level:   1,
						State:   "failed",
						Checked: testTime(-2),
						AgeMS:   2_400,
						By:      "node3",
						Text:    "the BMC does not answer",
						Cut:     testTime(-86400),
						CutMS:   4200,
					},
					{Device: "ipmi-2", Level: 2, State: "unproven", AgeMS: -1, Untested: true},
				},
				Watchdog: &control.WatchdogStatus{
					Device:   "/dev/watchdog0",
					Identity: "Software Watchdog",
					TimeoutS: 5,
					LongestS: 6,
					Doubts:   []control.ReasonText{{Code: "WATCHDOG_SOFT", Text: "the watchdog of node2 is made of software"}},
				},
			},
			{
				Name:   "node3",
				Role:   "witness",
				State:  "online",
				Mode:   "active",
				AgeMS:  80,
				Source: control.SourceLocal,
				Behind: &behind,
			},
		},
		Lately: []control.Happening{
			{
				Time:   testTime(-10800),
				Group:  "db",
				Node:   "node1",
				Count:  3,
				DownMS: 1900,
				Text:   "db failed and recovered on node1: port 5432 refused the connection on node1",
			},
			{
				Time:  testTime(-21600),
				Group: "web",
				Node:  "node2",
				Count: 1,
				Text:  "web moved from node1 to node2: node1 is on standby",
			}},
		Troubles: []control.Trouble{{
			Groups:  []string{"web"},
			State:   control.TroubleDown,
			Code:    "FENCE_UNPROVEN",
			Text:    "web is DOWN: node2 is unreachable on all links; fencing of node2 is not confirmed: ipmi-1 is not responding",
			Impact:  "DOWN",
			Cause:   "node2 is unreachable on all links; fencing of node2 is not confirmed: ipmi-1 is not responding",
			Summary: "node2 is unreachable on all links",
			Node:    "node2",
			Action:  "check the fence device and the power of node2; only if you have verified that node2 has no power, run: picket fence confirm node2",
		}},
		Groups: []control.GroupStatus{
			{
				Name:      "web",
				Wanted:    "started",
				State:     "held",
				Owner:     "node2",
				Epoch:     4102,
				Since:     testTime(-41),
				AgeMS:     120,
				Source:    control.SourceLog,
				Reason:    control.ReasonText{Code: "WAITS_FOR_FENCE", Text: "picket is waiting for confirmation that node2 is off", Action: "if you have cut the power of node2 yourself, run: picket fence confirm node2"},
				Addresses: []string{"192.168.60.200"},
				Resources: []control.ResourceStatus{{ID: "ip:192.168.60.200", Kind: "ip", State: "failed", Text: "00:11:22:33:44:55 has the address"}},
			},
			{Name: "db", Wanted: "started", State: "running", Owner: "node1", Epoch: 4000, Reason: control.ReasonText{Code: "PREFERRED_NODE", Text: "node1 is the highest-ranked eligible node"}},
		},
	}
}

func cannedWhy() control.Explanation {
	trouble := &withHeadlines(cannedStatus()).Troubles[0]
	return control.Explanation{
		Trouble:  trouble,
		Headline: new(headline.ForTrouble(&control.Status{}, *trouble)),
		Remedy:   reason.Remedy{reason.Do("if you have cut the power of node2 yourself, run: picket fence confirm node2").Risky()},
		Subject:  "web",
		Kind:     "group",
		Verdict:  "picket is waiting for confirmation that node2 is off",
		Code:     "WAITS_FOR_FENCE",
		Action:   "if you have cut the power of node2 yourself, run: picket fence confirm node2",
		AsOf:     testTime(59),
		Source:   control.SourceLeader,
		Lines: []control.WhyLine{
			{Name: "node1", Verdict: "eligible", Code: "ONLY_CANDIDATE", Text: "node1 is the only node that may own it now", Source: "leader", AgeMS: 120},
			{Name: "node2", Verdict: "excluded", Code: "NODE_LOST", Text: "node2 is lost: node2 has not sent a heartbeat on any link or renewed its lease for 41s", Source: "log", AgeMS: 41_000},
			{Name: "node3", Verdict: "excluded", Code: "NODE_WITNESS", Text: "node3 is a witness: it votes and never owns", AgeMS: -1},
		},
	}
}

func cannedFences() []control.FenceRecord {
	return []control.FenceRecord{
		{
			Intent: 4180,
			Node:   "node2",
			BootID: "b",
			Code:   "LOST_LEASE",
			Text:   "node2 is the active node of web but has not renewed its lease for 6.6s",
			State:  "open",
			Opened: testTime(0),
			Attempts: []control.FenceAttempt{{Device: "ipmi-1", Level: 1, Executor: "node3", Outcome: "failed", Text: "the BMC does not answer", TookMS: 5003},
				{Device: "ipmi-1", Level: 1, Executor: "node1", Outcome: "running"}},
		},
		{
			Intent:       3001,
			Node:         "node1",
			Code:         "OPERATOR_FENCE",
			Text:         "an operator asked for it: hangs",
			State:        "confirmed",
			Opened:       testTime(-7200),
			Closed:       testTime(-7199),
			Attempts:     []control.FenceAttempt{{Device: "ipmi-1", Level: 1, Executor: "node3", Outcome: "off", TookMS: 412}},
			Evidence:     "power-off",
			EvidenceText: "node1 is fenced: ipmi-1 confirmed that its power is off",
			Operator:     "root(uid 0)",
			Reason:       "hangs",
		},
		{
			Intent:       2900,
			Node:         "node2",
			Code:         "LOST_SILENT",
			Text:         "node2 has not sent a heartbeat on any link or renewed its lease for 1s",
			State:        "confirmed",
			Opened:       testTime(-9000),
			Closed:       testTime(-8981),
			Attempts:     []control.FenceAttempt{{Device: "ipmi-1", Level: 1, Executor: "node3", Outcome: "failed", Text: "the BMC does not answer", TookMS: 5003}},
			BoundS:       20.02,
			BoundSum:     "1.001 x (3 x 6s + 2s)",
			BoundTick:    2889,
			Evidence:     "watchdog",
			EvidenceText: "node2 is fenced by its watchdog: its lease, which alone feeds the watchdog, was not renewed for 20.1s, longer than the maximum reset time of 20.02s = 1.001 x (3 x 6s + 2s)",
		},
	}
}

// withHeadlines completes a status as the daemon does. The last step of an action that confirms a fence is risky.
func withHeadlines(s control.Status) control.Status {
	problem := func(code, action string, causes ...string) *reason.Problem {
		harmless, risky, found := strings.Cut(action, "; only if")
		if !found {
			return nil
		}
		p := &reason.Problem{Code: reason.Code(code), Remedy: reason.Remedy{reason.Do(harmless), reason.Do("only if" + risky).Risky()}}
		for _, text := range causes {
			p.Causes = append(p.Causes, reason.Remark("{why}", "why", text))
		}
		return p
	}
	for i, t := range s.Troubles {
		s.Troubles[i].Problem = problem(t.Code, t.Action, t.Summary, strings.TrimPrefix(t.Cause, t.Summary+"; "))
	}
	for i, c := range s.Conditions {
		s.Conditions[i].Problem = problem(c.Code, c.Action, c.Text)
	}
	headline.AddToStatus(&s)
	if s.Survives != nil {
		s.Brief.Survives = s.Survives.Text + s.Brief.Survives
	}
	return s
}
