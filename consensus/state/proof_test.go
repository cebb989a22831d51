package state_test

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// proofSamples returns a resource for every combination of the fields on which a proof depends.
func proofSamples() (out []state.ResourceConfig) {
	for _, r := range []state.ResourceConfig{
		{IP: &state.IPResource{}},
		{IP: &state.IPResource{Lifetime: 3 * time.Second}},
		{Filesystem: &state.FilesystemResource{}},
		{Filesystem: &state.FilesystemResource{Reserve: true}},
		{Filesystem: &state.FilesystemResource{Reserve: true, ReserveLife: 4 * time.Second}},
		{Script: &state.ScriptResource{}},
		{Other: &state.Other{}, Check: &state.HealthCheck{}},
	} {
		for _, r.Copies = range []state.ReplicationMode{"", state.Promoted, state.Cloned, state.Followed} {
			for _, r.MayRunTwice = range []bool{false, true} {
				out = append(out, r)
			}
		}
	}
	return append(out, state.ResourceConfig{Other: &state.Other{}, Copies: state.Promoted, ProofLife: 5 * time.Second})
}

// releasedExpiry is how the released versions infer whether a resource is harmless after a time.
func releasedExpiry(r state.ResourceConfig) (lifetime time.Duration, expires bool) {
	switch {
	case r.ProofLife > 0:
		return r.ProofLife, true
	case r.IP != nil:
		return r.IP.Lifetime, r.IP.Lifetime > 0
	case r.Filesystem != nil:
		return r.Filesystem.ReserveLife, r.Filesystem.ReserveLife > 0
	}
	return 0, r.MayRunTwice || r.RunsEverywhere() || r.IsCheck()
}

func releasedGroupExpiry(list []state.ResourceConfig) (lifetime time.Duration, expires bool) {
	if len(list) > 0 && !slices.ContainsFunc(list, func(r state.ResourceConfig) bool { return !r.RunsEverywhere() && !r.IsCheck() }) {
		return time.Second, true
	}
	for _, r := range list {
		t, ok := releasedExpiry(r)
		if !ok {
			return 0, false
		}
		lifetime = max(lifetime, t)
	}
	return lifetime, lifetime > 0
}

// TestReleasedProofs compares the proofs of all resources, and of all groups of up to three, with the inference of the
// released versions. Nodes of different versions must accept the same Lapse entries.
func TestReleasedProofs(t *testing.T) {
	samples := proofSamples()
	compare := func(list ...state.ResourceConfig) {
		lifetime, expires := releasedGroupExpiry(list)
		replicated := expires && slices.ContainsFunc(list, func(r state.ResourceConfig) bool { return r.ProofLife > 0 })
		proof := (&state.GroupConfig{Resources: list}).Proof()
		if proof.Lifetime != lifetime || proof.NeedsFencing() == expires || proof.NeedsOnlyTime() != (expires && !replicated) {
			t.Fatalf("%+v has the proof %+v, want the lifetime %v, expiry %t and replication %t", list, proof, lifetime, expires, replicated)
		}
	}
	compare()
	for i, a := range samples {
		if lifetime, expires := releasedExpiry(a); a.Proof().Lifetime != lifetime || a.Proof().NeedsFencing() == expires {
			t.Errorf("%+v has the proof %+v, want the lifetime %v and expiry %t", a, a.Proof(), lifetime, expires)
		}
		compare(a)
		for j, b := range samples[i:] {
			compare(b, a)
			for _, c := range samples[i+j:] {
				compare(a, b, c)
			}
		}
	}
}
