package examine

import (
	"context"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/reservation"
)

// diskTest is what this node has learned about the disks of a resource by testing the reservations of other nodes.
type diskTest struct {
	resource state.ResourceConfig
	passed   bool
	// rest is the number of examinations that skip the test.
	rest int
	// failures counts the failed tests, and why describes the latest one.
	failures int
	why      string
}

// diskTestRest is how many examinations skip a test that has passed, because the kernel logs each rejected command. The test is
// repeated because a virtual machine that moves to the active node's host can share that node's access.
const diskTestRest = 10

const whyAccepted = "it accepts writes from here while another node holds it"

// danger returns why a failover must not rely on the disks, or "". A single test can fail because the keys have just changed.
func (t diskTest) danger() string {
	if t.passed || t.failures < 2 {
		return ""
	}
	return fmt.Sprintf("%s has not been shown to reject the writes of a former active node, because %s; "+
		"attach the disk to each node directly, run virtual machines on different hosts, or remove 'proof' from the group and configure fencing", t.resource.Device(), t.why)
}

// reliesOnReservation reports whether x is active on this node, and only its reservation keeps a former owner from writing.
func (r *Examiner) reliesOnReservation(s *state.State, x state.ResourceConfig) bool {
	g := enabledGroup(s.Config, s.GroupOf(x.ID))
	return x.ReservesDisk() && hadResource(g, r.Self(), x) && len(g.Nodes) > 1 && !g.Proof().NeedsFencing()
}

// reservedElsewhere returns the epoch in which another node holds the reservation of x, or 0 if the log does not show that.
func (r *Examiner) reservedElsewhere(s *state.State, x state.ResourceConfig) ids.Epoch {
	g := s.Group(s.GroupOf(x.ID))
	if g == nil || g.Phase != state.PhaseStarted || g.Owner.Node == r.Self() || len(g.Dropped)+len(g.Added) > 0 ||
		!slices.ContainsFunc(g.Held, func(held state.ResourceConfig) bool { return state.SameParameters(held, x) }) {
		return 0
	}
	return g.Epoch
}

// testActiveDisks tests whether the disks of x reject this node while another one holds them, which testDisks can do only if all nodes
// are available when x is added.
func (r *Examiner) testActiveDisks(ctx context.Context, x state.ResourceConfig) {
	if !x.ReservesDisk() || r.ObserveDisks == nil || r.Shadow || ctx.Err() != nil {
		return
	}
	before := r.State()
	epoch := r.reservedElsewhere(&before, x)
	if epoch == 0 || !r.reliesOnReservation(&before, x) || r.dangers.skipsDiskTest(x) {
		return
	}
	seen, err := r.ObserveDisks(ctx, x.Device())
	if after := r.State(); r.reservedElsewhere(&after, x) == epoch {
		r.dangers.recordDiskTest(x, whyNotRejected(seen, err))
	}
}

// whyNotRejected explains the first observation that does not show a disk rejecting this node, or returns "" if there is none.
func whyNotRejected(observations []reservation.Observation, err error) string {
	if err != nil {
		return fmt.Sprintf("the test failed (%v)", err)
	}
	for _, seen := range observations {
		switch {
		case seen.Holder == 0:
			return "it does not show the active node's reservation here"
		case seen.Access == reservation.AccessUnknown:
			return "it supports no harmless test of a write"
		case seen.Access != reservation.AccessRejected:
			return whyAccepted
		}
	}
	return ""
}

func (d *localDangers) skipsDiskTest(x state.ResourceConfig) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := d.disks[x.ID]
	if t.rest == 0 || !state.SameParameters(t.resource, x) {
		return false
	}
	t.rest--
	d.disks[x.ID] = t
	return true
}

// recordDiskTest notes why a test of the disks of x has failed, or that it has passed if why is "".
func (d *localDangers) recordDiskTest(x state.ResourceConfig, why string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t := d.disks[x.ID]
	if !state.SameParameters(t.resource, x) {
		t = diskTest{resource: x}
	}
	if why == "" || t.passed && why != whyAccepted { // A disk that does not respond has not been shown to have changed.
		t = diskTest{resource: x, passed: true, rest: diskTestRest}
	} else {
		t.passed, t.failures, t.why = false, t.failures+1, why
	}
	d.disks[x.ID] = t
}
