package ocf

import (
	"encoding/json"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// TestRedisWithAnOldDump compares a primary with a replica outside the in-sync set that has followed the promotion from A to B.
func TestRedisWithAnOldDump(t *testing.T) {
	at := func(id, offset, previous, branch string) position {
		return redisPosition(record{"master_replid": id, "master_repl_offset": offset, "master_replid2": previous, "second_repl_offset": branch, "db0": "keys=1"})
	}
	replica := at("B", "900", "A", "201")
	for name, c := range map[string]struct {
		own, other position
		lacks      bool
	}{
		"a dump from before the promotion, loaded as a replica": {at("A", "100", "0", "-1"), replica, true},
		"a dump from before the promotion, loaded as a primary": {at("C", "100", "A", "101"), replica, true},
		"a dump from after the promotion, loaded as a primary":  {at("C", "500", "B", "501"), replica, true},
		"a current dump":                     {at("B", "900", "A", "201"), replica, false},
		"a former primary that has diverged": {at("B", "300", "A", "201"), at("A", "700", "0", "-1"), false},
	} {
		if got := (redisServer{}).lacks(c.own, c.other, false); got != c.lacks {
			t.Errorf("%s: lacks = %v", name, got)
		}
	}
}

// FuzzPositions checks that, whatever two nodes report, each does not lack the other's data.
func FuzzPositions(f *testing.F) {
	f.Add(`{"history":"A","offset":1}`, `{"history":"B","previous":"A","offset":2}`, false)
	f.Add(`{"empty":true}`, `{"file":3}`, true)
	f.Fuzz(func(t *testing.T, first, second string, inSync bool) {
		var a, b position
		if json.Unmarshal([]byte(first), &a) == nil && json.Unmarshal([]byte(second), &b) == nil &&
			(redisServer{}).lacks(a, b, inSync) && (redisServer{}).lacks(b, a, inSync) {
			t.Errorf("neither %+v nor %+v could be promoted", a, b)
		}
	})
}

// TestOutdatedDump checks which servers on node1 count as having gone back to before a promotion that began at offset 500 of history B.
func TestOutdatedDump(t *testing.T) {
	r := &replica{server: redisServer{}}
	for name, c := range map[string]struct {
		promoted, last ids.Node
		info           record
		want           bool
	}{
		"an old dump":                  {"node2", "node2", record{"master_replid": "A", "master_repl_offset": "100"}, true},
		"a dump of the former replica": {"node1", "node1", record{"master_replid": "B", "master_repl_offset": "400"}, true},
		"a current dump":               {"node1", "node1", record{"master_replid": "C", "master_repl_offset": "500"}, false},
		"a replica that has lagged":    {"node2", "node2", record{"master_replid": "B", "master_repl_offset": "400"}, false},
		"an append-only file":          {"node1", "node1", record{"master_replid": "X", "aof_enabled": "1"}, false},
		"another primary was adopted":  {"node2", "node1", record{"master_replid": "A", "master_repl_offset": "100"}, false},
	} {
		b := clusterView{View: resources.View{Self: "node1", Attributes: []state.Attribute{
			{Name: basePrefix, Value: encode(base{promotionID(c.promoted, 7), position{History: "B", Offset: 500}})},
			{Name: lastPrimaryPrefix, Value: encode(lastPrimary{Node: c.last})},
		}}}
		if got := r.hasOutdatedDump(b, redisPosition(c.info)); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
