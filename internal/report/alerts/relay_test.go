package alerts

import (
	"context"
	"errors"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/alerts/send"
)

// unreachableTransport simulates the network of a leader whose cable is unplugged.
type unreachableTransport struct{}

func (unreachableTransport) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, &net.OpError{Op: "dial", Err: errors.New("no route to host")}
}

// TestRelay checks that a leader that cannot reach the receivers has another node send the alert, exactly once.
func TestRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.stop()
		synctest.Wait()
		other, leader := w.Notifier, w.newNotifier()
		view := leader.Observer.View
		leader.Sender.Transport = unreachableTransport{}
		leader.Observer = clustertest.ObserverFunc(func(ctx context.Context) (core.View, error) {
			v, err := view(ctx)
			v.Plan.Nodes = []plan.NodeView{{Name: "n2", State: "lost"}, {Name: "n3", State: "online"}}
			return v, err
		})
		w.c.Answer = func(to ids.Node, method string, body []byte) ([]byte, error) {
			if to != "n3" || method != callRelay {
				return nil, errors.New("no answer")
			}
			return []byte(other.handleRelay(t.Context(), body)), nil
		}
		w.stop = startLoop(t, leader.Run)
		w.setConditions(reason.LinkConflict)
		time.Sleep(8 * time.Second)
		w.wantIncidents(1, 1)
		s := w.c.State()
		if len(s.Alerts.Messages) != 1 || s.Alerts.Messages[0].Pending() || len(leader.Conditions()) > 0 {
			t.Errorf("%+v", s.Alerts.Messages)
		}
	})
}

type unansweredTransport struct{ requests *int }

func (u unansweredTransport) RoundTrip(*http.Request) (*http.Response, error) {
	*u.requests++
	return nil, context.DeadlineExceeded
}

// TestNodesTakeTurns checks that a page that may have arrived is sent by all nodes once, and then by one node at a time.
func TestNodesTakeTurns(t *testing.T) {
	h := newHarness(t)
	n, own, relayed := h.newNotifier(), 0, map[ids.Node]int{}
	n.Sender.Transport = unansweredTransport{&own}
	h.c.Answer = func(to ids.Node, _ string, _ []byte) ([]byte, error) {
		relayed[to]++
		return []byte(relayUnknown), nil
	}
	s, target := h.c.State(), &state.AlertTarget{Webhook: &state.AlertWebhook{URL: "http://127.0.0.1/hook"}}
	m := state.AlertMessage{Items: []state.AlertItem{{Kind: state.AlertDown, Severity: reason.Critical, Groups: []ids.Group{"web"}}}}
	l := compose.NewNotification(&s, &m, target, "n1", "u")
	for w := (&deliveryState{delaysPage: true}); w.attempts < 8; w.attempts++ {
		_, err := n.sendOrRelay(t.Context(), target, l, w, []ids.Node{"n2", "n3"})
		if err == nil || pageRetryDelay(target, w.attempts, err) != retryDelay(w.attempts) {
			t.Errorf("attempt %d does not back off: %v", w.attempts, err)
		}
	}
	if got := pageRetryDelay(target, 8, &send.Failure{Maybe: true, Unavailable: true}); got != maxPageRetryDelay {
		t.Errorf("an unavailable target is retried after %v", got)
	}
	if own != 4 || relayed["n2"] != 3 || relayed["n3"] != 3 {
		t.Errorf("the leader sent %d times and the others %v, want 4 and 3 each", own, relayed)
	}
}
