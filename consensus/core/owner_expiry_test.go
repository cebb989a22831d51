package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/resources/deadline"
)

// TestStartOfAddressExpiryWait checks that the wait for a lost owner's addresses counts from its newest renewal
// only on the leader that accepted that renewal and created the Lapse entry.
func TestStartOfAddressExpiryWait(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*leaseFixture)
		want   time.Duration
	}{
		"its own":             {func(*leaseFixture) {}, 3 * time.Second},
		"a follower":          {func(l *leaseFixture) { l.step(Leadership{Leader: "n3", Term: 3}) }, 0},
		"an earlier leader's": {func(l *leaseFixture) { l.termLag = 1 }, 0},
	} {
		l := newLeaseFixture(t)
		conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web n1,n2 ip1^\n")
		if err != nil {
			t.Fatal(err)
		}
		l.commitCmd(state.ConfigSet{Base: l.s.Revision, Config: conf})
		l.commit("settled web")
		l.holdProposals = true
		l.renew()
		l.now += 3 * time.Second
		c.change(l)
		l.commit("lapse web why=LOST_SILENT")
		g := l.s.Group("web")
		if got := l.c.lead.leaseStamps.SinceEntry(l.c.clock(), g.LapseAt); got != c.want {
			t.Errorf("%s: the elapsed wait is %v, want %v", name, got, c.want)
		}
	}
}

// TestAddressesExpireWithinTheLease checks that a node knows that its addresses have expired while its lease is
// still valid, and logs that when they are restored.
func TestAddressesExpireWithinTheLease(t *testing.T) {
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web n1,n2 ip1^\n")
	if err != nil {
		t.Fatal(err)
	}
	conf.Timing.Lease = 30 * secs
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf})
	b.becomeOwner()
	expired := func() bool { return b.c.View().Local[0].Expired }
	if b.advance(2*secs, "n3"); expired() {
		t.Error("the VIP expired within its lifetime of 3 s")
	}
	if b.advance(2*secs, "n3"); !expired() {
		t.Error("the VIP has not expired after 4 s")
	}
	b.grantRenewals()
	told := 0
	for _, a := range b.takeActions() {
		if j, ok := a.(Journal); ok && j.Reason.Code == reason.AddressesExpired {
			told++
		}
	}
	if told != 1 || expired() {
		t.Errorf("after a grant: got %d AddressesExpired events and expired = %t, want 1 and false", told, expired())
	}
}

// TestNoExtensionAfterLapse checks that an owner does not extend a group's addresses once it has applied the
// group's Lapse entry, even if it still receives lease grants and has not finished stopping the group.
func TestNoExtensionAfterLapse(t *testing.T) {
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web n1,n2 ip1^\n")
	if err != nil {
		t.Fatal(err)
	}
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf})
	b.becomeOwner()
	extendsAfterRenewal := func() bool {
		b.advance(b.c.timing.Renew, "n3")
		b.grantRenewals()
		return slices.ContainsFunc(b.takeActions(), func(a Action) bool { _, ok := a.(ExtendAddresses); return ok })
	}
	if !extendsAfterRenewal() {
		t.Fatal("a lease grant did not extend the address")
	}
	b.holdRuns = true
	b.commit("lapse web why=LOST_SILENT")
	if extendsAfterRenewal() {
		t.Error("a lease grant extended the address after the Lapse entry")
	}
}

// TestLateGrantIsNoExtension checks that a grant that arrives too late for the resource to use does not hide the expiry.
func TestLateGrantIsNoExtension(t *testing.T) {
	conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web n1,n2 ip1^\n")
	if err != nil {
		t.Fatal(err)
	}
	conf.Timing.Lease = 30 * secs
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true})
	b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf})
	b.becomeOwner()
	b.advance(4*secs, "n3")
	renewal := b.c.owner.lease.BeginRenewal(b.now)
	b.now += lease.ExtensionWindow(3*secs) - deadline.Margin
	b.step(Received{From: "n3", Msg: Message{Renewed: &Renewed{Inc: b.c.inc, K: renewal.K, Index: b.s.Index}}})
	if v := b.c.View(); !v.Local[0].Expired || v.Lease.Age > secs {
		t.Errorf("got expired = %t with a lease of age %v, want an expired address under the new lease", v.Local[0].Expired, v.Lease.Age)
	}
}

// TestSkippedExtensionsOutlastTheDeadline checks that closely spaced renewals do not each extend the addresses of a running
// group, whether or not the log shows it as started, and that no skipped extension lets a lifetime end before the deadline.
func TestSkippedExtensionsOutlastTheDeadline(t *testing.T) {
	const lifetime = 3 * secs
	for _, phase := range []state.Phase{state.PhaseGranted, state.PhaseStarted} {
		w := newTestCluster(t)
		w.apply(manyGroups(1, 1))
		o := w.cores["n2"].owner
		l := o.byName["g000"]
		o.st.Groups[0].Phase, l.steady = phase, phase == state.PhaseStarted
		l.extendedRenewal, l.extendedAt, l.serving.lifetime = w.now, w.now, lifetime
		for _, c := range []struct {
			deadline, since time.Duration
			want            bool
		}{
			{2 * secs, 10 * time.Millisecond, true},
			{2 * secs, o.timing.Renew, false},
			{lifetime, 10 * time.Millisecond, false},
			{0, 10 * time.Millisecond, false},
		} {
			if o.deadline.enforced = c.deadline; o.maySkipExtension(l, w.now+c.since) != c.want {
				t.Errorf("%s, deadline %v, %v after an extension: maySkipExtension() = %t", phase, c.deadline, c.since, !c.want)
			}
		}
	}
}
