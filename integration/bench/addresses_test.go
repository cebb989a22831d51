//go:build integration && slow

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// These are the names of the parts that the benchmarks with many addresses report.
const (
	partAllAnswer      = "command or fault -> every address answers"
	partAllRunning     = "command or fault -> every group is reported as running"
	partMedianSilence  = "silence of one address, median"
	partLongestSilence = "silence of one address, longest"
)

// addressLayout is a number of virtual IPs and the number of groups that they are divided into.
type addressLayout struct {
	addresses, groups int
	expiry            bool // the groups have 'proof: expiry', and the nodes have no fence device
}

func (s addressLayout) String() string {
	if s.expiry {
		return fmt.Sprintf("%d-expiring-addresses-in-%d-groups", s.addresses, s.groups)
	}
	return fmt.Sprintf("%d-addresses-in-%d-groups", s.addresses, s.groups)
}

var addressLayouts = []addressLayout{{50, 1, false}, {50, 50, false}, {1000, 20, false}, {1000, 250, false}}

// baseClusterFile returns the lab's cluster configuration with the timing profile in -address-timing. Three
// nodes and a client of a thousand addresses keep one machine busy, and the fast profile would declare a node
// dead when it is not scheduled for half a second.
func (addressLayout) baseClusterFile(nodes []string) string {
	return cluster.WithTiming(cluster.ConfigText(nodes, "", ""), opt.addressTiming)
}

// observerInterval is the polling interval of the lab's own observers. At their default interval, they would
// use more CPU time than the client of all addresses.
const observerInterval = 50 * time.Millisecond

// clusterFile returns a cluster configuration with the layout's addresses. All groups start their resources in
// parallel and prefer the first node.
func (s addressLayout) clusterFile(nodes []string) string {
	var b strings.Builder
	base, proof := s.baseClusterFile(nodes), ""
	if s.expiry {
		proof = "    proof: expiry\n"
		base = regexp.MustCompile(`\n    fence:\n.*`).ReplaceAllString(base, " {}") + proof
	}
	b.WriteString(base)
	for g := range s.groups {
		fmt.Fprintf(&b, "  g%03d:\n    nodes: [%s]\n    parallel: true\n%s    resources:\n", g, strings.Join(nodes[:2], ", "), proof)
		for i := g; i < s.addresses; i += s.groups {
			fmt.Fprintf(&b, "      - {ip: %s/32, interface: eth0}\n", sweepAddr(i))
		}
	}
	return b.String()
}

// BenchmarkAddresses measures a switchover and a failover of 50 and of 1,000 virtual IPs, as seen by a client
// of all of them. BenchmarkAgents provides a baseline.
func BenchmarkAddresses(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	picket := picketForAddresses(b)
	for _, s := range addressLayouts {
		if opt.shape == "" || opt.shape == s.String() {
			measureLayouts(b, picket, addressLayout.String, s)
		}
	}
	b.ReportMetric(0, "ns/op")
}

// picketForAddresses returns the program to measure. The environment variable PICKET_BINARY selects another build.
func picketForAddresses(b *testing.B) string {
	if opt.addressProfile {
		self, err := os.Executable() // The test binary can act as a daemon with profiling; see profiledPicketMain.
		if err != nil {
			b.Fatal(err)
		}
		return self
	}
	if path := os.Getenv("PICKET_BINARY"); path != "" {
		return path
	}
	return buildPicket(b)
}

// roundsPerCluster is the number of rounds after which measureLayouts turns to the next layout.
const roundsPerCluster = 5

// measureLayouts measures the layouts in turns, so that a change in the machine's speed affects them alike, and prints
// the results. name returns the name of a layout's sub-benchmark. Each result has one series for each layout.
func measureLayouts(b *testing.B, picket string, name func(addressLayout) string, layouts ...addressLayout) (moves, crashes []*series) {
	parts := []string{partAllAnswer, partAllRunning, partMedianSilence, partLongestSilence}
	for _, s := range layouts {
		moves, crashes = append(moves, newSeries("move-"+s.String(), parts...)), append(crashes, newSeries("takeover-"+s.String(), parts...))
	}
	for left := opt.addressRuns; left > 0; left -= roundsPerCluster {
		for i, s := range layouts {
			runOnce(b, name(s), func(b *testing.B) { s.measure(b, picket, min(left, roundsPerCluster), moves[i], crashes[i]) })
		}
	}
	for i := range layouts {
		if len(crashes[i].values(partAllAnswer, nil)) > 0 { // The pattern of -bench may have excluded the layout.
			printLine("%s%s", moves[i].report(b), crashes[i].report(b))
		}
	}
	return moves, crashes
}

// measure forms a cluster and adds the given number of switchovers and failovers to the series.
func (s addressLayout) measure(b *testing.B, picket string, rounds int, moves, crashes *series) {
	ctx := b.Context()
	nodes := []string{"node1", "node2", "node3"}
	bc := newUnprobedCluster(b, cluster.Options{File: s.baseClusterFile(nodes), Lab: netlab.Options{Picket: picket, Nodes: nodes, EchoEvery: observerInterval, Privileged: s.expiry}})
	sweep, err := startSweep(b, bc.Lab, s.addresses)
	if err != nil {
		b.Fatal(err)
	}
	if err := bc.applyServiceTuning(ctx, s.clusterFile(nodes)); err != nil {
		b.Fatal(err)
	}
	from, to := nodes[0], nodes[1]
	for range rounds { // Each round is a switchover by standby, followed by a failover back.
		note := "standby " + from
		err := bc.measureSweep(b, moves, sweep, note, func() error {
			_, err := bc.PicketChecked(ctx, to, "node", "standby", from)
			return err
		})
		if err != nil {
			b.Fatalf("%s, %s: %v", s, note, err)
		}
		bc.endStandby(b, to, from)
		if err := bc.measureSweep(b, crashes, sweep, "power off "+to, func() error { return bc.Lab.SetPower(ctx, to, false) }); err != nil {
			b.Fatalf("%s, power off %s: %v", s, to, err)
		}
		if err := bc.Lab.SetPower(ctx, to, true); err != nil {
			b.Fatal(err)
		}
		if _, err := bc.AwaitHealthy(ctx, time.Minute); err != nil {
			b.Fatal(err)
		}
	}
}

// endStandby brings node back online by running a command on the node via. It retries if the reply is lost,
// because the client's requests to a thousand moved addresses can briefly saturate a link.
func (bc *benchCluster) endStandby(b *testing.B, via, node string) {
	err := cluster.PollUntil(b.Context(), 20*time.Second, func() (string, error) {
		out, err := bc.PicketQuiet(b.Context(), via, "node", "online", node)
		if err == nil && out.Code == 3 {
			return strings.TrimSpace(out.Stderr), nil
		}
		return "", err
	})
	if err != nil {
		b.Fatal(err)
	}
}

// measureSweep calls trigger, which must make all addresses move, and adds the measured times to s.
func (bc *benchCluster) measureSweep(b *testing.B, s *series, sweep *sweepReader, note string, trigger func() error) error {
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	defer cancel()
	if _, err := bc.AwaitHealthy(ctx, time.Minute); err != nil {
		return err
	}
	busy := awaitCalm()
	if err := sweep.awaitAllAnswer(ctx, check.Now(), false, 20*time.Second); err != nil {
		return fmt.Errorf("before it, not every address answers: %w", err)
	}
	if opt.addressProfile {
		if err := bc.startProfiles(ctx, addressProfileDuration); err != nil {
			return err
		}
		defer bc.saveProfiles(b, s.name)
	}
	if err := errors.Join(harness.MakeDaemonsRealtime(), harness.PrioritizeOverDaemons("bench-sweep")); err != nil {
		return err
	}
	used, from, began := readCPUTimes(), check.Now(), time.Now()
	if err := trigger(); err != nil {
		return err
	}
	if err := sweep.awaitAllAnswer(ctx, from, true, 90*time.Second); err != nil {
		return fmt.Errorf("not every address answers again: %w", err)
	}
	note += "; " + readCPUTimes().describeSince(used)
	all, typical, longest := sweep.takeResult(from)
	running, err := bc.awaitLastStart(ctx)
	if err != nil {
		return fmt.Errorf("not every group is running again: %w", err)
	}
	s.add(b, map[string]float64{partAllAnswer: all, partAllRunning: harness.Milliseconds(running.Sub(began)),
		partMedianSilence: typical, partLongestSilence: longest}, note, busy)
	return nil
}

// awaitLastStart waits until all groups are running, and returns when the leader proposed the last of their Started entries.
// The status and the health endpoint depend on those entries.
func (bc *benchCluster) awaitLastStart(ctx context.Context) (last time.Time, err error) {
	err = pollUntil(ctx, time.Minute, func() (bool, error) {
		st, err := bc.Status(ctx)
		for _, g := range st.Groups {
			if g.State != "running" {
				return false, nil
			}
			if g.Since.After(last) {
				last = g.Since
			}
		}
		return true, err
	})
	return last, err
}

// addressProfileDuration is how long -address-profile profiles each daemon, starting just before a switchover
// or failover.
const addressProfileDuration = 5 * time.Second

// saveProfiles copies the CPU and allocation profiles of one switchover or failover to the output directory.
func (bc *benchCluster) saveProfiles(b *testing.B, name string) {
	for _, n := range bc.Nodes {
		etc := filepath.Join(bc.Lab.Dir(), "nodes", n, "etc")
		_ = pollUntil(b.Context(), addressProfileDuration+executionTraceDuration+5*time.Second, func() (bool, error) {
			_, err := os.Stat(filepath.Join(etc, "profile.done"))
			return err == nil, nil
		}) // A node that lost power has no profile.
		for _, file := range []string{"cpu.pprof", "allocs0.pprof", "allocs.pprof"} {
			raw, err := os.ReadFile(filepath.Join(etc, file))
			if err != nil || len(raw) == 0 {
				continue
			}
			if err := os.WriteFile(filepath.Join(opt.out, name+"-"+n+"-"+file), raw, 0o644); err != nil {
				b.Error(err)
			}
		}
	}
}

// ocfIPaddr2 is the path of the virtual IP agent in Debian's resource-agents package.
const ocfIPaddr2 = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2"

// agentActionsScript starts or stops n addresses as Pacemaker does, with one agent process per action and a
// limit on concurrent actions (Pacemaker's node-action-limit is two per core). If the agent is not installed,
// the script runs its essential commands instead: a query, the change, and another query.
const agentActionsScript = `agent=%s op=$1 n=$2 par=$3
one() {
	i=$1; a=10.77.$((1+i/250)).$((1+i%%250))
	if [ -x $agent ]; then
		OCF_ROOT=/usr/lib/ocf OCF_RESOURCE_INSTANCE=ip$i OCF_RESKEY_ip=$a OCF_RESKEY_cidr_netmask=32 OCF_RESKEY_nic=eth0 OCF_RESKEY_CRM_meta_timeout=60000 $agent $op
	else
		ip -o -4 addr show to $a dev eth0 >/dev/null && ip addr $([ $op = start ] && echo add || echo del) $a/32 dev eth0 && ip -o -4 addr show to $a dev eth0 >/dev/null
	fi
}
if [ "$4" ]; then one $4; exit; fi
seq 0 $((n-1)) | xargs -P $par -n 1 sh "$0" $op $n $par
`

// BenchmarkAgents measures the switchover of BenchmarkAddresses with one process per action and no cluster
// manager, so it includes no decision, consensus or fencing. It runs the actions one at a time, as for the
// resources of a group, and four at a time, as for independent resources.
func BenchmarkAgents(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	if _, err := os.Stat(ocfIPaddr2); err != nil {
		printLine("the agent %s is not installed: measured is 'ip addr' in a shell, once per action", ocfIPaddr2)
	}
	for _, n := range []int{50, 1000} {
		if opt.shape != "" && !strings.HasPrefix(opt.shape, fmt.Sprint(n, "-")) {
			continue
		}
		o := newBaselineLab(b, []string{"/bin/sleep", "infinity"}, func(dir, node string, _ int) error {
			return os.WriteFile(filepath.Join(dir, "actions.sh"), []byte(fmt.Sprintf(agentActionsScript, ocfIPaddr2)), 0o755)
		})
		sweep, err := startSweep(b, o.lab, n)
		if err != nil {
			b.Fatal(err)
		}
		for _, par := range []int{4, 1} {
			if n > 100 && par == 1 {
				continue // This would take minutes, about twenty times as long as for 50 addresses.
			}
			o.measureAgents(b, sweep, n, par)
		}
	}
	b.ReportMetric(0, "ns/op")
}

func (o *baselineLab) measureAgents(b *testing.B, sweep *sweepReader, n, par int) {
	ctx := b.Context()
	run := func(node, op string, par int) error {
		out, err := o.lab.Run(ctx, node, "sh", "/etc/picket/actions.sh", op, fmt.Sprint(n), fmt.Sprint(par))
		if err == nil && out.Code != 0 {
			err = fmt.Errorf("%s on %s: %s", op, node, out.Stderr)
		}
		return err
	}
	if err := run("node1", "start", 4); err != nil {
		b.Fatal(err)
	}
	if err := sweep.awaitAllAnswer(ctx, check.Now(), false, 5*time.Minute); err != nil {
		b.Fatal(err)
	}
	s := newSeries(fmt.Sprintf("agents-%d-addresses-%d-at-a-time", n, par), partAllAnswer, partMedianSilence, partLongestSilence)
	busy := awaitCalm()
	from := check.Now()
	if err := run("node1", "stop", par); err != nil {
		b.Fatal(err)
	}
	if err := run("node2", "start", par); err != nil {
		b.Fatal(err)
	}
	if err := sweep.awaitAllAnswer(ctx, from, true, 5*time.Minute); err != nil {
		b.Fatal(err)
	}
	all, typical, longest := sweep.takeResult(from)
	s.add(b, map[string]float64{partAllAnswer: all, partMedianSilence: typical, partLongestSilence: longest}, "a process per action", busy)
	printLine("%s", s.report(b))
	for _, x := range addressLayouts {
		if m := opt.medians["move-"+x.String()]; m > 0 && x.addresses == n {
			printLine("  %s: picket needs %.0f ms, these agents %.0f ms: %.1f times as long", x, m, all, all/m)
		}
	}
	if err := run("node2", "stop", 4); err != nil {
		b.Fatal(err)
	}
}
