package sim

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/alerts"
	"github.com/picket-ha/picket/internal/report/alerts/send"
)

// alertNode connects the daemon's Notifier to a simulated process. Its goroutines run only while the judge sleeps.
type alertNode struct {
	*statusNode
	judge      *alertJudge
	stopAlerts context.CancelFunc
	proposals  chan alertProposal
}

// alertProposal is a command that waits for the judge to pass it to the simulated Raft server.
type alertProposal struct {
	cmd       state.Command
	committed chan bool
}

func newAlertNode(j *alertJudge, s *statusNode) *alertNode {
	ctx, stop := context.WithCancel(context.Background())
	n := &alertNode{statusNode: s, judge: j, stopAlerts: stop, proposals: make(chan alertProposal, 64)}
	notifier := alerts.New(alerts.Options{
		Cluster:      n,
		Log:          slog.New(slog.DiscardHandler),
		ID:           "sim",
		Observer:     n,
		Render:       s.status.Render,
		Returns:      s.status.Recoveries,
		Known:        n.lastKnown,
		LeaderStatus: s.status.Status,
		RaftTerm:     statusRaft{s.p.raft, s.worldMu}.Term,
		Clock:        func() time.Duration { return time.Since(j.epoch) },
		Sender:       send.Sender{Transport: n, Now: time.Now},
	}, s.calls)
	go func() {
		time.Sleep(time.Millisecond) // The judge may still be adding nodes.
		_ = notifier.Run(ctx)        // It returns only when ctx is canceled.
	}()
	return n
}

// lastKnown stands in for cluster.Past.
func (n *alertNode) lastKnown() state.State {
	n.worldMu.Lock()
	defer n.worldMu.Unlock()
	return n.judge.applied[n.Self()]
}

func (n *alertNode) Leader() ids.Node {
	leader, _ := statusRaft{n.p.raft, n.worldMu}.Leader()
	return leader
}

func (n *alertNode) Leads() bool { return n.Leader() == n.Self() }

func (n *alertNode) Call(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	return n.CallIdempotent(ctx, to, method, body)
}

func (n *alertNode) Propose(ctx context.Context, cmd state.Command) (uint64, error) {
	p := alertProposal{cmd, make(chan bool, 1)}
	n.proposals <- p
	select {
	case ok := <-p.committed:
		if ok {
			return n.p.raft.st.Alerts.LastMessageID(), nil
		}
	case <-ctx.Done():
	}
	return 0, errNoAnswer
}

// RoundTrip plays an Alertmanager, which notifies somebody only of an incident that it does not have yet.
func (n *alertNode) RoundTrip(r *http.Request) (*http.Response, error) {
	n.worldMu.Lock()
	defer n.worldMu.Unlock()
	j := n.judge
	if !j.canPage(n.p.m) {
		return nil, errNoAnswer
	}
	var list []struct {
		Labels, Annotations map[string]string
		EndsAt              time.Time
	}
	if err := json.NewDecoder(r.Body).Decode(&list); err != nil {
		return nil, err
	}
	for _, a := range list {
		key, isFiring := a.Labels["incident"], a.EndsAt.After(time.Now())
		if isFiring && !j.firingUntil[key].After(time.Now()) && a.Labels["severity"] == "critical" {
			j.pages = append(j.pages, page{j.w.now, strings.Fields(a.Annotations["groups"]), a.Annotations["description"], key})
		}
		j.firingUntil[key] = a.EndsAt
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}
