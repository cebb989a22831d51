//go:build vm

package vmlab

import (
	"context"
	"errors"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// pairConfig has the same timing as TestDRBD. The BMCs are its only fence devices.
const pairConfig = `cluster: demo
timing: ` + clusterTiming + `
heartbeat: {interval: 1s, warn: 3s, dead: 5s}
nodes:
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U admin -f /etc/picket/bmc -C 3
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.102 -U admin -f /etc/picket/bmc -C 3
`

// TestTwoMachines checks DRBD on a two-node cluster that stores its witness vote in the BMCs. Each scenario
// begins and ends with two in-sync replicas.
func TestTwoMachines(t *testing.T) {
	if fixtures.err == nil && fixtures.drbdErr != nil {
		t.Skip(fixtures.drbdErr)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()
	l := startLabWith(t, ctx, func(o *Options) {
		o.Names, o.Modules, o.Files = []string{"node1", "node2"}, []string{"drbd"}, drbdFiles(t)
		o.InBand, o.Spare, o.Domain, o.VIP = true, true, ".example", netip.Addr{}
	})
	s := &pairTest{t, &testCluster{ctx: ctx, l: l}, map[string]*Machine{}}
	defer s.logOnFailure()
	s.setUpPair()
	for _, sc := range []struct {
		name string
		play func(s *pairTest, owner, standby *Machine)
	}{
		{"owner-loses-its-power", (*pairTest).testOwnerPoweredOff},
		{"cables-between", (*pairTest).testPartition},
		{"standby-loses-its-cord", (*pairTest).testStandbyUnplugged},
		{"owner-loses-its-cord", (*pairTest).testOwnerUnplugged},
	} {
		ok := t.Run(sc.name, func(t *testing.T) {
			s := &pairTest{t, s.testCluster, s.writers}
			owner, standby := s.waitForFreeVote()
			sc.play(s, owner, standby)
			owner, _ = s.waitForFreeVote()
			s.checkAckedRows(owner)
			s.checkDisksEqual(owner)
			s.checkNoSelfReset(nil)
		})
		if !ok {
			return
		}
	}
}

// formPair creates a cluster from the first two machines, with their BMCs as the witness.
func (s *pairTest) formPair() {
	one, two := s.l.Machines[0], s.l.Machines[1]
	setUpNode := func(m *Machine, args ...string) {
		writeGuestFile(s, s.ctx, m, "/etc/picket/bmc", BMCPassword+"\n", 0o600)
		mustExec(s, s.ctx, m, "touch", "/run/no-picket")
		s.mustPicket(m, append(args, "--name", m.Name, "--no-start",
			"--link", "eth0="+Addr(m.Index, Public).String(), "--link", "eth1="+Addr(m.Index, Heartbeat).String())...)
		// As in formClusterWith, a realtime daemon would delay the lab's requests.
		mustExec(s, s.ctx, m, "sh", "-ec", "sed -i 's/^realtime:.*/realtime: off/' /etc/picket/node.yaml; sync; rm /run/no-picket")
		s.waitUntil(m.Name+" answers", func() bool { return machineStatus(s, s.ctx, m).Node != "" })
	}
	setUpNode(one, "init", "--cluster", "demo", "--witness", "bmc")
	s.waitUntil("node1 leads", func() bool { return s.status().Leader == one.Name })
	s.applyConfig(pairConfig)
	s.mustPicket(one, "reload")
	s.waitUntil("node1 leads", func() bool { return s.status().Leader == one.Name })
	token := regexp.MustCompile(`picket1\.\S+`).FindString(mustExec(s, s.ctx, one, "picket", "token", "create"))
	setUpNode(two, "join", Addr(0, Public).String(), "--token", token)
	s.waitUntil("there is a third vote", func() bool { return s.status().Witness.Epoch != "" })
}

func (s *pairTest) setUpPair() {
	for _, m := range s.l.Machines {
		mustExec(s, s.ctx, m, "drbdadm", "create-md", "--force", "r0")
	}
	s.formPair()
	s.applyConfig(pairConfig + "groups:\n" + drbdGroup)
	s.acceptLoss()
	owner, _ := s.waitInSync()
	mustExec(s, s.ctx, owner, "mke2fs", "-t", "ext4", "-E", "nodiscard", "/dev/drbd0")
	s.applyConfig(pairConfig + "groups:\n" + drbdGroup + drbdMount)
}

// waitForFreeVote waits until both replicas are in sync, and both nodes know of an unclaimed vote in the active
// node's BMC.
func (s *pairTest) waitForFreeVote() (owner, standby *Machine) {
	s.Helper()
	owner, standby = s.waitInSync()
	for _, m := range s.l.Machines {
		s.waitUntil(m.Name+" knows of a vote at the BMC of "+owner.Name, func() bool {
			st := machineStatus(s, s.ctx, m)
			_, fails := st.FindCondition("WITNESS_FAILS", "")
			return !fails && st.Witness.Holder == "" && st.Witness.Place == "the BMC of "+owner.Name
		})
	}
	return owner, standby
}

func (s *pairTest) testOwnerPoweredOff(owner, standby *Machine) {
	s.startWriter(owner)
	begin := time.Now()
	s.must(owner.PowerOff())
	s.checkFailover(standby, begin)
	s.powerUp(owner)
}

// testPartition cuts both networks between the nodes, which also interrupts DRBD. Each node can still reach
// both BMCs. The active node must continue, and its peer must wait.
func (s *pairTest) testPartition(owner, standby *Machine) {
	begin := check.Now()
	mustExec(s, s.ctx, standby, "dmesg", "-c")
	s.checkContinuesAlone(owner, standby, func() {
		s.must(errors.Join(s.l.Cut(standby.Name, Heartbeat, Both), s.l.Cut(standby.Name, Public, Both)))
	})
	s.checkKeepsWaiting(standby, "OTHER_WENT_ON")
	if e := standby.HardwareEvents(begin); len(e) > 0 {
		s.Errorf("cut cables have cost the standby its power: %v", e)
	}
	s.must(errors.Join(s.l.Heal(standby.Name, Heartbeat), s.l.Heal(standby.Name, Public)))
}

// testStandbyUnplugged unplugs the passive node and also cuts the active node's management link, so that it can
// claim the vote only through /dev/ipmi0.
func (s *pairTest) testStandbyUnplugged(owner, standby *Machine) {
	s.checkContinuesAlone(owner, standby, func() { s.must(errors.Join(s.l.Cut(owner.Name, Mgmt, Both), standby.UnplugPower())) })
	s.must(s.l.Heal(owner.Name, Mgmt))
	s.powerUp(standby)
}

// testOwnerUnplugged unplugs the active node, whose BMC holds the vote. It checks that the peer waits, and
// takes over after the command that status recommends has been run and confirmed.
func (s *pairTest) testOwnerUnplugged(owner, standby *Machine) {
	s.startWriter(owner)
	mustExec(s, s.ctx, standby, "dmesg", "-c")
	s.must(owner.UnplugPower())
	_, command, _ := strings.Cut(s.checkKeepsWaiting(standby, "VOTE_NOT_FOUND").Action, ": picket ")
	begin := time.Now()
	s.mustPicket(standby, append(strings.Fields(command), "--confirm", owner.Name, "--reason", "it is dark")...)
	s.checkFailover(standby, begin)
	s.powerUp(owner)
}

// checkFailover waits until the group runs on m, and checks that m has every acknowledged row and accepts new
// writes.
func (s *pairTest) checkFailover(m *Machine, since time.Time) {
	s.Helper()
	s.waitRunningOn(m)
	s.Logf("taken over in %v", time.Since(since).Round(100*time.Millisecond))
	s.checkAckedRows(m)
	s.startWriter(m)
}

// checkContinuesAlone injects a fault, and checks that the active node claims the vote and that its writer
// continues without a restart.
func (s *pairTest) checkContinuesAlone(owner, standby *Machine, fault func()) {
	s.Helper()
	name, begin := s.startWriter(owner), check.Now()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	longest := make(chan time.Duration, 1)
	go func() {
		var pause time.Duration
		for rows, last := 0, time.Now(); ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			if n := strings.Count(owner.ConsoleOutput(), "<"+name+" "); n > rows {
				rows, pause, last = n, max(pause, time.Since(last)), time.Now()
			}
		}
		longest <- pause
	}()
	fault()
	s.waitUntil("the owner has the vote", func() bool { return s.status().Witness.Holder == owner.Name })
	s.waitUntil("the standby is out of the set", func() bool { return !s.isInSync(standby) })
	s.waitForWrites(name)
	cancel()
	s.Logf("writes paused for %v", (<-longest).Round(100*time.Millisecond))
	if e := owner.HardwareEvents(begin); len(e) > 0 {
		s.Errorf("the owner has lost its power: %v", e)
	}
}

// checkKeepsWaiting checks that a node reports the condition with the given code for longer than a lease, and
// that it has not been promoted since its kernel log was cleared. It returns the condition.
func (s *pairTest) checkKeepsWaiting(m *Machine, code string) (why cluster.Condition) {
	s.Helper()
	reportsCode := func() (has bool) {
		why, has = machineStatus(s, s.ctx, m).FindCondition(code, "")
		return has
	}
	s.waitUntil(m.Name+" says "+code, reportsCode)
	time.Sleep(25 * time.Second)
	s.waitUntil(m.Name+" still says "+code, reportsCode)
	s.Logf("%s", runPicket(s, s.ctx, m, "status").Out)
	if log := mustExec(s, s.ctx, m, "dmesg"); strings.Contains(log, "role( Secondary -> Primary )") {
		s.Fatalf("%s has promoted:\n%s", m.Name, log)
	}
	return why
}
