package plan_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// clusterWithGroups returns the state of a three-node cluster that runs n groups with one virtual IP each.
func clusterWithGroups(t testing.TB, n int) state.State { return clusterWithAddresses(t, n, 1) }

// clusterWithAddresses returns the state of a three-node cluster that runs n groups with perGroup virtual IPs
// each.
func clusterWithAddresses(t testing.TB, n, perGroup int) state.State {
	t.Helper()
	var conf strings.Builder
	conf.WriteString("node n1 ipmi-1\nnode n2 ipmi-1\nnode n3 ipmi-1\n")
	lines := []string{"admit n1 member eth0=10.0.0.1", "mint a ttl=1800000000000", "admit n2 member eth0=10.0.0.2 tok=a", "mint b ttl=1800000000000", "admit n3 member eth0=10.0.0.3 tok=b", "up n1 boot=a uuid=1", "up n2 boot=b uuid=2", "up n3 boot=c uuid=3", "CONFIG"}
	for i := range n {
		fmt.Fprintf(&conf, "group g%03d n1,n2,n3 ip%d\n", i, i)
		lines = append(lines, fmt.Sprintf("grant g%03d n%d", i, 1+i%3), fmt.Sprintf("started g%03d", i))
	}
	s := scenario.NewState()
	for _, l := range lines {
		var cmd state.Command
		var err error
		if l == "CONFIG" {
			var c state.Config
			c, err = scenario.ParseConfig(conf.String())
			for i := range c.Groups {
				setAddresses(&c.Groups[i], i*perGroup, perGroup)
			}
			cmd = state.ConfigSet{Config: c}
		} else {
			cmd, err = scenario.ParseCommand(s, l)
		}
		if err != nil {
			t.Fatalf("%s: %v", l, err)
		}
		var r state.Result
		if s, r = state.Apply(s, s.Index+1, state.Entry{At: 1, Cmd: cmd}); !r.OK() {
			t.Fatalf("%s: %s", l, r.Refused)
		}
	}
	return s
}

// setAddresses replaces the group's resources with n virtual IPs, numbered from first.
func setAddresses(g *state.GroupConfig, first, n int) {
	template := g.Resources[0]
	g.Resources = nil
	for i := first; i < first+n; i++ {
		r, ip := template, *template.IP
		ip.Prefix = netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 9, byte(i / 250), byte(1 + i%250)}), 32)
		r.ID, r.IP = ids.Resource("ip:"+ip.Prefix.Addr().String()), &ip
		g.Resources = append(g.Resources, r)
	}
}

// BenchmarkThousandAddresses measures one step of a switchover with 1,000 virtual IPs in 20 groups: the
// leader's decision, and applying and checking the grant on each node.
func BenchmarkThousandAddresses(b *testing.B) {
	s := clusterWithAddresses(b, 20, 50)
	f, err := parseFacts(s, "self n3")
	if err != nil {
		b.Fatal(err)
	}
	next := func(line string) (state.State, state.Command) {
		cmd, err := scenario.ParseCommand(s, line)
		if err != nil {
			b.Fatal(err)
		}
		after, r := state.Apply(s, s.Index+1, state.Entry{At: 1, Cmd: cmd})
		if !r.OK() {
			b.Fatalf("%s: %s", line, r.Refused)
		}
		return after, cmd
	}
	s, _ = next("revoke g000")
	s, _ = next("released g000")
	after, grant := next("grant g000 n2")
	for name, f := range map[string]func(){
		"decide":      func() { plan.Decide(s, f) },
		"apply grant": func() { state.Apply(s, s.Index+1, state.Entry{At: 1, Cmd: grant}) },
		"check grant": func() { state.CheckStep(s, after, grant); state.Check(after) },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				f()
			}
		})
	}
}

// BenchmarkDecide measures one decision. The leader decides after every entry and up to 40 times a second, so
// this cost limits the number of groups in a cluster.
func BenchmarkDecide(b *testing.B) {
	for _, n := range []int{1, 50, 200} {
		s := clusterWithGroups(b, n)
		f, err := parseFacts(s, "self n3")
		if err != nil {
			b.Fatal(err)
		}
		b.Run(fmt.Sprintf("groups=%d", n), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if p := plan.Decide(s, f); len(p.Groups) != n {
					b.Fatal(len(p.Groups))
				}
			}
		})
	}
}

// clusterWithAntiColocation returns a cluster of n running groups to which a configuration has just been
// applied that keeps each group apart from all others.
func clusterWithAntiColocation(t testing.TB, n int) state.State {
	t.Helper()
	s := clusterWithGroups(t, n)
	c := s.Config
	c.Groups = slices.Clone(c.Groups)
	for i := range c.Groups {
		for j := range c.Groups {
			if i != j {
				c.Groups[i].Apart = append(c.Groups[i].Apart, c.Groups[j].Name)
			}
		}
	}
	s, r := state.Apply(s, s.Index+1, state.Entry{At: 1, Cmd: state.ConfigSet{Base: s.Revision, Config: c}})
	if !r.OK() {
		t.Fatal(r.Refused)
	}
	return s
}

// minDecisionTime returns the shortest of several decision times, because other load on the machine can only
// make a decision slower.
func minDecisionTime(t testing.TB, s state.State) time.Duration {
	t.Helper()
	f, err := parseFacts(s, "self n3")
	if err != nil {
		t.Fatal(err)
	}
	best := time.Hour
	for range 20 {
		began := time.Now()
		plan.Decide(s, f)
		best = min(best, time.Since(began))
	}
	return best
}

// BenchmarkApart reports how many times longer a decision on 80 groups takes if each is anti-colocated with all
// others.
func BenchmarkApart(b *testing.B) {
	alone, related := clusterWithGroups(b, 80), clusterWithAntiColocation(b, 80)
	ratio := 0.0
	for b.Loop() {
		ratio = float64(minDecisionTime(b, related)) / float64(minDecisionTime(b, alone))
	}
	b.ReportMetric(ratio, "times-unrelated")
}

// BenchmarkApply measures applying a lease renewal entry, and encoding and decoding a snapshot.
func BenchmarkApply(b *testing.B) {
	s := clusterWithGroups(b, 200)
	tick := state.Entry{At: 1, Cmd: state.LeaseTick{Ticks: []state.Tick{{Inc: s.Nodes[0].Up, K: 1 << 40}}}}
	b.Run("tick/groups=200", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			state.Apply(s, s.Index+1, tick)
		}
	})
	b.Run("snapshot/groups=200", func(b *testing.B) {
		size := 0
		for b.Loop() {
			raw, err := state.EncodeState(s)
			if err != nil {
				b.Fatal(err)
			}
			size = len(raw)
		}
		b.ReportMetric(float64(size), "bytes")
	})
	raw, err := state.EncodeState(s)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("restore/groups=200", func(b *testing.B) {
		for b.Loop() {
			if _, err := state.DecodeState(raw); err != nil {
				b.Fatal(err)
			}
		}
	})
}
