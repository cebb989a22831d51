package drbd

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/drbdtool"
)

// Shortened output of drbd-utils 9.22. The output for DRBD 9 was derived from the source code.
const (
	events84 = `exists resource name:r0 role:Primary suspended:no write-ordering:flush
exists connection name:r0 peer-node-id:0 conn-name:peer connection:Connected role:Secondary congested:no
exists device name:r0 volume:0 minor:0 disk:UpToDate size:24536 read:0 written:0
exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 replication:Established peer-disk:UpToDate resync-suspended:no out-of-sync:0
exists -
`
	events9 = `exists resource name:r0 role:Primary suspended:fencing force-io-failures:no may_promote:no promotion_score:10102
exists connection name:r0 peer-node-id:1 conn-name:b.example connection:Connected role:Secondary
exists connection name:r0 peer-node-id:2 conn-name:c connection:Connecting role:Unknown
exists device name:r0 volume:0 minor:0 backing_dev:/dev/vdc disk:UpToDate client:no quorum:yes
exists device name:r0 volume:1 minor:7 backing_dev:/dev/vdd disk:UpToDate client:no quorum:yes
exists peer-device name:r0 peer-node-id:1 conn-name:b.example volume:0 replication:Established peer-disk:UpToDate peer-client:no
exists peer-device name:r0 peer-node-id:1 conn-name:b.example volume:1 replication:VerifyS peer-disk:UpToDate peer-client:no done:3.50
exists path name:r0 peer-node-id:1 conn-name:b.example local:ipv4:10.0.0.1:7789 peer:ipv4:10.0.0.2:7789 established:yes
exists peer-device name:r0 peer-node-id:2 conn-name:c volume:0 replication:Off peer-disk:DUnknown out-of-sync:8
exists peer-device name:r0 peer-node-id:2 conn-name:c volume:1 replication:Off peer-disk:DUnknown out-of-sync:4
exists -
`
	configXML = `<resource name="r0" conf-file-line="/etc/drbd.conf:6">
    <host name="a">
    </host>
    <host name="b.example">
    </host>
    <section name="disk">
        <option name="fencing" value="resource-and-stonith"/>
    </section>
    <section name="handlers">
        <option name="fence-peer" value="/usr/bin/picket drbd fence-peer"/>
        <option name="split-brain" value="mail root < /dev/null && true"/>
    </section>
</resource>
`
)

// snapshotFromEvents returns the snapshot of node a in a group with node b, with both in the in-sync set.
// change lists old and new strings to replace in events.
func snapshotFromEvents(t *testing.T, events string, change ...string) snapshot {
	t.Helper()
	st, err := parseStatus("r0", strings.NewReplacer(change...).Replace(events))
	if err != nil {
		t.Fatal(err)
	}
	return snapshot{status: st, conf: parseConfig(configXML), name: "r0", view: resources.View{
		Self: "a", Founded: true, Version: 9,
		Nodes:      []resources.Peer{{Name: "a", Complete: true}, {Name: "b", Complete: true}},
		Attributes: []state.Attribute{{Node: "b", Name: hostAttribute, Value: "b.example"}},
	}}
}

// disconnectedSecondary returns the snapshot of a secondary that has no connection and the given disk state.
func disconnectedSecondary(t *testing.T, disk string) snapshot {
	return snapshotFromEvents(t, events84, "role:Primary", "role:Secondary", "Connected", "Connecting", "Established", "Off",
		"peer-disk:UpToDate", "peer-disk:DUnknown", " disk:UpToDate", " disk:"+disk)
}

func TestParseStatus(t *testing.T) {
	s := snapshotFromEvents(t, events9)
	if !s.primary || !s.suspendedForFencing || s.suspendedByUser || s.disk != diskUpToDate || !slices.Equal(s.minors, []string{"0", "7"}) ||
		len(s.links) != 2 || !s.links[0].isInSync() || s.links[1].isInSync() || s.links[1].outOfSyncBytes != 12<<10 {
		t.Errorf("%+v", s.status)
	}
	if s := snapshotFromEvents(t, events9, "vdd disk:UpToDate", "vdd disk:Failed"); s.disk != diskDiskless {
		t.Errorf("disk state with one failed volume = %s, want diskless", s.disk)
	}
	if s, err := parseStatus("r1", events84); err != nil || s.up {
		t.Errorf("parseStatus for a resource that is not in the output = %+v, %v; want not up and no error", s, err)
	}
	if _, err := parseStatus("r0", strings.TrimSuffix(events84, "exists -\n")); err == nil {
		t.Error("parseStatus accepted truncated output")
	}
}

func TestParseOrigin(t *testing.T) {
	primary, _ := parseCurrentUUIDs("5C7A0F3B9D2E4A11:0000000000000000:0000000000000004:0000000000000000:1:1:1:1:0:0:0\n")
	secondary, _ := parseCurrentUUIDs(strings.Repeat("5C7A0F3B9D2E4A10:0000000000000000:0:0:1:1:0:1:0:0:0:0:0:0:0:1\n", 2))
	if primary == "" || primary != secondary {
		t.Errorf("the same data has the origin %q on the primary and %q on the secondary, want equal and non-empty", primary, secondary)
	}
	if _, err := parseCurrentUUIDs("No valid meta data found\n"); err == nil {
		t.Error("parseCurrentUUIDs accepted an error message as a UUID")
	}
}

// TestUnsafeConfig checks that each setting that could lose writes is rejected with its remedy.
func TestUnsafeConfig(t *testing.T) {
	with := func(line string) string { return configXML + "<" + line + ">\n" }
	for text, want := range map[string]string{
		configXML: "",
		with(`option name="after-sb-1pri" value="discard-secondary"/`):                           "",
		strings.Replace(configXML, "/usr/bin/picket drbd", "/usr/lib/drbd/crm-fence-peer.sh", 1): `fence-peer "/bin/picket drbd fence-peer";`,
		strings.Replace(configXML, `drbd fence-peer"`, `drbd fence-peer; exit 4"`, 1):            "fence-peer",
		with(`option name="fencing" value="resource-only"/`):                                     "disk { fencing resource-and-stonith; }",
		with(`option name="protocol" value="A"/`):                                                "protocol C",
		with(`option name="allow-two-primaries"/`):                                               "allow-two-primaries",
		with(`option name="become-primary-on" value="a"/`):                                       "become-primary-on",
		with(`option name="after-sb-0pri" value="discard-younger-primary"/`):                     "after-sb-0pri",
		with(`option name="after-resync-target" value="/usr/lib/drbd/crm-unfence-peer.9.sh"/`):   "after-resync-target",
		with(`host floating="1"`):                                                                "floating",
	} {
		if err := parseConfig(text).checkSafety("r0", false, "/bin/picket"); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
	if err := parseConfig(configXML).checkSafety("r0", true, "picket"); err == nil || !strings.Contains(err.Error(), "auto-promote no") {
		t.Errorf("checkSafety with DRBD 9 auto-promote enabled = %v, want an error that suggests auto-promote no", err)
	}
}

// TestReplicaStatus checks the reported state, and whether a promotion is forced, for combinations of disk
// state and view.
func TestReplicaStatus(t *testing.T) {
	accepted := func(s *snapshot) { s.view.Accepted = s.view.Version }
	for _, c := range []struct {
		name, disk string
		change     func(*snapshot)
		want       state.CopyState
		forced     bool
	}{
		{"after the death of the primary", diskUpToDate, func(*snapshot) {}, state.CopyReady, false},
		{"after a boot", diskConsistent, func(s *snapshot) { s.justRaised = true }, state.CopyBusy, false},
		{"the peer stays away", diskConsistent, func(*snapshot) {}, state.CopyReady, false},
		{"outdated before the log has heard", diskOutdated, func(*snapshot) {}, state.CopyLost, false},
		{"outdated and out", diskOutdated, func(s *snapshot) { s.view.Nodes[0].Complete = false }, state.CopyBusy, false},
		{"outdated and accepted", diskOutdated, accepted, state.CopyReady, true},
		{"accepted long ago", diskOutdated, func(s *snapshot) { s.view.Accepted = 3 }, state.CopyLost, false},
		{"another node was accepted", diskOutdated, func(s *snapshot) { accepted(s); s.view.Nodes[0].Complete = false }, state.CopyBusy, false},
		{"fresh and accepted", diskInconsistent, func(s *snapshot) { accepted(s); s.origin = justCreatedUUID }, state.CopyReady, true},
		{"half resynchronized and accepted", diskInconsistent, func(s *snapshot) { accepted(s); s.origin = "5C7A0F3B9D2E4A10" }, state.CopyLost, false},
		{"no disk", diskDiskless, accepted, state.CopyLost, false},
		{"no disk before the first grant", diskDiskless, func(s *snapshot) { s.view.Founded = false }, state.CopyFailed, false},
	} {
		s := disconnectedSecondary(t, c.disk)
		c.change(&s)
		if got := s.replicaStatus(); got.Is != c.want || s.needsForcedPromotion() != c.forced || got.Origin != "" {
			t.Errorf("%s: %+v, forced %t", c.name, got, s.needsForcedPromotion())
		}
	}
	s := snapshotFromEvents(t, events84, "role:Primary", "role:Secondary", "Established", "SyncTarget", " disk:UpToDate", " disk:Inconsistent", "sync:0", "sync:20480")
	s.view.Nodes[0].Complete = false
	if c := s.replicaStatus(); c.Is != state.CopyBusy || c.Progress != "20 MiB remaining" {
		t.Errorf("status of a resync target = %+v, want busy with 20 MiB remaining", c)
	}
}

// TestMayDiscardData checks that each condition for discarding data in a split brain is necessary.
func TestMayDiscardData(t *testing.T) {
	for name, modify := range map[string]func(me, owner *resources.Peer){
		"":                         func(_, _ *resources.Peer) {},
		"it is in the set":         func(me, _ *resources.Peer) { me.Complete = true },
		"it never was":             func(me, _ *resources.Peer) { me.Behind.At = 0 },
		"it has joined again":      func(me, _ *resources.Peer) { me.Behind.Rejoined = true },
		"the owner is gone":        func(_, o *resources.Peer) { o.Up = false },
		"the owner is no primary":  func(_, o *resources.Peer) { o.Copy.Primary = false },
		"the owner has lost its":   func(_, o *resources.Peer) { o.Copy.Is = state.CopyLost },
		"the owner is out as well": func(_, o *resources.Peer) { o.Complete = false },
	} {
		s := disconnectedSecondary(t, diskUpToDate)
		s.view.Owner, s.view.Nodes = "b", []resources.Peer{
			{Name: "a", Behind: state.OutOfSyncNode{At: 1}},
			{Name: "b", Up: true, Complete: true, Copy: state.Copy{Is: state.CopyReady, Primary: true}},
		}
		if modify(&s.view.Nodes[0], &s.view.Nodes[1]); s.mayDiscardData() != (name == "") {
			t.Errorf("%q: mayDiscardData() = %t, want the opposite", name, s.mayDiscardData())
		}
	}
}

// fakeCluster records each Exclude as "-NODE" and each Include as "+NODE".
type fakeCluster struct {
	resources.Cluster
	calls   []string
	refusal error
	accepts int // number of exclusions that succeed before the refusal
}

func (l *fakeCluster) Exclude(_ context.Context, n ids.Node, _ string, _ int64) error {
	l.calls = append(l.calls, "-"+string(n))
	if len(l.calls) <= l.accepts {
		return nil
	}
	return l.refusal
}

func (l *fakeCluster) Include(_ context.Context, n ids.Node, _ resources.View) error {
	l.calls = append(l.calls, "+"+string(n))
	return l.refusal
}

// TestUpdateInSyncSet checks that a peer enters and leaves the in-sync set according to the primary's status.
func TestUpdateInSyncSet(t *testing.T) {
	for _, c := range []struct {
		name   string
		in     bool
		change []string
		want   string
	}{
		{"all is well", true, nil, ""},
		{"caught up", false, nil, "+b"},
		{"catching up", false, []string{"Established", "SyncSource", "peer-disk:UpToDate", "peer-disk:Inconsistent"}, ""},
		{"left in order", true, []string{"Connected", "Connecting", "peer-disk:UpToDate", "peer-disk:Outdated"}, "-b"},
		{"lost its disk", true, []string{"peer-disk:UpToDate", "peer-disk:Diskless"}, "-b"},
		{"left behind", true, []string{"Established", "Ahead"}, "-b"},
		{"nobody has data", true, []string{"Connected", "Connecting", " disk:UpToDate", " disk:Diskless"}, ""},
	} {
		s, log := snapshotFromEvents(t, events84, c.change...), &fakeCluster{}
		s.view.Nodes[1].Complete = c.in
		_ = (&replica{cluster: log, appliedConfig: configXML}).updateInSyncSet(t.Context(), s)
		if got := strings.Join(log.calls, " "); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestPrimaryReturnsToTheSet(t *testing.T) {
	for _, c := range []struct {
		disk string
		want string
	}{{"UpToDate", "+a"}, {"Inconsistent", ""}} {
		s, log := snapshotFromEvents(t, events84, " disk:UpToDate", " disk:"+c.disk), &fakeCluster{}
		s.view.Nodes[0].Complete, s.view.Nodes[1].Complete = false, true
		_ = (&replica{cluster: log, appliedConfig: configXML}).updateInSyncSet(t.Context(), s)
		if got := strings.Join(log.calls, " "); got != c.want {
			t.Errorf("disk %s: calls = %q, want %q", c.disk, got, c.want)
		}
	}
}

// TestSuspendedWritesWaitForTheLog checks that writes stay suspended until an entry is committed, even if the
// view already shows the lost peer outside the in-sync set.
func TestSuspendedWritesWaitForTheLog(t *testing.T) {
	s, log := snapshotFromEvents(t, events9), &fakeCluster{refusal: errors.New("no leader")}
	s.conf.hosts, s.view.Nodes = append(s.conf.hosts, "c"), append(s.view.Nodes, resources.Peer{Name: "c"})
	if err := longSuspendedPrimary(log).updateInSyncSet(t.Context(), s); err != log.refusal || !slices.Equal(log.calls, []string{"-c"}) {
		t.Errorf("%v after %q", err, log.calls)
	}
}

// TestConnectedPeersLeaveTheSetBeforeWritesResume checks that writes do not resume while the connected peer b
// is in the in-sync set. b may be lost after the status was read, while the exclusion of c waits for the log.
func TestConnectedPeersLeaveTheSetBeforeWritesResume(t *testing.T) {
	s, log := snapshotFromEvents(t, events9), &fakeCluster{refusal: errors.New("no leader"), accepts: 1}
	s.conf.hosts, s.view.Nodes = append(s.conf.hosts, "c"), append(s.view.Nodes, resources.Peer{Name: "c", Complete: true})
	r := longSuspendedPrimary(log)
	if err := r.updateInSyncSet(t.Context(), s); err != log.refusal || !slices.Equal(log.calls, []string{"-c", "-b"}) {
		t.Errorf("got %v after %q, want the refusal after -c -b", err, log.calls)
	}
	log.calls, log.refusal = nil, nil
	s.suspendedForFencing, s.view.Nodes[1].Complete, s.view.Nodes[2].Complete = false, false, false
	if err := r.updateInSyncSet(t.Context(), s); err != nil || !slices.Equal(log.calls, []string{"+b"}) {
		t.Errorf("after writes resume: got %v after %q, want +b", err, log.calls)
	}

	// A peer that is lost before it returns to the set has to meet the usual conditions again.
	r.configErr, log.calls = errors.New("protocol A"), nil
	for _, connection := range []string{"Connecting", "Connected"} {
		s.links[0].connection = connection
		if err := r.updateInSyncSet(t.Context(), s); err != nil || len(log.calls) > 0 {
			t.Errorf("with an unsafe configuration and the peer %s: got %v after %q, want no error and no calls", connection, err, log.calls)
		}
	}
}

// longSuspendedPrimary returns a primary whose fence-peer handler has already had its time to resume writes.
func longSuspendedPrimary(log *fakeCluster) *replica {
	return &replica{cluster: log, suspendedSince: time.Now().Add(-commitTimeout), excludedForResume: map[ids.Node]bool{}}
}

func TestConnectedPeersStayWhileTheHandlerWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log := snapshotFromEvents(t, events9), &fakeCluster{}
		s.conf.hosts, s.view.Nodes = append(s.conf.hosts, "c"), append(s.view.Nodes, resources.Peer{Name: "c", Complete: true})
		if err := (&replica{cluster: log}).updateInSyncSet(t.Context(), s); err != nil || !slices.Equal(log.calls, []string{"-c"}) {
			t.Errorf("got %v after %q, want only -c", err, log.calls)
		}
	})
}

func TestQuorumSettings(t *testing.T) {
	for _, c := range []struct {
		hosts         int
		option, value string
		warns         bool
	}{
		{2, "quorum", "off", false},
		{2, "quorum", "1", false},
		{2, "quorum", "majority", true},
		{2, "quorum", "2", true},
		{2, "quorum-minimum-redundancy", "2", true},
		{3, "quorum", "majority", false},
		{3, "quorum", "all", true},
		{3, "quorum-minimum-redundancy", "2", false},
	} {
		s := snapshotFromEvents(t, events84)
		s.conf = parseConfig(configXML + strings.Repeat("<host name=\"c\">\n", c.hosts-2) + `<option name="` + c.option + `" value="` + c.value + `"/>`)
		got := s.replicaStatus()
		if got.Is != state.CopyReady || strings.Contains(got.Why, c.option+" off") != c.warns {
			t.Errorf("%s %s with %d hosts: %+v", c.option, c.value, c.hosts, got)
		}
	}
}

// TestLostQuorum checks that a replica is reported as busy without DRBD's own quorum, because DRBD then allows
// neither writes nor a promotion.
func TestLostQuorum(t *testing.T) {
	for _, role := range []string{"Primary", "Secondary"} {
		s := snapshotFromEvents(t, events9, "role:Primary suspended:fencing", "role:"+role+" suspended:quorum", "vdd disk:UpToDate client:no quorum:yes", "vdd disk:UpToDate client:no quorum:no")
		if got := s.replicaStatus(); got.Is != state.CopyBusy || !strings.Contains(got.Why, "quorum") {
			t.Errorf("%s: %+v", role, got)
		}
	}
}

func TestDevicesInSysfs(t *testing.T) {
	if err := checkNoDevices(fstest.MapFS{"sda/dev": {}}); err != nil {
		t.Errorf("checkNoDevices without a DRBD device = %v, want nil", err)
	}
	if err := checkNoDevices(fstest.MapFS{"drbd0/dev": {}}); !errors.Is(err, drbdtool.ErrNotInstalled) {
		t.Errorf("checkNoDevices with a DRBD device of unknown role = %v, want drbdtool.ErrNotInstalled", err)
	}
}
