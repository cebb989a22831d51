package alerts

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

func TestRemovalIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHarness(t)
		s := d.c.State()
		revision, err := d.c.Propose(t.Context(), state.ConfigSet{Base: s.Revision, Config: s.Config})
		if err != nil {
			t.Fatal(err)
		}
		d.Events = func() (events []*control.Event) {
			for _, group := range []string{"db", "web"} {
				events = append(events, &control.Event{Index: revision, Code: string(reason.RunningGroupRemoved), Group: group,
					Args: []control.Arg{{Key: "group", Value: group}, {Key: "previous", Value: "4"}}})
			}
			return events
		}
		defer startLoop(t, d.Run)()
		time.Sleep(time.Minute)
		sent := d.c.State().Alerts.Messages
		if len(sent) != 1 || len(sent[0].Items) != 1 {
			t.Fatalf("got %+v, want one item", sent)
		}
		if i := sent[0].Items[0]; i.Severity != reason.Warning || len(i.Groups) != 2 || i.Parts.Remedy[0].Command != "picket config rollback 4" {
			t.Errorf("got %+v", i)
		}
	})
}

func TestRestoredAddressIsAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHarness(t)
		d.Repairs = func() []reason.Reason { return []reason.Reason{reason.New(reason.ResourcePutBack, "group", "web")} }
		defer startLoop(t, d.Run)()
		time.Sleep(time.Minute)
		if sent := d.c.State().Alerts.Messages; len(sent) != 1 || sent[0].Items[0].Severity != reason.Warning {
			t.Errorf("got %+v, want one warning", sent)
		}
	})
}
