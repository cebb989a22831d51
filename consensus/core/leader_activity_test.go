package core

import (
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/plan"
)

func TestOvertakenRenewalKeepsNewerActivity(t *testing.T) {
	renewal := func(gen, k uint64, doings ...plan.GroupActivity) Renew {
		return Renew{Inc: ids.Incarnation{Node: "n2", Gen: gen}, Renewal: lease.Renewal{K: k}, Doings: doings}
	}
	starting := plan.GroupActivity{Group: "web", Op: "start"}
	newest := activityReport{}.withRenewal(renewal(1, 8), secs)
	if got := newest.withRenewal(renewal(1, 7, starting), 2*secs); len(got.list) != 0 {
		t.Errorf("an older renewal has set the activities to %v", got.list)
	}
	if got := newest.withRenewal(renewal(2, 1, starting), 2*secs); len(got.list) != 1 {
		t.Error("the first renewal of a new process was ignored")
	}
}
