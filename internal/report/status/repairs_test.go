package status

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/events"
)

// linkToPeer is the cluster of node1, whose calls reach the handlers of node2.
type linkToPeer struct {
	cluster.Cluster
	peer cluster.CallMux
}

func (linkToPeer) Self() ids.Node { return "node1" }

func (linkToPeer) State() state.State {
	return state.State{Nodes: []state.Node{{Name: "node2", Up: ids.Incarnation{Node: "node2", Boot: "b", Gen: 1}}}}
}

func (l linkToPeer) Call(ctx context.Context, _ ids.Node, method string, body []byte) ([]byte, error) {
	return l.peer[method](ctx, cluster.Call{From: "node1", Body: body})
}

func TestRepairsReachEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := linkToPeer{peer: cluster.CallMux{}}
		owner, peer := NewRepairs(events.NewEventLog(9), cluster.CallMux{}), NewRepairs(events.NewEventLog(9), link.peer)
		go owner.Run(t.Context(), link)
		for _, code := range []reason.Code{reason.ResourceAcquired, reason.ResourcePutBack, reason.ResourcePutBack} {
			owner.RecordEvent(control.Event{Time: time.Now(), Code: string(code), Node: "node1", Group: "web"})
			time.Sleep(time.Second)
		}
		for _, r := range []*Repairs{owner, peer} {
			if got := recentRepairs(r.log.All(), time.Now()); len(got) != 1 || got[0].Count != 2 || got[0].Node != "node1" {
				t.Errorf("got %+v, want two repairs on node1", got)
			}
		}
		during := peer.Warnings()
		time.Sleep(repairWarningTime)
		if after := peer.Warnings(); len(during) != 1 || len(after) != 0 {
			t.Errorf("got the warnings %v, and later %v", during, after)
		}
	})
}
