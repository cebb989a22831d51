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
		view := leader.Look
		leader.Sender.Transport = unreachableTransport{}
		leader.Look = func(ctx context.Context) (core.View, error) {
			v, err := view(ctx)
			v.Plan.Nodes = []plan.NodeView{{Name: "n2", State: "lost"}, {Name: "n3", State: "online"}}
			return v, err
		}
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
