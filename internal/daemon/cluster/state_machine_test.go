package cluster

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// newRecordingStateMachine returns a state machine that records the applied entries and counts the calls of
// Restored and Changed.
func newRecordingStateMachine() (m *StateMachine, applied *[]core.Applied, restored, changed *int) {
	applied, restored, changed = new([]core.Applied), new(int), new(int)
	m = &StateMachine{
		stored:   state.State{Format: state.OldestWorkingFormat},
		Applied:  func(a core.Applied) { *applied = append(*applied, a) },
		Restored: func(state.State) { *restored++ },
		Changed:  func() { *changed++ },
	}
	return m, applied, restored, changed
}

func encodeEntry(t *testing.T, c state.Command) []byte {
	t.Helper()
	b, err := state.Encode(state.Entry{At: 1, Cmd: c})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func admitNode1() state.NodeAdmit {
	return state.NodeAdmit{
		Name:  "node1",
		Role:  state.Member,
		Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.1"}},
	}
}

// TestStateMachine checks that entries are applied and reported in order, and that a snapshot restores the same
// state.
func TestStateMachine(t *testing.T) {
	m, applied, _, changed := newRecordingStateMachine()
	res := m.Apply(3, 1, encodeEntry(t, admitNode1()))
	if r, ok := res.(state.Result); !ok || !r.OK() || *changed != 1 {
		t.Fatalf("result %+v, changed %d", res, *changed)
	}
	res = m.Apply(5, 1, encodeEntry(t, state.NodeMode{Node: "nobody", Standby: true}))
	if r := res.(state.Result); r.OK() || r.Refused.Code != "REFUSED_UNKNOWN" {
		t.Errorf("result %+v", r)
	}
	if len(*applied) != 2 || (*applied)[0].Index != 3 || (*applied)[1].Index != 5 || (*applied)[1].State.Index != 5 {
		t.Errorf("applied: %+v", *applied)
	}
	// A state that has been read must not change when later entries are applied.
	before := m.State()
	digest := before.Digest()
	m.Apply(6, 1, encodeEntry(t, state.TokenMint{Hash: strings.Repeat("ab", 32), Expires: 9, By: "me"}))
	if before.Digest() != digest || len(m.State().Tokens) != 1 {
		t.Error("Apply modified a previously returned state, or did not add the token")
	}

	snap, err := m.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	other, _, restored, changed := newRecordingStateMachine()
	if err := other.Restore(snap); err != nil {
		t.Fatal(err)
	}
	if a, b := m.State(), other.State(); a.Digest() != b.Digest() || a.Index != b.Index || *restored != 1 ||
		*changed != 1 {
		t.Errorf("restored %d times to index %d, wanted index %d", *restored, b.Index, a.Index)
	}
}

// TestUndecodableEntryPanics checks that a committed entry that cannot be decoded causes a panic and is not
// applied.
func TestUndecodableEntryPanics(t *testing.T) {
	good := encodeEntry(t, admitNode1())
	for name, data := range map[string][]byte{
		"nothing": nil, "noise": []byte("\xff\xfe\x00noise"), "cut": good[:len(good)-1], "longer": append(append([]byte(nil), good...), '}'),
		"an unknown kind": append([]byte{good[0], good[1], 250}, good[3:]...), "a newer version": append([]byte{good[0], good[1] + 1}, good[2:]...),
	} {
		t.Run(name, func(t *testing.T) {
			m, applied, _, _ := newRecordingStateMachine()
			defer func() {
				v := fmt.Sprint(recover())
				if !strings.Contains(v, "committed entry 7") {
					t.Errorf("panic %q", v)
				}
				if len(*applied) != 0 || m.State().Index != 0 {
					t.Error("the entry was applied")
				}
			}()
			m.Apply(7, 1, data)
		})
	}
}

// TestBrokenSnapshot checks that Restore rejects a corrupt snapshot without changing anything.
func TestBrokenSnapshot(t *testing.T) {
	m, _, restored, changed := newRecordingStateMachine()
	m.Apply(3, 1, encodeEntry(t, admitNode1()))
	snap, err := m.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	was := m.State()
	*changed = 0
	for name, data := range map[string][]byte{"nothing": nil, "noise": []byte("noise"), "cut": snap[:len(snap)/2], "longer": append(append([]byte(nil), snap...), "{}"...)} {
		if err := m.Restore(data); err == nil {
			t.Errorf("%s was accepted as a snapshot", name)
		}
	}
	if now := m.State(); now.Digest() != was.Digest() || *restored != 0 || *changed != 0 {
		t.Error("a rejected snapshot changed the state or triggered a callback")
	}
}

// TestViolatingEntryIsSkipped checks that a committed entry which violates an invariant changes nothing but the index, and that later
// entries are applied. In format 9, a Settled that follows a Lapse is such an entry.
func TestViolatingEntryIsSkipped(t *testing.T) {
	m, _, _, _ := newRecordingStateMachine()
	m.stored = state.State{}
	commit := func(cmd state.Command) state.Result {
		return m.Apply(m.storedState().Index+1, 1, encodeEntry(t, cmd)).(state.Result)
	}
	must := func(cmd state.Command) {
		t.Helper()
		if r := commit(cmd); !r.OK() {
			t.Fatalf("%s: %s", state.DescribeCommand(cmd), r.Refused)
		}
	}
	configure := func(lifetime time.Duration) {
		timing, _ := state.Profile("")
		address := state.ResourceConfig{ID: "ip:10.9.0.1", IP: &state.IPResource{Prefix: netip.MustParsePrefix("10.9.0.1/24"), Interface: "eth0", Lifetime: lifetime}}
		group := state.GroupConfig{Name: "web", Nodes: []ids.Node{"node1"}, Resources: []state.ResourceConfig{address}, StartTimeout: time.Minute, StopTimeout: time.Minute}
		must(state.ConfigSet{Base: m.storedState().Revision,
			Config: state.Config{Cluster: "demo", Timing: timing, Nodes: []state.NodeConfig{{Name: "node1"}}, Groups: []state.GroupConfig{group}}})
	}
	must(state.Raise{To: 9})
	must(admitNode1())
	must(state.NodeUp{Node: "node1", Boot: "a", Session: 1, Version: state.VersionWithFormat("test")})
	configure(5 * time.Second)
	must(state.Grant{Group: "web", To: m.storedState().Nodes[0].Up, Revision: m.storedState().Revision})
	configure(3 * time.Second)
	g := m.storedState().Groups[0]
	must(state.Lapse{Group: "web", Epoch: g.Epoch})

	want := m.storedState()
	want.Index++
	r := commit(state.Settled{Group: "web", Inc: g.Owner, Epoch: g.Epoch, At: g.HeldAt})
	if r.Refused.Code != reason.EntrySkipped {
		t.Errorf("got %q, want the entry to be skipped", r.Refused)
	}
	if m.storedState().Digest() != want.Digest() {
		t.Error("the skipped entry has changed the state")
	}
	must(state.Lapsed{Group: "web", Epoch: g.Epoch, At: want.Groups[0].LapseAt, Waited: time.Minute})
}

// TestOldStateIsHidden checks that nothing learns of a state that needs a migration, that nothing else can be proposed on
// it, and that the migration is reported as a restored snapshot.
func TestOldStateIsHidden(t *testing.T) {
	m, applied, restored, changed := newRecordingStateMachine()
	m.stored = state.State{}
	m.Apply(3, 1, encodeEntry(t, admitNode1()))
	snapshot, err := m.Snapshot()
	if err = errors.Join(err, m.Restore(snapshot)); err != nil {
		t.Fatal(err)
	}
	if len(m.State().Nodes)+len(*applied)+*restored+*changed > 0 {
		t.Errorf("the old state is visible: %+v", m.State())
	}
	if _, err := m.Precheck(encodeEntry(t, state.NoteCmd{Operator: "ann"})); err == nil || m.precheckAll([][]byte{encodeEntry(t, state.LeaseTick{})}) {
		t.Error("a command was accepted before the migration")
	}
	migrate := encodeEntry(t, state.Migrate{To: state.Format})
	if _, err := m.Precheck(migrate); err != nil {
		t.Fatal(err)
	}
	m.Apply(4, 1, migrate)
	if s := m.State(); len(s.Nodes) != 1 || s.Format != state.Format || len(*applied) != 0 || *restored != 1 || *changed != 1 {
		t.Errorf("after %d restores and %d entries, the state is %+v", *restored, len(*applied), s)
	}
}

// TestDamagedStatePanics checks that a node whose state already violates an invariant does not go on by skipping every entry.
func TestDamagedStatePanics(t *testing.T) {
	m, _, _, _ := newRecordingStateMachine()
	m.stored.Groups = []state.Group{{Name: "web", Epoch: 1}}
	defer func() {
		if v := fmt.Sprint(recover()); !strings.Contains(v, "the state before committed entry 7") {
			t.Errorf("panic %q", v)
		}
	}()
	m.Apply(7, 1, encodeEntry(t, admitNode1()))
}
