//go:build integration && slow

package packages

import (
	"encoding/json"
	"flag"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
)

var rollingReboots = flag.Int("reboots", tier.Rounds(2, 4), "the number of times that TestAnsibleReboot reboots all nodes")

// A rebootRun is a three-node cluster with IPMI fencing that is rebooted under observation.
type rebootRun struct {
	*controller
	client *prober
	quorum *quorumWatch
	began  time.Time
	// rebooted lists the machines that have shut down during the current play.
	rebooted []string
	// staysOff is the number of the shutdown in the current play after which the machine does not boot, or 0.
	staysOff int
	total    int // the number of shutdowns in all plays
}

func newRebootRun(t *testing.T) *rebootRun {
	deb, _ := currentPackages(t)
	r := &rebootRun{controller: newController(t, nodeNames...)}
	r.useFencing(nodeNames...)
	r.vars["picket_package"] = deb
	r.play("site.yml")
	r.assertOneCluster(nodeNames...)
	r.client, r.quorum, r.began = r.startProber(), r.watchQuorum(), time.Now()
	r.onBoot = func(name string) { r.quorum.follow(name, r.nodes[name].machine) }
	r.onShutdown = func(name string) bool {
		for other, n := range r.nodes {
			if other != name && (n.hasShutDown() || !r.daemonResponds(other)) {
				t.Errorf("%s shut down while %s was down", name, other)
			}
		}
		r.total++
		r.rebooted = append(r.rebooted, name)
		return len(r.rebooted) != r.staysOff
	}
	return r
}

func (r *rebootRun) daemonResponds(name string) bool {
	_, err := r.nodes[name].client().Status(r.t.Context())
	return err == nil
}

// TestAnsibleReboot performs rolling reboots while a client uses the virtual IP. It alternates between a play that
// takes the nodes in turn and one in which all nodes ask at once. In every ten rounds, each kind of play is also
// interrupted once by a machine that fails to boot.
func TestAnsibleReboot(t *testing.T) {
	t.Parallel()
	r := newRebootRun(t)
	inTurn, atOnce := "reboot.yml", r.withPlayKeyword("reboot.yml", "strategy: free")
	reported := 0
	for round := 1; round <= *rollingReboots && !t.Failed(); round++ {
		playbook := inTurn
		if round%2 == 0 {
			playbook = atOnce
		}
		// Only a machine that stays off gets a short time to boot.
		switch round % 10 {
		case 3:
			r.hostVars["node2"]["picket_reboot_timeout"] = 15
			r.failToBoot(2, inTurn)
			delete(r.hostVars["node2"], "picket_reboot_timeout")
		case 4:
			r.failToBoot(1, atOnce, "-e", "picket_reboot_timeout=15", "-e", "picket_drain_timeout=60")
		}
		r.rebootExactly(allNodes, playbook)
		if playbook == inTurn && !slices.Equal(r.rebooted, nodeNames) {
			t.Errorf("the nodes rebooted in the order %v, want that of the inventory", r.rebooted)
		}
		requests, outages := r.client.outages()
		t.Logf("rolling reboot %d of %d in the order %v: %d requests so far, new outages %v", round, *rollingReboots, r.rebooted, requests, outages[min(reported, len(outages)):])
		reported = len(outages)
	}
	r.assertUndisturbed()
}

// TestAnsiblePatching tests check mode, picket_reboot_only_if_required and picket_drained_tasks.
func TestAnsiblePatching(t *testing.T) {
	t.Parallel()
	r := newRebootRun(t)
	r.check(allNodes, "reboot.yml")

	r.vars["picket_reboot_only_if_required"] = true
	r.playChanging("", "reboot.yml")
	r.nodes["node3"].mustRun("touch", "/run/reboot-required")
	r.check("node3", "reboot.yml")
	r.rebootExactly("node3", "reboot.yml")

	writeFile(t, filepath.Join(r.dir, "patch.yml"), `
- ansible.builtin.shell: picket status --json >/root/status; [ $(hostname) != node1 ] || touch /run/reboot-required
`)
	r.vars["picket_allow_down"] = []string{"web"} // This has no effect, because the group has other nodes.
	r.vars["picket_drained_tasks"] = "{{ playbook_dir }}/patch.yml"
	r.rebootExactly("node1", r.withPlayKeyword("reboot.yml", "serial: 1"))
	for name, n := range r.nodes {
		var during control.Status
		if err := json.Unmarshal([]byte(n.mustRun("cat", "/root/status")), &during); err != nil {
			t.Fatal(err)
		}
		if drained := drainedNodes(during); drained != name || during.Groups[0].Owner == name {
			t.Errorf("while %s was patched, %q was drained and the group ran on %s", name, drained, during.Groups[0].Owner)
		}
	}

	// A node whose patch fails stays drained, and the play does not continue with the next one.
	writeFile(t, filepath.Join(r.dir, "patch.yml"), "- ansible.builtin.command: /bin/false\n")
	r.playFailing("node3 was not rebooted", "reboot.yml")
	if drained := drainedNodes(r.status("node2")); drained != "node1" {
		t.Errorf("%q is drained after the failure, want node1", drained)
	}
	r.nodes["node1"].mustRun("picket", "node", "undrain")
	r.assertUndisturbed()
}

func drainedNodes(s control.Status) string {
	var names []string
	for _, n := range s.Nodes {
		if n.Drained {
			names = append(names, n.Name)
		}
	}
	return strings.Join(names, " ")
}

// rebootExactly runs a playbook that must reboot each of the given machines once, and leave no node drained.
func (r *rebootRun) rebootExactly(names, playbook string) {
	r.t.Helper()
	r.rebooted, r.staysOff = nil, 0
	result := r.play(playbook)
	if got := strings.Join(slices.Sorted(slices.Values(r.rebooted)), " "); got != names {
		r.t.Fatalf("the play rebooted %q, want %q:\n%s", got, names, result.output)
	}
	if drained := drainedNodes(r.status("node1")); drained != "" {
		r.t.Fatalf("%s is still drained:\n%s", drained, result.output)
	}
}

// failToBoot keeps the nth machine that shuts down off. The play must fail without another shutdown, and so must a
// second play for the other machines. The machine is then powered on.
func (r *rebootRun) failToBoot(nth int, playbook string, args ...string) {
	r.rebooted, r.staysOff = nil, nth
	r.playFailing("Timed out", append(args, playbook)...)
	if len(r.rebooted) != nth {
		r.t.Fatalf("the play rebooted %v, although number %d did not come back", r.rebooted, nth)
	}
	off := r.rebooted[nth-1]
	r.playFailing(`"rc": 7`, playbook, "--limit", "!"+off, "-e", "picket_drain_timeout=5")
	if len(r.rebooted) != nth {
		r.t.Fatalf("%v were rebooted, although %s is off", r.rebooted, off)
	}
	r.t.Logf("%s stayed off, and both plays stopped", off)
	r.boot(off)
	r.onBoot(off)
}

// assertUndisturbed stops the observers, and checks that the reboots caused nothing but switchovers.
func (r *rebootRun) assertUndisturbed() {
	t := r.t
	wait.Until(t, time.Minute, "the client's requests succeed", func() bool {
		_, outages := r.client.outages()
		return len(outages) == 0 || outages[len(outages)-1].to != ""
	})
	r.client.stop()
	r.quorum.stop()
	r.assertNoFencing()
	r.assertNoFailureEvents()

	requests, outages := r.client.outages()
	moves := r.addresses.arrivalsSince(r.began)
	lengths := []time.Duration{}
	for _, o := range outages {
		lengths = append(lengths, o.length().Round(time.Millisecond))
		if o.from == o.to || !slices.ContainsFunc(moves, func(a arrival) bool { return a.node == o.to && a.at.Sub(o.start).Abs() < o.length()+time.Second }) {
			t.Errorf("the outage of %v does not coincide with a switchover: %v", o, moves)
		}
	}
	if len(moves) == 0 || len(moves) > r.total+len(nodeNames) || len(outages) > len(moves) {
		t.Errorf("%d reboots caused %d switchovers and %d outages", r.total, len(moves), len(outages))
	}
	t.Logf("%d reboots in %v, %d checks of quorum, %d requests, %d switchovers, %d outages", r.total,
		time.Since(r.began).Round(time.Second), r.quorum.samples, requests, len(moves), len(outages))
	if slices.Sort(lengths); len(lengths) > 0 {
		t.Logf("outages: median %v, maximum %v, all %v", lengths[len(lengths)/2], lengths[len(lengths)-1], lengths)
	}
}

// assertNoFailureEvents checks the event log of each node for a loss of quorum, of a lease or of a node.
func (r *rebootRun) assertNoFailureEvents() {
	failures := []reason.Code{reason.NoQuorum, reason.MajorityLeaves, reason.LeaveMajority, reason.LeaseLost,
		reason.LostSilent, reason.LostLease, reason.LostDaemon, reason.NodeLost}
	for name, n := range r.nodes {
		codes := map[string]int{}
		for events := json.NewDecoder(strings.NewReader(n.mustRun("sh", "-c", "picket events --all --json --since 24h 2>/dev/null"))); events.More(); {
			var e control.Event
			if err := events.Decode(&e); err != nil {
				r.t.Fatal(err)
			}
			if e.Time.Before(r.began) {
				continue
			}
			codes[e.Code]++
			if e.Kind == "gap" || slices.Contains(failures, reason.Code(e.Code)) {
				r.t.Errorf("%s logged %+v", name, e)
			}
		}
		if len(codes) == 0 {
			r.t.Errorf("%s logged no events", name)
		}
		r.t.Logf("events on %s: %v", name, codes)
	}
}
