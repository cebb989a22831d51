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
)

// The output of drbd-utils 9.22, shortened. That for DRBD 9 is written from its source.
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
	dump = `<resource name="r0" conf-file-line="/etc/drbd.conf:6">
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

// sightOf is what node a sees in a group with b, both in the set, after pairs of words in the events were replaced.
func sightOf(t *testing.T, events string, change ...string) sight {
	t.Helper()
	st, err := parseStatus("r0", strings.NewReplacer(change...).Replace(events))
	if err != nil {
		t.Fatal(err)
	}
	return sight{status: st, conf: parseConfig(dump), name: "r0", view: resources.View{
		Self: "a", Founded: true, Version: 9,
		Nodes:      []resources.Peer{{Name: "a", Complete: true}, {Name: "b", Complete: true}},
		Attributes: []state.Attribute{{Node: "b", Name: hostAttribute, Value: "b.example"}},
	}}
}

// alone is a secondary without a connection.
func alone(t *testing.T, disk string) sight {
	return sightOf(t, events84, "role:Primary", "role:Secondary", "Connected", "Connecting", "Established", "Off",
		"peer-disk:UpToDate", "peer-disk:DUnknown", " disk:UpToDate", " disk:"+disk)
}

func TestStatus(t *testing.T) {
	s := sightOf(t, events9)
	if !s.primary || !s.frozen || s.held || s.disk != upToDate || !slices.Equal(s.minors, []string{"0", "7"}) ||
		len(s.links) != 2 || !s.links[0].current() || s.links[1].current() || s.links[1].behind != 12<<10 {
		t.Errorf("%+v", s.status)
	}
	if s := sightOf(t, events9, "vdd disk:UpToDate", "vdd disk:Failed"); s.disk != diskless {
		t.Errorf("with one failed volume the disk is %s", s.disk)
	}
	if s, err := parseStatus("r1", events84); err != nil || s.up {
		t.Errorf("another resource: %+v, %v", s, err)
	}
	if _, err := parseStatus("r0", strings.TrimSuffix(events84, "exists -\n")); err == nil {
		t.Error("output that was cut short is believed")
	}
}

func TestOrigin(t *testing.T) {
	primary, _ := parseOrigin("5C7A0F3B9D2E4A11:0000000000000000:0000000000000004:0000000000000000:1:1:1:1:0:0:0\n")
	secondary, _ := parseOrigin(strings.Repeat("5C7A0F3B9D2E4A10:0000000000000000:0:0:1:1:0:1:0:0:0:0:0:0:0:1\n", 2))
	if primary == "" || primary != secondary {
		t.Errorf("the same data is %q and %q", primary, secondary)
	}
	if _, err := parseOrigin("No valid meta data found\n"); err == nil {
		t.Error("a complaint is taken for a UUID")
	}
}

func TestUnsafeFiles(t *testing.T) {
	with := func(line string) string { return dump + "<" + line + ">\n" }
	for text, want := range map[string]string{
		dump: "",
		with(`option name="after-sb-1pri" value="discard-secondary"/`):                         "",
		strings.Replace(dump, "/usr/bin/picket drbd", "/usr/lib/drbd/crm-fence-peer.sh", 1):    `fence-peer "/bin/picket drbd fence-peer";`,
		strings.Replace(dump, `drbd fence-peer"`, `drbd fence-peer; exit 4"`, 1):               "fence-peer",
		with(`option name="fencing" value="resource-only"/`):                                   "disk { fencing resource-and-stonith; }",
		with(`option name="protocol" value="A"/`):                                              "protocol C",
		with(`option name="allow-two-primaries"/`):                                             "allow-two-primaries",
		with(`option name="become-primary-on" value="a"/`):                                     "become-primary-on",
		with(`option name="after-sb-0pri" value="discard-younger-primary"/`):                   "after-sb-0pri",
		with(`option name="after-resync-target" value="/usr/lib/drbd/crm-unfence-peer.9.sh"/`): "after-resync-target",
		with(`host floating="1"`):                                                              "floating",
	} {
		if err := parseConfig(text).check("r0", false, "/bin/picket"); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
	if err := parseConfig(dump).check("r0", true, "picket"); err == nil || !strings.Contains(err.Error(), "auto-promote no") {
		t.Errorf("DRBD 9 may promote by itself: %v", err)
	}
}

func TestWhoIsReady(t *testing.T) {
	accepted := func(s *sight) { s.view.Accepted = s.view.Version }
	for _, c := range []struct {
		name, disk string
		change     func(*sight)
		want       state.CopyState
		forced     bool
	}{
		{"after the death of the primary", upToDate, func(*sight) {}, state.CopyReady, false},
		{"after a boot", consistent, func(s *sight) { s.early = true }, state.CopyBusy, false},
		{"the peer stays away", consistent, func(*sight) {}, state.CopyReady, false},
		{"outdated before the log has heard", outdated, func(*sight) {}, state.CopyLost, false},
		{"outdated and out", outdated, func(s *sight) { s.view.Nodes[0].Complete = false }, state.CopyBusy, false},
		{"outdated and accepted", outdated, accepted, state.CopyReady, true},
		{"accepted long ago", outdated, func(s *sight) { s.view.Accepted = 3 }, state.CopyLost, false},
		{"another node was accepted", outdated, func(s *sight) { accepted(s); s.view.Nodes[0].Complete = false }, state.CopyBusy, false},
		{"fresh and accepted", inconsistent, func(s *sight) { accepted(s); s.origin = justCreated }, state.CopyReady, true},
		{"half resynchronized and accepted", inconsistent, func(s *sight) { accepted(s); s.origin = "5C7A0F3B9D2E4A10" }, state.CopyLost, false},
		{"no disk", diskless, accepted, state.CopyLost, false},
		{"no disk before the first grant", diskless, func(s *sight) { s.view.Founded = false }, state.CopyFailed, false},
	} {
		s := alone(t, c.disk)
		c.change(&s)
		if got := s.copy(); got.Is != c.want || s.forced() != c.forced || got.Origin != "" {
			t.Errorf("%s: %+v, forced %t", c.name, got, s.forced())
		}
	}
	s := sightOf(t, events84, "role:Primary", "role:Secondary", "Established", "SyncTarget", " disk:UpToDate", " disk:Inconsistent", "sync:0", "sync:20480")
	s.view.Nodes[0].Complete = false
	if c := s.copy(); c.Is != state.CopyBusy || c.Progress != "20 MiB remaining" {
		t.Errorf("the target of a resync: %+v", c)
	}
}

func TestWhoDiscards(t *testing.T) {
	for name, spoil := range map[string]func(me, owner *resources.Peer){
		"":                         func(_, _ *resources.Peer) {},
		"it is in the set":         func(me, _ *resources.Peer) { me.Complete = true },
		"it never was":             func(me, _ *resources.Peer) { me.Behind.At = 0 },
		"it has joined again":      func(me, _ *resources.Peer) { me.Behind.Rejoined = true },
		"the owner is gone":        func(_, o *resources.Peer) { o.Up = false },
		"the owner is no primary":  func(_, o *resources.Peer) { o.Copy.Primary = false },
		"the owner has lost its":   func(_, o *resources.Peer) { o.Copy.Is = state.CopyLost },
		"the owner is out as well": func(_, o *resources.Peer) { o.Complete = false },
	} {
		s := alone(t, upToDate)
		s.view.Owner, s.view.Nodes = "b", []resources.Peer{
			{Name: "a", Behind: state.OutOfSyncNode{At: 1}},
			{Name: "b", Up: true, Complete: true, Copy: state.Copy{Is: state.CopyReady, Primary: true}},
		}
		if spoil(&s.view.Nodes[0], &s.view.Nodes[1]); s.discards() != (name == "") {
			t.Errorf("%q: discards is %t", name, s.discards())
		}
	}
}

// ledger notes what is asked of the log.
type ledger struct {
	resources.Cluster
	said    []string
	refusal error
	accepts int // how many exclusions succeed before the refusal
}

func (l *ledger) Exclude(_ context.Context, n ids.Node, _ string, _ int64) error {
	l.said = append(l.said, "-"+string(n))
	if len(l.said) <= l.accepts {
		return nil
	}
	return l.refusal
}

func (l *ledger) Include(_ context.Context, n ids.Node, _ resources.View) error {
	l.said = append(l.said, "+"+string(n))
	return l.refusal
}

func TestTheSetFollowsThePrimary(t *testing.T) {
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
		s, log := sightOf(t, events84, c.change...), &ledger{}
		s.view.Nodes[1].Complete = c.in
		_ = (&replica{cluster: log, adjusted: dump}).keep(t.Context(), s)
		if got := strings.Join(log.said, " "); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestPrimaryReturnsToTheSet(t *testing.T) {
	for _, c := range []struct {
		disk   string
		format int
		want   string
	}{{"UpToDate", 9, "+a"}, {"Inconsistent", 9, ""}, {"UpToDate", 8, ""}} {
		s, log := sightOf(t, events84, " disk:UpToDate", " disk:"+c.disk), &ledger{}
		s.view.Nodes[0].Complete, s.view.Nodes[1].Complete, s.view.Format = false, true, c.format
		_ = (&replica{cluster: log, adjusted: dump}).keep(t.Context(), s)
		if got := strings.Join(log.said, " "); got != c.want {
			t.Errorf("a disk that is %s, in format %d: %q, want %q", c.disk, c.format, got, c.want)
		}
	}
}

// Writes stay suspended until the log has taken an entry, even where the view has the lost peer outside already.
func TestSuspendedWritesWaitForTheLog(t *testing.T) {
	s, log := sightOf(t, events9), &ledger{refusal: errors.New("no leader")}
	s.conf.hosts, s.view.Nodes = append(s.conf.hosts, "c"), append(s.view.Nodes, resources.Peer{Name: "c"})
	if err := longFrozen(log).keep(t.Context(), s); err != log.refusal || !slices.Equal(log.said, []string{"-c"}) {
		t.Errorf("%v after %q", err, log.said)
	}
}

// b is connected when the status is read, but it may be lost while the exclusion of c waits for the log. Writes must not
// resume while b is in the set.
func TestConnectedPeersLeaveTheSetBeforeWritesResume(t *testing.T) {
	s, log := sightOf(t, events9), &ledger{refusal: errors.New("no leader"), accepts: 1}
	s.conf.hosts, s.view.Nodes = append(s.conf.hosts, "c"), append(s.view.Nodes, resources.Peer{Name: "c", Complete: true})
	r := longFrozen(log)
	if err := r.keep(t.Context(), s); err != log.refusal || !slices.Equal(log.said, []string{"-c", "-b"}) {
		t.Errorf("got %v after %q, want the refusal after -c -b", err, log.said)
	}
	log.said, log.refusal = nil, nil
	s.frozen, s.view.Nodes[1].Complete, s.view.Nodes[2].Complete = false, false, false
	if err := r.keep(t.Context(), s); err != nil || !slices.Equal(log.said, []string{"+b"}) {
		t.Errorf("once writes go on: %v after %q, want +b", err, log.said)
	}

	// A peer that is lost before it returns to the set has to meet the usual conditions again.
	r.unsafe, log.said = errors.New("protocol A"), nil
	for _, connection := range []string{"Connecting", "Connected"} {
		s.links[0].connection = connection
		if err := r.keep(t.Context(), s); err != nil || len(log.said) > 0 {
			t.Errorf("with an unsafe configuration and the peer %s: %v after %q", connection, err, log.said)
		}
	}
}

// longFrozen returns a primary whose handler has had its time.
func longFrozen(log *ledger) *replica {
	return &replica{cluster: log, frozenSince: time.Now().Add(-logTimeout), setAside: map[ids.Node]bool{}}
}

func TestConnectedPeersStayWhileTheHandlerWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log := sightOf(t, events9), &ledger{}
		s.conf.hosts, s.view.Nodes = append(s.conf.hosts, "c"), append(s.view.Nodes, resources.Peer{Name: "c", Complete: true})
		if err := (&replica{cluster: log}).keep(t.Context(), s); err != nil || !slices.Equal(log.said, []string{"-c"}) {
			t.Errorf("got %v after %q, want only -c", err, log.said)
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
		s := sightOf(t, events84)
		s.conf = parseConfig(dump + strings.Repeat("<host name=\"c\">\n", c.hosts-2) + `<option name="` + c.option + `" value="` + c.value + `"/>`)
		got := s.copy()
		if got.Is != state.CopyReady || strings.Contains(got.Why, c.option+" off") != c.warns {
			t.Errorf("%s %s with %d hosts: %+v", c.option, c.value, c.hosts, got)
		}
	}
}

// DRBD neither writes nor allows a promotion without its quorum.
func TestLostQuorum(t *testing.T) {
	for _, role := range []string{"Primary", "Secondary"} {
		s := sightOf(t, events9, "role:Primary suspended:fencing", "role:"+role+" suspended:quorum", "vdd disk:UpToDate client:no quorum:yes", "vdd disk:UpToDate client:no quorum:no")
		if got := s.copy(); got.Is != state.CopyBusy || !strings.Contains(got.Why, "quorum") {
			t.Errorf("%s: %+v", role, got)
		}
	}
}

func TestDevicesInSysfs(t *testing.T) {
	if err := noDevices(fstest.MapFS{"sda/dev": {}}); err != nil {
		t.Errorf("without a DRBD device: %v", err)
	}
	if err := noDevices(fstest.MapFS{"drbd0/dev": {}}); !errors.Is(err, errNoTools) {
		t.Errorf("with a DRBD device whose role is unknown: %v", err)
	}
}
