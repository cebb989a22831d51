package operate

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestOmittedGroupsAreRefused checks each operation that takes a file, on the leader and on a follower of an older leader.
func TestOmittedGroupsAreRefused(t *testing.T) {
	for leader, format := range map[ids.Node]int{"node3": state.Format, "node1": state.Format - 1} {
		s := statustest.NewReplicatedScene(t).State
		s.Format = format
		c := &clustertest.Cluster{Name: "node3", Led: leader}
		c.SetState(s)
		r, _ := newTestOperations(c)
		r.Name = "prod"
		for _, op := range []control.Operation{{Kind: Apply}, {Kind: Apply, Force: true}, {Kind: ApplyCheck}, {Kind: ApplyUnconfirmed, For: time.Hour}} {
			for _, tail := range []string{"", "groups:\n"} {
				op.Text = "cluster: prod\nnodes: [node1, node2, node3]\n" + tail
				_, err := r.Operate(t.Context(), op)
				if control.ExitCode(err) != control.ExitRefused || !strings.Contains(err.Error(), "stop and remove db") {
					t.Errorf("leader %s, %+v: %v", leader, op, err)
				}
			}
		}
	}
}

func TestOmittedGroupsExemptions(t *testing.T) {
	stopped := state.State{Config: state.Config{Groups: []state.GroupConfig{{Name: "web"}}}, Groups: []state.Group{{Name: "web", Stopped: true}}}
	for name, c := range map[string]struct {
		state   state.State
		op      control.Operation
		refused bool
	}{
		"a stopped group":   {stopped, control.Operation{Kind: Apply}, true},
		"no groups":         {state.State{}, control.Operation{Kind: Apply}, false},
		"rollback":          {stopped, control.Operation{Kind: Rollback, Target: 2}, false},
		"rollback on trial": {stopped, control.Operation{Kind: ApplyUnconfirmed, Target: 2}, false},
	} {
		err := refuseOmittedGroups(&c.state, config.Cluster{GroupsOmitted: true}, c.op)
		if (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
