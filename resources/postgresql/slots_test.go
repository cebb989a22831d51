package postgresql

import (
	"fmt"
	"maps"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

func (l slotLedger) with(changes []ledgerChange) slotLedger {
	l = maps.Clone(l)
	for _, c := range changes {
		if l[c.key] = c.entry; c.entry == (ledgerEntry{}) {
			delete(l, c.key)
		}
	}
	return l
}

func TestLedgerChanges(t *testing.T) {
	first, restarted, second := ledgerEntry{System: "1", Node: "a", Epoch: 1}, ledgerEntry{System: "1", Node: "a", Epoch: 2}, ledgerEntry{System: "1", Node: "b", Epoch: 2}
	plain := userSlots{{name: "s", logical: true}}
	for name, c := range map[string]struct {
		self      ledgerEntry
		slots     userSlots
		abandoned []string
		want      reason.Code
	}{
		"dropped":                {self: first},
		"restarted in place":     {self: restarted, slots: plain},
		"restored":               {self: restarted, want: reason.DatabaseSlotLost},
		"missing":                {self: second, want: reason.DatabaseSlotLost},
		"created again":          {self: second, slots: plain, want: reason.DatabaseSlotLost},
		"synchronized":           {self: second, slots: userSlots{{name: "s", logical: true, synced: true}}},
		"temporary":              {self: second, slots: userSlots{{name: "s", logical: true, synced: true, temporary: true}}, want: reason.DatabaseSlotLost},
		"physical on every node": {self: second, slots: userSlots{{name: "s"}}},
		"abandoned":              {self: second, slots: plain, abandoned: []string{"s"}, want: reason.DatabaseSlotStale},
		"another database":       {self: ledgerEntry{System: "2", Node: "b", Epoch: 2}},
	} {
		before := slotLedger{slotKey + "s": first}
		changes := before.changes(c.self, c.slots, c.abandoned)
		for written := range len(changes) + 1 { // The daemon may exit after any write.
			l := before.with(changes[:written])
			l = l.with(l.changes(c.self, c.slots, c.abandoned))
			if more := l.changes(c.self, c.slots, c.abandoned); l[noticeKey+"s"].Notice != c.want || len(more) > 0 {
				t.Errorf("%s, interrupted after %d writes: got %v and the further changes %v, want %q", name, written, l, more, c.want)
			}
		}
	}
}

func TestLedgerIsBounded(t *testing.T) {
	slots := userSlots{{name: "pg_1_sync_2_3"}}
	for i := range 2 * maxLedgerSlots {
		slots = append(slots, userSlot{name: fmt.Sprint("s", i)})
	}
	if c := (slotLedger{}).changes(ledgerEntry{System: "1"}, slots, nil); len(c) != maxLedgerSlots || c[0].key != slotKey+"s0" {
		t.Errorf("got %d changes, beginning with %v", len(c), c[0])
	}
}

func TestLogicalSettings(t *testing.T) {
	standby, primary := roleConfig{upstream: "host=a"}, roleConfig{slotStandbys: []ids.Node{"c", "b"}}
	withSlot := resources.View{Attributes: []state.Attribute{{Name: "/" + slotKey + "s", Value: `{"failover":true}`}}}
	for _, c := range []struct {
		version int
		own     string
		role    roleConfig
		view    resources.View
		want    string
	}{
		{16, "wal_level=logical", primary, resources.View{}, "map[]"},
		{17, "", primary, resources.View{}, "map[]"},
		{17, "", standby, resources.View{}, "map[]"},
		{17, "wal_level=logical", standby, resources.View{}, "map[primary_conninfo: dbname=postgres]"},
		{17, "wal_level=logical", standby, withSlot, "map[hot_standby_feedback:on primary_conninfo: dbname=postgres sync_replication_slots:on]"},
		{17, "wal_level=logical\nsync_replication_slots=false", standby, withSlot, "map[primary_conninfo: dbname=postgres]"},
		{17, "wal_level=logical\nsynchronized_standby_slots='remote, dr'", primary, resources.View{}, "map[synchronized_standby_slots:dr,picket_b,picket_c,remote]"},
	} {
		d, set := newDatabase(diskState{}, nil), settings{}
		d.Version, d.localSettings = c.version, settings{}.addFromText(c.own)
		if d.addLogicalSettings(set, c.view, c.role); fmt.Sprint(map[string]string(set)) != c.want {
			t.Errorf("%+v: got %v", c, set)
		}
	}
}

func TestLaggingSlots(t *testing.T) {
	slots := userSlots{
		{name: "near", retained: 80, limit: 100}, {name: "rising", retained: 60, limit: 100}, {name: "falling", retained: 60, limit: 100},
		{name: "recovered", retained: 40, limit: 100}, {name: "unlimited", retained: 500},
	}
	if got := fmt.Sprint(laggingSlots(slots, []string{"falling", "recovered"})); got != "[near falling]" {
		t.Errorf("got %s", got)
	}
}
