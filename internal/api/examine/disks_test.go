package examine

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources/reservation"
)

// TestDiskTrial checks the verdict on each kind of faulty disk, and that only a disk that nobody uses is reserved for the test.
func TestDiskTrial(t *testing.T) {
	type seen = reservation.Observation
	const key = reservation.TrialKey
	free, holds := seen{Free: true}, seen{Holder: key, Holds: true, Access: reservation.AccessRegistered}
	for name, c := range map[string]struct {
		mayReserve       bool
		before, during   seen // on the second node
		trials           int
		unsafe, untested string
	}{
		"enforced":         {true, free, seen{Holder: key, Access: reservation.AccessRejected}, 1, "", ""},
		"only recorded":    {true, free, seen{Holder: key, Access: reservation.AccessUnenforced}, 1, "accepts writes from b", ""},
		"two disks":        {true, free, free, 1, "b does not see", ""},
		"shared initiator": {true, free, holds, 1, "the same machine", ""},
		"no probe":         {true, free, seen{Holder: key}, 1, "", "no harmless way"},
		"in use":           {true, seen{}, seen{}, 0, "", "not reserved yet"},
		"dry run":          {false, free, seen{}, 0, "", "not reserved yet"},
	} {
		reserved, trials := false, 0
		v := testDisk([]ids.Node{"a", "b"}, nil, "", c.mayReserve, func(_ []ids.Node, step reservation.TrialStep) diskViews {
			if step == reservation.TrialReserve {
				trials++
			}
			reserved = step == reservation.TrialReserve || reserved && step == reservation.TrialObserve
			if reserved {
				return diskViews{"a": {Observation: holds}, "b": {Observation: c.during}}
			}
			return diskViews{"a": {Observation: free}, "b": {Observation: c.before}}
		})
		matches := func(got, want string) bool { return (got == "") == (want == "") && strings.Contains(got, want) }
		if reserved || v.unreleased || trials != c.trials || !matches(v.unsafe, c.unsafe) || !matches(v.untested, c.untested) ||
			v.untestable != (name == "no probe") {
			t.Errorf("%s: the verdict is %+v after %d trials, and reserved is %v", name, v, trials, reserved)
		}
	}
}

// TestDiskTrialSparesOtherNodes checks that a node outside the group prevents the trial unless it certainly does not use the disk.
// The trial itself gets no response, which must not count against the disk.
func TestDiskTrialSparesOtherNodes(t *testing.T) {
	free := diskResponse{Observation: reservation.Observation{Free: true}}
	for other, wantTrial := range map[diskResponse]bool{free: true, {Error: "no such path"}: false, {}: false, {Error: "dead"}: false} {
		v := testDisk([]ids.Node{"a", "b"}, []ids.Node{"c"}, "", true, func(_ []ids.Node, step reservation.TrialStep) diskViews {
			if step != reservation.TrialObserve {
				return nil
			}
			return diskViews{"a": free, "b": free, "c": other}
		})
		if v.unreleased != wantTrial || v.unsafe != "" || v.untested == "" {
			t.Errorf("with %+v on another node, the verdict is %+v", other, v)
		}
	}
}

// TestDiskUsers checks that a running group gets no trial, and that only its owner may be using the disk.
func TestDiskUsers(t *testing.T) {
	for _, c := range []struct{ owner, user, want ids.Node }{{"b", "", ""}, {"b", "b", ""}, {"a", "b", "b"}, {"", "c", "c"}} {
		v := testDisk([]ids.Node{"a", "b"}, []ids.Node{"c"}, c.owner, true, func(nodes []ids.Node, step reservation.TrialStep) diskViews {
			if step != reservation.TrialObserve {
				t.Errorf("%+v: the step %s was taken", c, step)
			}
			views := diskViews{}
			for _, n := range nodes {
				views[n] = diskResponse{Observation: reservation.Observation{Free: n != c.user, InUse: n == c.user}}
			}
			return views
		})
		if v.user != c.want {
			t.Errorf("%+v: the verdict is %+v", c, v)
		}
	}
}
