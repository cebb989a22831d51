package decide

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"
)

// TestNext changes one thing at a time in a situation in which the first seed would found the cluster.
func TestNext(t *testing.T) {
	a, b, c, d := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("192.0.2.4")
	terms := Terms{Cluster: "prod", Seeds: []netip.Addr{a, b, c}}
	promise, promiseToB := Promise{ID: "x", Founder: a, Terms: terms}, Promise{ID: "y", Founder: b, Terms: terms}
	member := func(from netip.Addr, id, founding string) Answer {
		return Answer{From: from, Member: &Member{Cluster: "prod", ClusterID: id, Founding: founding, HasLeader: true}}
	}
	silent := Answer{From: b, Problem: "is silent"}
	for _, tc := range []struct {
		name   string
		change func(m *Machine, answers []Answer)
		want   Action // Reasons holds words that the first reason must contain
	}{
		{"unanimous", func(*Machine, []Answer) {}, Action{Step: Found}},
		{"proposal", func(m *Machine, _ []Answer) { m.Promise = Promise{} }, Action{Step: Store, Promise: Promise{ID: "new", Founder: a, Terms: terms}}},
		{"silent seed", func(_ *Machine, x []Answer) { x[0] = silent }, wait("192.0.2.2 is silent")},
		{"node that refuses the secret", func(_ *Machine, x []Answer) {
			x[0], x[1] = silent, Answer{From: c, Problem: "refuses the secret", IsNode: true}
		}, wait("192.0.2.3 refuses the secret")},
		{"missing promise", func(_ *Machine, x []Answer) { x[1].Blank.Promise = Promise{} }, wait("192.0.2.3 has not agreed")},
		{"short watch", func(_ *Machine, x []Answer) { x[1].Blank.Watched = false }, wait("192.0.2.3 has not agreed")},
		{"own short watch", func(m *Machine, _ []Answer) { m.Watched = false }, wait("192.0.2.1 has not agreed")},
		{"survivor", func(_ *Machine, x []Answer) { x[1].Blank.Heard = d }, wait("heartbeats from 192.0.2.4")},
		{"own survivor", func(m *Machine, _ []Answer) { m.Heard = d }, wait("heartbeats from 192.0.2.4")},
		{"other cluster name", func(_ *Machine, x []Answer) { x[0].Blank.Terms.Cluster = "test" }, wait("'cluster: test'")},
		{"other seeds", func(_ *Machine, x []Answer) { x[0].Blank.Terms.Seeds = []netip.Addr{a, b, d} }, wait("192.0.2.4")},
		{"other witness", func(_ *Machine, x []Answer) { x[0].Blank.Terms.Witness = "w" }, wait("'witness'")},
		{"one machine at two addresses", func(_ *Machine, x []Answer) { x[1].Blank = x[0].Blank }, wait("same machine")},
		{"clones", func(m *Machine, x []Answer) { x[1].Blank.Name = m.Name }, wait("both named")},
		{"not a seed", func(m *Machine, _ []Answer) { m.Seed, m.Promise = netip.Addr{}, Promise{} }, wait("none of the seed addresses")},
		{"edited file", func(m *Machine, _ []Answer) { m.Terms.Cluster = "test" }, Action{Step: Store}},
		{"founder became a witness", func(m *Machine, _ []Answer) { m.IsWitness = true }, Action{Step: Store}},
		{"witness follows", func(m *Machine, x []Answer) { m.IsWitness, m.Promise, x[0].Blank.Promise = true, Promise{}, promiseToB }, Action{Step: Store, Promise: promiseToB}},
		{"only witnesses", func(m *Machine, x []Answer) {
			m.IsWitness, x[0].Blank.IsWitness, x[1].Blank.IsWitness = true, true, true
		}, wait("role member")},
		{"founder gives up", func(_ *Machine, x []Answer) { x[1] = member(c, "1", "z") }, Action{Step: Store}},
		{"join", func(m *Machine, x []Answer) { m.Promise, x[0], x[1] = Promise{}, silent, member(c, "1", "z") }, Action{Step: Join, Members: []netip.Addr{c}}},
		{"join as promised", func(m *Machine, x []Answer) { m.Promise, x[0], x[1] = promiseToB, silent, member(c, "1", "y") }, Action{Step: Join, Members: []netip.Addr{c}}},
		{"bound to a silent founder", func(m *Machine, x []Answer) { m.Promise, x[0], x[1] = promiseToB, silent, member(c, "1", "z") }, wait("has promised")},
		{"released by the founder", func(m *Machine, x []Answer) { m.Promise, x[0] = promiseToB, member(b, "1", "z") }, Action{Step: Store}},
		{"two clusters", func(_ *Machine, x []Answer) { x[0], x[1] = member(b, "1", "x"), member(c, "2", "x") }, wait("different clusters")},
		{"cluster of another name", func(_ *Machine, x []Answer) { x[0] = member(b, "1", "x"); x[0].Member.Cluster = "test" }, wait("cluster test")},
		{"no leader", func(_ *Machine, x []Answer) { x[0] = member(b, "1", "x"); x[0].Member.HasLeader = false }, wait("no leader")},
		{"no leader in a configured cluster", func(_ *Machine, x []Answer) {
			x[0] = member(b, "1", "x")
			x[0].Member.HasLeader, x[0].Member.Configured = false, true
		}, wait("disaster-recovery.md")},
	} {
		blank := func(seed netip.Addr) *Machine {
			return &Machine{Terms: terms, Seed: seed, Name: seed.String(), Promise: promise, Watched: true}
		}
		m, answers := blank(a), []Answer{{From: b, Blank: blank(b)}, {From: c, Blank: blank(c)}}
		tc.change(m, answers)
		got := Next(*m, answers, "new")
		if len(got.Reasons) == 1 && len(tc.want.Reasons) == 1 && strings.Contains(got.Reasons[0], tc.want.Reasons[0]) {
			got.Reasons = tc.want.Reasons
		}
		if !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: got %+v, want %+v", tc.name, got, tc.want)
		}
	}
}
