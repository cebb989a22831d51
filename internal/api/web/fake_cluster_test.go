package web

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/server"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/internal/report/history"
)

// fakeCluster is a control.Backend whose state a test sets directly. It implements only the methods that the
// page needs.
type fakeCluster struct {
	server.Backend
	*events.EventLog
	mu     sync.Mutex
	status control.Status
	fences []control.FenceRecord
}

func (s *fakeCluster) Status(context.Context) (control.Status, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.status
	out.AsOf, out.Groups = time.Now(), slices.Clone(out.Groups)
	for i, g := range out.Groups {
		out.Groups[i].Service = out.ServiceOf(g)
	}
	return out, nil
}

func (s *fakeCluster) History(ctx context.Context) (control.History, error) {
	status, err := s.Status(ctx)
	return history.Replay(s.All(), &state.Config{}).Until(&status), err
}

func (s *fakeCluster) MaskedConfig(_ context.Context, revision uint64) (server.MaskedConfig, error) {
	revision, applied := cmp.Or(revision, 7), time.Now().Add(-50*time.Hour)
	source := fmt.Sprintf("groups:\n  web:\n    resources:\n      - script: /etc/picket/scripts/shop-%d --listen-address 192.168.60.100 <b>\n", revision)
	return server.MaskedConfig{ConfigText: control.ConfigText{Revision: revision, Source: source}, Revisions: []control.ConfigRevision{
		{Revision: 5, Applied: applied, By: "root(uid 0)", Summary: []string{"group web is new"}},
		{Revision: 7, Applied: applied, By: "alice as root(uid 0)", Summary: []string{"group db is new"}, InForce: true},
	}}, nil
}

func (s *fakeCluster) Alerts(context.Context) (control.Alerts, error) {
	const mail, hook, why = "mail:on-call@example.org", "webhook:hooks.example.org", "connection refused"
	at := time.Now().Add(-3 * time.Hour)
	return control.Alerts{
		Targets: []control.AlertTarget{{Target: mail, Severity: "warning", State: "sent", At: at}, {Target: hook, Severity: "critical", State: "given-up", At: at, Text: why}},
		Messages: []control.AlertMessage{{Number: 12, Time: at, Items: []control.AlertItem{{Severity: "critical", Text: "db failed and recovered on node1"}},
			Deliveries: []control.AlertDelivery{{Target: mail, State: "sent"}, {Target: hook, State: "given-up", Text: why}}}},
	}, nil
}

func (s *fakeCluster) Events(ctx context.Context, since uint64, follow bool, emit func(control.Event) error) error {
	return s.EventLog.Events(ctx, since, follow, emit)
}

func (s *fakeCluster) FenceHistory(context.Context) ([]control.FenceRecord, error) {
	return s.fences, nil
}

func (s *fakeCluster) Why(_ context.Context, subject string) (control.Explanation, error) {
	return control.Explanation{
		Subject: subject,
		Kind:    "group",
		Verdict: "why " + subject + " is where it is",
		Code:    "PREFERRED_NODE",
		Lines: []control.WhyLine{
			{Name: "node1", Verdict: "owner", Text: "node1 is the highest-ranked eligible node"},
			{Name: "node2", Verdict: "excluded", Text: "node2 is unreachable: no heartbeat on any link for 41s"},
			{Name: "node3", Verdict: "eligible", Text: "node3 comes next"}},
		FailedActions: []control.FailedAction{
			{Nodes: []string{"node1"}, Resource: "tcp:db", Action: "monitor", Time: time.Now(), Output: []string{"-MISCONF <b>disk full</b>"}},
			{Nodes: []string{"node2"}, Resource: "script:db", Action: "start", Time: time.Now(), Recovered: true}},
	}, nil
}

func (s *fakeCluster) Simulate(_ context.Context, q control.SimulateQuery) (control.Forecast, error) {
	lost := strings.Join(q.Lose, " and ")
	return control.Forecast{
		Lose:   q.Lose,
		Proof:  q.Proof,
		Quorum: control.ForecastQuorum{Voters: 3, Reachable: 3, Left: 2, Needed: 2, OK: true},
		Steps: []control.Step{{Kind: "lost", Text: lost + " is unreachable: no heartbeat on any link"},
			{Kind: "power", Text: "node3 cuts its power by ipmi-1 and reads it back as off"},
			{Kind: "grant", Text: "web is granted to node2"}},
		Down: []string{},
	}, nil
}

// newControlServer returns a server for the control API of s, which is closed when the test ends.
func (s *fakeCluster) newControlServer(t testing.TB) *server.Server {
	srv := server.NewServer(s, slog.New(slog.DiscardHandler), server.Options{})
	t.Cleanup(func() { _ = srv.Close(context.Background()) })
	return srv
}

// healthyCluster returns a healthy cluster with the given numbers of nodes and groups.
func healthyCluster(nodes, groups int) *fakeCluster {
	now := time.Now()
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	s := &fakeCluster{EventLog: events.NewEventLog(1000)}
	s.status = control.Status{
		Cluster:   "prod",
		Node:      "node1",
		Leader:    "node3",
		Term:      5,
		Index:     4211,
		Revision:  7,
		State:     control.StateOK,
		Quorum:    control.Quorum{Voters: nodes, Reachable: nodes, OK: true},
		Source:    control.SourceLeader,
		Version:   "v0.1.0",
		Headlines: []control.Headline{{Act: control.ActNone, Text: "the cluster is healthy"}},
		Survives:  &control.Promise{Text: "the loss of any one node", AnyOne: true},
		Lately: []control.Happening{{
			Time:   ago(3 * time.Hour),
			Group:  "db",
			Node:   "node1",
			Count:  3,
			DownMS: 1900,
			Text:   "db failed and recovered on node1: port 5432 does not answer on node1",
		}},
	}
	for i := range nodes {
		name := fmt.Sprintf("node%d", i+1)
		n := control.NodeStatus{
			Name:    name,
			Role:    "member",
			State:   "online",
			Mode:    "active",
			Voter:   true,
			AgeMS:   80,
			Version: "v0.1.0",
			Since:   ago(72 * time.Hour),
			Fence:   []control.FenceStatus{{Device: "ipmi-1", Level: 1, State: "ok", Checked: ago(12 * time.Second), AgeMS: 12_400, By: "node3"}},
		}
		for l := range 2 {
			n.Links = append(n.Links, control.LinkStatus{
				Peer:      name,
				Interface: fmt.Sprintf("eth%d", l),
				State:     "up",
				AgeMS:     42,
				Addr:      fmt.Sprintf("192.168.%d.%d", 60+l, 11+i),
			})
		}
		s.status.Nodes = append(s.status.Nodes, n)
		s.status.Survives.Nodes = append(s.status.Survives.Nodes, control.PromiseNode{Node: name, OK: true})
	}
	s.status.Nodes[0].Watchdog = &control.WatchdogStatus{Device: "/dev/watchdog0", Identity: "iTCO_wdt", Admissible: true, BoundS: 20.02}
	known := []string{"web", "db", "files"}
	for i := range groups {
		name := fmt.Sprintf("customer-%d", i+1)
		if i < len(known) {
			name = known[i]
		}
		on := fmt.Sprintf("node%d", i%nodes+1)
		s.status.Groups = append(s.status.Groups, control.GroupStatus{
			Name:      name,
			Wanted:    "started",
			State:     "running",
			Owner:     on,
			Since:     ago(48 * time.Hour),
			Reason:    control.ReasonText{Code: "PREFERRED_NODE", Text: on + " is the highest-ranked eligible node"},
			Addresses: []string{fmt.Sprintf("192.168.60.%d", 100+i)},
			Resources: []control.ResourceStatus{{ID: fmt.Sprintf("ip:192.168.60.%d", 100+i), Kind: "ip", State: "running"}, {ID: "systemd:" + name, Kind: "systemd", State: "running"}},
		})
	}
	s.fences = []control.FenceRecord{{
		Intent:       3001,
		Node:         "node1",
		Code:         "OPERATOR_FENCE",
		Text:         "an operator requested fencing: hangs",
		State:        "confirmed",
		Opened:       ago(50 * time.Hour),
		Closed:       ago(50*time.Hour - 3*time.Second),
		Evidence:     "power-off",
		EvidenceText: "node1 was read back as off by ipmi-1",
		Operator:     "root(uid 0)",
		Reason:       "hangs",
		Attempts:     []control.FenceAttempt{{Device: "ipmi-1", Level: 1, Executor: "node3", Outcome: "off", TookMS: 412}},
	}}
	for i := range 60 {
		s.AppendHistory(control.Event{
			Time: ago(time.Duration(60-i) * 27 * time.Minute),
			Kind: []string{"link", "group", "node"}[i%3],
			Node: "node2",
			Code: []string{"LINK_UP", "STARTED", "NODE_UP"}[i%3],
			Text: []string{"eth1 to node2 is up again", "web runs on node1", "node2 is online"}[i%3],
		})
	}
	return s
}
