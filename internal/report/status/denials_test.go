package status

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

func TestDenialIsAnOutage(t *testing.T) {
	for _, code := range reason.CodesWith(reason.DeniesService) {
		r, scene, node := newSceneStatus(), statustest.NewReplicatedScene(t).AddNode2ToInSyncSet(), "node1"
		r.Conditions.Add(func() []plan.Condition {
			return []plan.Condition{{Subject: "db", Reason: reason.New(code, "group", "db", "node", node, "age", "20s")}}
		})
		s := renderScene(r, scene, nil)
		got := s.ServiceOf(s.Groups[0])
		if got.State != control.NotServed || !got.Outage || got.Code != string(code) || s.Troubles[0].ForMS != 20_000 || s.Troubles[0].Ordered {
			t.Errorf("%s: %+v", code, s.Troubles)
		}
		if len(s.Headlines) != 1 || s.Headlines[0].Act != control.ActNow {
			t.Errorf("%s: %+v", code, s.Headlines)
		}
		node = "node2"
		s = renderScene(r, scene, nil)
		if s.Headlines[0].Act != control.ActNone {
			t.Errorf("the report of a former primary counts: %+v", s.Headlines)
		}
	}
}

func TestDenialOutlivesMissedReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Reports{lastAnswered: map[ids.Node]Report{"node1": {Got: time.Now(), Conditions: []plan.Condition{
			{Reason: reason.New(reason.DatabaseDiskFull)}, {Reason: reason.New(reason.LinkDead)},
		}}}}
		for _, want := range []int{1, 0} {
			got := r.retainedDenials("node1")
			if len(got) != want {
				t.Errorf("got %v, want %d conditions", got, want)
			}
			time.Sleep(denialRetention)
		}
	})
}
