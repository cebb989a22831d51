package state_test

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// TestSplitVersion checks that the format in a declared version can be separated from any product version, and
// that it defaults to 1.
func TestSplitVersion(t *testing.T) {
	for _, c := range []struct {
		in, product string
		format      int
	}{
		{state.VersionWithFormat("0.1.0-dev+gad1f0a183"), "0.1.0-dev+gad1f0a183", state.Format},
		{state.VersionWithFormat("0.1.0"), "0.1.0", state.Format},
		{"0.1.0-dev+gad1f0a183", "0.1.0-dev+gad1f0a183", 1},
		{"0.1.0+format7", "0.1.0", 7},
		{"0.1.0+format", "0.1.0+format", 1},
		{"0.1.0+format-2", "0.1.0+format-2", 1},
		{"", "", 1},
	} {
		if p, f := state.SplitVersion(c.in); p != c.product || f != c.format {
			t.Errorf("%q: %q, format %d; want %q, %d", c.in, p, f, c.product, c.format)
		}
	}
}

// TestRaise checks that a format can be enabled only once every node has declared support for it, and that its
// commands are refused until then.
func TestRaise(t *testing.T) {
	var s state.State
	do := func(cmd state.Command) state.Result {
		var r state.Result
		s, r = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
		return r
	}
	old, now := "0.1.0-dev+gad1f0a183", state.VersionWithFormat("0.2.0")
	up := func(n ids.Node, session uint64, version string) {
		t.Helper()
		if r := do(state.NodeUp{Node: n, Boot: ids.Boot("boot-" + string(n)), Session: session, Version: version}); !r.OK() {
			t.Fatal(r.Refused)
		}
	}
	for i, n := range []ids.Node{"n1", "n2"} {
		hash := strings.Repeat("a", 64)
		do(state.TokenMint{Hash: hash, Expires: 1, By: "ann"})
		if r := do(state.NodeAdmit{Name: n, Role: state.Member, TokenHash: hash, Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0." + string(rune('1'+i))}}}); !r.OK() {
			t.Fatal(r.Refused)
		}
	}
	up("n1", 1, old)
	up("n2", 1, now)
	if s.AvailableFormatUpgrade() != 0 || do(state.Raise{To: 7}).OK() || s.FormatEnabled(7) {
		t.Fatal("format 7 was offered or enabled although n1 does not support it")
	}
	for _, cmd := range []state.Command{state.Raise{To: 7}, state.Lapse{Group: "web", Epoch: 1}} {
		if r := do(cmd); r.Refused.Code != reason.RefusedOlder || r.Refused.Get("nodes") != "n1 (picket "+old+")" {
			t.Errorf("%#v: refusal = %v, want RefusedOlder naming n1: an older binary exits on an unknown command", cmd, r.Refused)
		}
	}
	up("n1", 2, now)
	if next := s.AvailableFormatUpgrade(); next != state.Format {
		t.Fatalf("AvailableFormatUpgrade() = %d, want the newest format", next)
	}
	if r := do(state.Lapse{Group: "web", Epoch: 1}); r.Refused.Code != reason.RefusedNotFinal {
		t.Errorf("refusal = %v, want RefusedNotFinal: a downgraded binary exits on an unknown command", r.Refused)
	}
	if do(state.Raise{To: state.Format + 1}).OK() || !do(state.Raise{To: 7}).OK() || !s.FormatEnabled(7) || s.FormatEnabled(8) {
		t.Fatalf("the active format is %d, want an unknown format refused and a raise to 7 accepted", s.Format)
	}
	if s.AvailableFormatUpgrade() != state.Format || !do(state.Raise{To: state.Format}).OK() || s.AvailableFormatUpgrade() != 0 {
		t.Fatalf("the active format is %d after a raise to %d, want the raise offered, accepted and no longer offered", s.Format, state.Format)
	}
	if do(state.Raise{To: state.Format}).OK() {
		t.Fatal("a format was raised twice")
	}
}

// TestUnknownFormat checks that Decode rejects a Raise to a format that this version does not support.
func TestUnknownFormat(t *testing.T) {
	b, err := state.Encode(state.Entry{Cmd: state.Raise{To: state.Format + 1}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := state.Decode(b); err == nil || !strings.Contains(err.Error(), "upgrade picket on this node") {
		t.Fatalf("decoded: %v", err)
	}
}

// TestSnapshotOfFormat checks that a snapshot of an unsupported format is rejected even if all its fields are
// known. Releases up to 0.1.0 accept only snapshots whose second byte is 1.
func TestSnapshotOfFormat(t *testing.T) {
	for format, want := range map[int]byte{0: 1, 7: 1, 8: 8, state.Format + 1: state.Format + 1} {
		b, err := state.EncodeState(state.State{Format: format})
		if err != nil || b[1] != want {
			t.Fatalf("format %d: %q, %v", format, b, err)
		}
		if _, err := state.DecodeState(b); (err == nil) != (format <= state.Format) {
			t.Errorf("format %d: %v", format, err)
		}
	}
}

// TestAnnounceRequiresFormat9 checks that a virtual IP that is not announced with ARP stays out of the log of a
// cluster whose nodes may not know the field.
func TestAnnounceRequiresFormat9(t *testing.T) {
	for announce, want := range map[string]int{"": 1, state.AnnounceNone: 9, state.AnnounceBGP: 9} {
		c := state.Config{Groups: []state.GroupConfig{{Resources: []state.ResourceConfig{{IP: &state.IPResource{Announce: announce}}}}}}
		if got, _ := state.RequiredFormat(&c); got != want {
			t.Errorf("announce %q requires format %d, want %d", announce, got, want)
		}
	}
}
