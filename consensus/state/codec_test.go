package state_test

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/integration/scenario"
)

var update = flag.Bool("update", false, "rewrite the golden bytes: only for a new format version")

func typeName(v any) string { return fmt.Sprintf("%T", v) }

func equalPrefix(a, b netip.Prefix) bool { return a == b }

// fullWatchdog returns a watchdog declaration with every field set.
func fullWatchdog() *state.Watchdog {
	return &state.Watchdog{Device: "/dev/watchdog0", Identity: "iTCO_wdt", Timeout: 3 * time.Second, Longest: 4 * time.Second, Measured: 3200 * time.Millisecond,
		Held: true, Armed: true, Doubts: []reason.Code{reason.WatchdogSoft, reason.WatchdogSystemd}}
}

// sampleCommands returns one populated command of every kind. The golden files record their encoding.
func sampleCommands(t testing.TB) []state.Command {
	c, err := scenario.ParseConfig("node n1 ipmi-1@2 trusted\nnode n2\ngroup web n1,n2 ip1,disk1 failback\nsingle\n")
	if err != nil {
		t.Fatal(err)
	}
	c.Source = "cluster: prod\n"
	inc := ids.Incarnation{Node: "n1", Boot: "5c0a7e32-7d9c-4b0c-9df4-6d7b2b6d4a11", Gen: 7}
	why := reason.New(reason.LostSilent, "node", "n1", "age", "1s")
	report := fencing.Report{Op: fencing.OpOff, Outcome: fencing.OutcomeOff, Detail: "off", GUID: scenario.ExpandUUID("1"), Identity: fencing.IdentityMatched,
		OffReadings: 2, AlreadyOff: true, Sent: 1, Took: 3 * time.Second, Login: time.Second, Power: 2 * time.Second}
	item := state.AlertItem{Kind: state.AlertProblem, Code: reason.NodeFenced, Severity: reason.Critical, Text: "n1 was fenced", Action: "look at it",
		Subject: "n1", Node: "n1", Groups: []ids.Group{"web"}}
	return []state.Command{
		state.NodeAdmit{Name: "n1", Role: state.Member, Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.1"}}, TokenHash: scenario.FakeHash("a"), Key: scenario.FakeHash("b")},
		state.NodeRemove{Name: "n1", Operator: "ann"},
		state.NodeUp{Node: "n1", Boot: inc.Boot, Session: 1<<64 - 1, UUID: scenario.ExpandUUID("1"), Version: "0.1", Start: 12, Watchdog: fullWatchdog()},
		state.NodeLeave{Inc: inc, Done: true},
		state.ConfigSet{Base: 3, Config: c, Operator: "ann", Summary: []string{"group web is new"}},
		state.LeaseTick{Ticks: []state.Tick{{Inc: inc, K: 9}}},
		state.FenceIntent{Target: inc, Reason: why, Operator: "ann"},
		state.FenceBegin{Fence: 8, N: 1, Executor: "n2", Device: "ipmi-1", Op: fencing.OpOff, Deadline: 15 * time.Second},
		state.FenceEnd{Fence: 8, N: 1, Report: report},
		state.FenceConfirm{Fence: 8, Evidence: state.Evidence{Kind: state.PowerOff, Attempt: 1, NewBoot: "b", Operator: "ann", Why: "cord pulled", Tick: 7, Waited: 13 * time.Second}},
		state.Grant{Group: "web", To: inc, Revision: 3, Why: why},
		state.Started{Group: "web", Inc: inc, Epoch: 9},
		state.Revoke{Group: "web", Epoch: 9, Why: why, For: time.Second},
		state.Released{Group: "web", Inc: inc, Epoch: 9, Why: why},
		state.StartFailed{Group: "web", Inc: inc, Epoch: 9, Why: "port taken"},
		state.StopFailed{Group: "web", Inc: inc, Epoch: 9, Why: "busy"},
		state.MonitorFailed{Group: "web", Inc: inc, Epoch: 9, Resource: "ip:10.9.0.1", Why: "gone"},
		state.NodeMode{Node: "n1", Standby: true, Operator: "ann", For: time.Hour},
		state.GroupMode{Group: "web", Stopped: true, Operator: "ann"},
		state.Move{Group: "web", To: "n2", Operator: "ann", For: time.Hour},
		state.Cleanup{Group: "web", Operator: "ann"},
		state.TokenMint{Hash: scenario.FakeHash("a"), Expires: 1700000000000, By: "ann"},
		state.NoteCmd{Operator: "ann", Text: "hello"},
		state.NodeLinks{Inc: inc, Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.9"}}},
		state.KeyRotate{Step: state.KeyUse, ID: 2, Sealed: []byte("sealed"), Held: []ids.Node{"n1"}, Operator: "ann"},
		state.NodeWatchdog{Inc: inc, Watchdog: fullWatchdog()},
		state.NodeMaintenance{Node: "n1", For: time.Hour, Operator: "ann"},
		state.GroupManage{Group: "web", Unmanaged: true, For: time.Hour, Operator: "ann"},
		state.GroupBan{Group: "web", Node: "n1", Lift: true, For: time.Hour, Operator: "ann"},
		state.Expire{Entry: 9},
		state.NodeQuarantine{Node: "n1", Clear: true, Operator: "ann"},
		state.Settled{Group: "web", Inc: inc, Epoch: 7, At: 9},
		state.GroupRestart{Group: "web", Resource: "ip:10.9.0.1", Operator: "ann"},
		state.Raise{To: 2},
		state.Addition{Group: "web", Inc: inc, Epoch: 9, Resource: "ip:10.9.0.1", Why: "port taken"},
		state.ClaimDisk{Group: "web", Inc: inc, Epoch: 9, Disks: []state.Disk{{Resource: "filesystem:/srv", Device: "/dev/vdb",
			Claims: []state.Claim{{What: "disk naa.5000c500a0b1c2d3", Shared: true}}, Waits: "db"}}},
		state.Lapse{Group: "web", Epoch: 9, Why: why},
		state.Lapsed{Group: "web", Epoch: 9, At: 12, Waited: 5 * time.Second},
		state.ServicesCovered{Group: "web", Inc: inc, Epoch: 9, Applied: 12, Gap: "none"},
		state.KeepEnded{Group: "web", Inc: inc, Epoch: 9, Revision: 12},
		state.DrillSurvived{Fence: 12},
		state.Migrate{To: 11},
		state.FormerOwnerStopped{Inc: inc, Epochs: []ids.Epoch{9, 11}},
		state.Alert{After: 7, Told: 9, Thread: 7, Well: true, Items: []state.AlertItem{item}, More: 2,
			Begun: []state.OpenAlertTopic{{Key: "down web", Item: item}}, Over: []string{"node n1"}},
		state.Alerted{Message: 7, Target: "mail:ann@example.org", Why: "connection refused", By: "n2"},
		state.CARotate{Authority: state.Authority{Generation: 2, Fingerprint: scenario.FakeHash("a")}, Operator: "ann"},
		state.TokenEnd{Hash: scenario.FakeHash("a"), By: "ann"},
		state.ReplicaReport{Resource: "drbd:r0", Copy: state.Copy{Node: "n1", Boot: inc.Boot, Is: state.CopyBusy, Why: "it catches up",
			Primary: true, Origin: "4F1A", After: 9, Score: 1 << 40}},
		state.ReplicaSet{Resource: "drbd:r0", Inc: inc, Epoch: 9, Node: "n2", Complete: true, Version: 11, Why: "not connected", Bytes: 4096},
		state.ReplicaAccept{Group: "db", Node: "n2", Loss: 11, Operator: "ann"},
		state.AttributeSet{By: inc, Attribute: state.Attribute{Node: "n1", Name: "master-db", Boot: inc.Boot, Value: "10"}, Delete: true},
		state.WitnessSet{Address: "nfs:filer:/export/votes", Operator: "ann"},
		state.FenceWait{Fence: 9, N: 1, Since: state.Uptime{Boot: inc.Boot, Clock: time.Minute}},
		state.VoteRecordSet{Record: state.VoteRecord{
			Index: 9, Current: vote.Vote{Epoch: 3, Place: "bmc:n2"}, Retired: []vote.Vote{{Epoch: 2, Place: "bmc:n1"}}, Overrule: 2, Overruled: "n1",
		}},
		state.NodeDrain{Node: "n1", Step: state.DrainAcquire, Entry: 7, Operator: "root", Keep: true, AllowDown: []ids.Group{"web"}, Revision: 3,
			Survivors: []ids.Incarnation{{Node: "n2", Boot: "a", Gen: 5}}, Group: "db"},
		state.ReadReport{Group: "reads", Node: "n1", Boot: inc.Boot, Source: "db", MaxLag: 1 << 24, Is: state.ReadLagging},
		state.NodeDeadline{Inc: inc, Deadline: state.AddressDeadline{Seq: 2, After: time.Second, Problem: "none"}},
		state.Renumber{Nodes: []state.NodeAddresses{{Node: "n1", Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.2"}}}}},
		state.BootstrapInstall{Secret: state.BootstrapSecret{Key: scenario.FakeHash("a"), Endorsement: scenario.FakeHash("b") + scenario.FakeHash("c"), By: "ann"},
			CA: 2, Founding: scenario.FakeHash("d")[32:]},
		state.BootstrapRevoke{By: "ann"},
		state.BootstrapToken{Key: scenario.FakeHash("a"), Hash: scenario.FakeHash("b"), Expires: 1700000000000},
		state.ConfigConfirm{Revision: 9, Operator: "ann"},
		state.ConfigWait{Revision: 9, Elapsed: time.Minute},
		state.ConfigRollback{Revision: 9, Elapsed: 5 * time.Minute, Summary: []string{"group web is new"}},
	}
}

// sampleState returns a state that contains nodes, groups, fences, tokens, keys, notes and a configuration
// history.
func sampleState(t testing.TB) state.State {
	var s state.State
	lines := "admit n1 member eth0=10.0.0.1 eth1=10.1.0.1|mint a ttl=1800000000000|admit n2 member eth0=10.0.0.2 tok=a key=b|up n1 boot=a uuid=1 supports=1|up n2 boot=b uuid=2 supports=1|CONFIG|grant web n1 why=PREFERRED_NODE|started web|tick n1 k=4|revoke web why=NODE_STANDBY|standby n1|released web|grant web n2|monitor web ip1 cause=gone|move db n2|grant db n2|startfailed db cause=no_disk|want db stopped|intent n2 why=LOST_SILENT|begin n2 exec=n1 dev=ipmi-1|end n2 1 off guid=2|confirm n2 off=1|standby n1 off|grant web n1|up n1 boot=a2 uuid=1 supports=1|leave n1|key offer sealed=x|note hello|CONFIG"
	for _, line := range strings.Split(lines, "|") {
		var cmd state.Command
		if line == "CONFIG" {
			c, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup db n1,n2 disk1\ngroup web n1,n2 ip1\n")
			if err != nil {
				t.Fatal(err)
			}
			c.Source = fmt.Sprintf("# at %d\n", s.Index)
			cmd = state.ConfigSet{Base: s.Revision, Config: c, Operator: "ann", Summary: summaryOf(s, c)}
		} else {
			var err error
			if cmd, err = scenario.ParseCommand(s, line); err != nil {
				t.Fatal(err)
			}
		}
		var r state.Result
		if s, r = state.Apply(s, s.Index+1, state.Entry{At: 1700000000000, Cmd: cmd}); !r.OK() {
			t.Fatalf("%s: %s", line, r.Refused)
		}
	}
	return s
}

// checkGolden compares b with a golden file, which holds the three header bytes in hex followed by the JSON
// text.
func checkGolden(t *testing.T, name string, b []byte) {
	t.Helper()
	file := filepath.Join("testdata", "codec", name+".golden")
	text := hex.EncodeToString(b[:3]) + " " + string(b[3:]) + "\n"
	if *update {
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), text); diff != "" {
		t.Errorf("%s: the encoding changed, so entries already on disk would be misread\n%s", name, diff)
	}
}

// TestGoldenBytes checks that the encoding of every kind of entry, and of a snapshot, does not change.
func TestGoldenBytes(t *testing.T) {
	kinds := map[byte]bool{}
	for _, cmd := range sampleCommands(t) {
		e := state.Entry{At: 1700000000123, Cmd: cmd}
		b, err := state.Encode(e)
		if err != nil {
			t.Fatal(err)
		}
		kinds[b[2]] = true
		checkGolden(t, fmt.Sprintf("%02d_%s", b[2], strings.TrimPrefix(typeName(cmd), "state.")), b)
		got, err := state.Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(e, got, cmp.Comparer(equalPrefix)); diff != "" {
			t.Errorf("%T: %s", cmd, diff)
		}
	}
	if len(kinds) != state.NewestKind {
		t.Errorf("the test covers %d command kinds, want %d", len(kinds), state.NewestKind)
	}
	b, err := state.EncodeState(sampleState(t))
	if err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "state", b)
}

// TestEncodeRejectsUnregisteredType checks that a type missing from the command table cannot be encoded. In the
// log, it would stop every node.
func TestEncodeRejectsUnregisteredType(t *testing.T) {
	if b, err := state.Encode(state.Entry{Cmd: &state.NoteCmd{}}); err == nil {
		t.Errorf("Encode of an unregistered type = %x, want an error", b)
	}
}

// TestPreWatchdogBytesRoundTrip checks that entries and a snapshot written before watchdog support still
// decode, and encode to the same bytes.
func TestPreWatchdogBytesRoundTrip(t *testing.T) {
	files, err := filepath.Glob("testdata/codec/before_watchdog/*.golden")
	if err != nil || len(files) != 4 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		head, err := hex.DecodeString(string(text[:6]))
		if err != nil {
			t.Fatal(err)
		}
		was := append(head, bytes.TrimSuffix(text[7:], []byte("\n"))...)
		var is []byte
		if was[2] == 0 {
			s, err := state.DecodeState(was)
			if err != nil {
				t.Fatal(err)
			}
			if is, err = state.EncodeState(s); err != nil {
				t.Fatal(err)
			}
		} else {
			e, err := state.Decode(was)
			if err != nil {
				t.Fatal(err)
			}
			if c, ok := e.Cmd.(state.ConfigSet); ok && state.CheckConfig(&c.Config) != nil {
				t.Error("a previously valid configuration is now rejected, so nodes would apply the Raft log differently")
			}
			if is, err = state.Encode(e); err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(was, is) {
			t.Errorf("%s changed in a round trip (before, after):\n%s\n%s", file, was, is)
		}
	}
}

// TestDecodeRefuses checks that malformed, unknown and oversized entries and snapshots are rejected instead of
// being partly decoded.
func TestDecodeRefuses(t *testing.T) {
	for name, in := range map[string]string{
		"nothing":             "",
		"two bytes":           "P\x01",
		"another magic":       "Q\x01\x11{\"at\":1,\"cmd\":{}}",
		"a newer format":      "P\x02\x15{\"at\":1,\"cmd\":{\"group\":\"web\",\"operator\":\"\"}}",
		"kind zero":           "P\x01\x00{\"at\":1,\"cmd\":{}}",
		"an unknown kind":     "P\x01\xee{\"at\":1,\"cmd\":{}}",
		"no body":             "P\x01\x15",
		"a null body":         "P\x01\x15null",
		"no command":          "P\x01\x15{\"at\":1}",
		"a null command":      "P\x01\x15{\"at\":1,\"cmd\":null}",
		"a text as a command": "P\x01\x15{\"at\":1,\"cmd\":\"x\"}",
		"an unknown field":    "P\x01\x15{\"at\":1,\"cmd\":{\"group\":\"web\",\"force\":true}}",
		"an unknown wrapping": "P\x01\x15{\"at\":1,\"cmd\":{\"group\":\"web\"},\"by\":1}",
		"trailing bytes":      "P\x01\x15{\"at\":1,\"cmd\":{\"group\":\"web\"}}x",
		"two entries":         "P\x01\x15{\"at\":1,\"cmd\":{\"group\":\"web\"}}{}",
		"half an entry":       "P\x01\x15{\"at\":1,\"cmd\":{\"group\":",
		"a negative index":    "P\x01\x0b{\"at\":1,\"cmd\":{\"group\":\"web\",\"revision\":-1}}",
		"too much":            "P\x01\x15" + strings.Repeat(" ", state.MaxEntry),
	} {
		if e, err := state.Decode([]byte(in)); err == nil {
			t.Errorf("%s: Decode = %#v, want an error", name, e)
		}
	}
	if _, err := state.Encode(state.Entry{}); err == nil {
		t.Error("an entry without a command was encoded")
	}
	if _, err := state.Encode(state.Entry{Cmd: state.NoteCmd{Text: strings.Repeat("x", state.MaxEntry)}}); err == nil {
		t.Error("an entry that is too large was encoded")
	}
	for name, in := range map[string]string{
		"nothing": "", "an entry": "P\x01\x15{}", "a newer format": "P\x02\x00{}", "null": "P\x01\x00null",
		"an unknown field": "P\x01\x00{\"leader\":1}", "trailing bytes": "P\x01\x00{} x",
	} {
		if s, err := state.DecodeState([]byte(in)); err == nil {
			t.Errorf("%s: DecodeState = %#v, want an error", name, s)
		}
	}
}

// TestDigest checks that equal states have equal digests, and that different states do not.
func TestDigest(t *testing.T) {
	a, b := sampleState(t), sampleState(t)
	if a.Digest() != b.Digest() || len(a.Digest()) != 64 {
		t.Errorf("equal states have the digests %s and %s, want equal digests of 64 characters", a.Digest(), b.Digest())
	}
	b, _ = state.Apply(b, b.Index+1, state.Entry{Cmd: state.NoteCmd{}})
	if a.Digest() == b.Digest() {
		t.Error("different states have equal digests")
	}
	c, err := scenario.ParseConfig("node n1\n")
	if err != nil {
		t.Fatal(err)
	}
	x, _ := state.Apply(state.State{}, 1, state.Entry{Cmd: state.ConfigSet{Config: c}})
	if x.Digest() == (state.State{}).Digest() {
		t.Error("the digest does not cover the configuration")
	}
}

// TestBatchOrder checks that the order of the renewals in a LeaseTick does not affect the state.
func TestBatchOrder(t *testing.T) {
	s := sampleState(t)
	s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: state.NodeUp{Node: "n2", Boot: "b9", Session: 4}})
	a, b := state.Tick{Inc: s.Node("n1").Up, K: 5}, state.Tick{Inc: s.Node("n2").Up, K: 6}
	x, rx := state.Apply(s, s.Index+1, state.Entry{Cmd: state.LeaseTick{Ticks: []state.Tick{a, b}}})
	y, ry := state.Apply(s, s.Index+1, state.Entry{Cmd: state.LeaseTick{Ticks: []state.Tick{b, a}}})
	if x.Digest() != y.Digest() || len(rx.Accepted) != 2 || len(ry.Accepted) != 2 {
		t.Errorf("the two batch orders accepted %v and %v, want 2 ticks each and equal digests", rx.Accepted, ry.Accepted)
	}
}

func FuzzDecode(f *testing.F) {
	for _, cmd := range sampleCommands(f) {
		b, err := state.Encode(state.Entry{At: 1, Cmd: cmd})
		if err != nil {
			f.Fatal(err)
		}
		for _, variant := range []string{string(b), string(b) + " \n", string(b) + "{}", string(b[:len(b)-1])} {
			f.Add([]byte(variant))
		}
	}
	s := sampleState(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := state.Decode(b)
		var reused state.Decoder
		for range 3 {
			if got, gotErr := reused.Decode(b); !reflect.DeepEqual(got, e) || (gotErr == nil) != (err == nil) {
				t.Fatalf("a reused decoder returned %v, %v, and a new one %v, %v", got, gotErr, e, err)
			}
		}
		if err != nil {
			return
		}
		once, err := state.Encode(e)
		if err != nil {
			return // Escaping made the entry exceed the size limit.
		}
		again, err := state.Decode(once)
		if err != nil {
			t.Fatal(err)
		}
		if twice, err := state.Encode(again); err != nil || !bytes.Equal(once, twice) {
			t.Fatalf("the encoding is not stable: first %q, then %q (%v)", once, twice, err)
		}
		next, _ := state.Apply(s, s.Index+1, e)
		for _, v := range append(state.Check(next), state.CheckStep(s, next, e.Cmd)...) {
			t.Fatalf("%s: %s", v.Rule, v.Text)
		}
	})
}

func FuzzDecodeState(f *testing.F) {
	b, err := state.EncodeState(sampleState(f))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte("P\x01\x00{}"))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := state.DecodeState(b)
		if err != nil {
			return
		}
		_ = state.Check(s) // Check must not panic on any decodable state.
		once, err := state.EncodeState(s)
		if err != nil {
			t.Fatal(err)
		}
		again, err := state.DecodeState(once)
		if err != nil {
			t.Fatal(err)
		}
		if again.Digest() != s.Digest() {
			t.Fatal("a snapshot changes the digest")
		}
	})
}
