package operate

import (
	"errors"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestResumingStartsNoSecondInstance ends each kind of suspension, by a command and by its time limit, with the service on various nodes.
func TestResumingStartsNoSecondInstance(t *testing.T) {
	const groups = "  web: {nodes: [node1, node2], resources: [{systemd: web}]}\n"
	unmanage, manage := applyAndSettle(state.GroupManage{Group: web, Unmanaged: true, For: time.Hour}), control.Operation{Kind: "group-manage", Group: "web"}
	setStandby := func(on bool) func(*simCluster) {
		return sequence(applyAndSettle(state.NodeMode{Node: node1, Standby: on}), applyAndSettle(state.NodeMode{Node: node2, Standby: on}))
	}
	for name, c := range map[string]struct {
		suspend func(*simCluster)
		resume  control.Operation
	}{
		"unmanaged":   {unmanage, manage},
		"maintenance": {applyAndSettle(state.NodeMaintenance{Node: node1, For: time.Hour}), control.Operation{Kind: "node-online", Node: "node1"}},
		"no owner":    {sequence(setStandby(true), unmanage, setStandby(false)), manage},
	} {
		for _, where := range []struct {
			nodes   []ids.Node
			isStray bool
		}{{nil, false}, {[]ids.Node{node1}, false}, {[]ids.Node{node2}, true}, {[]ids.Node{node3}, false}, {[]ids.Node{node1, node2}, false}} {
			w := groupState{groups: groups, prepare: c.suspend}.newWorld()
			if w.setupErr != nil {
				t.Fatal(name, w.setupErr)
			}
			w.runByHand = where.nodes
			term := timedSuspensions(&w.state)[0]
			shadow := w.newOperations()
			shadow.Shadow = true
			if _, found := shadow.findStrayInstance(t.Context(), state.Expire{Entry: term.Entry}); found {
				t.Errorf("%s: a shadow cluster objects to an instance on %v", name, where.nodes)
			}
			for _, age := range []time.Duration{time.Minute, time.Hour - time.Second} {
				r := w.newOperations()
				r.prolongSuspensions(t.Context(), []plan.ExpiryAge{{Entry: term.Entry, Age: age}})
				w.state = r.State()
				if prolonged := len(timedSuspensions(&w.state)) == 0; prolonged != (where.isStray && age > time.Minute) || !isSuspended(&w.state, w.state.Group(web)) {
					t.Errorf("%s, running on %v, after %v: prolonged = %t", name, where.nodes, age, prolonged)
				}
			}
			_, err := w.operate(t.Context(), c.resume)
			refusal, _ := errors.AsType[*control.Error](err)
			if where.isStray != (refusal != nil && refusal.Code == string(reason.SecondCopy)) || where.isStray != isSuspended(&w.state, w.state.Group(web)) {
				t.Errorf("%s, running on %v: %v", name, where.nodes, err)
			}
		}
	}
}
