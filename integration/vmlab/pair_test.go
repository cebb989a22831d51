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

// pairFile has the times of TestDRBD, and no proof but the BMCs'.
const pairFile = `cluster: demo
timing: {profile: cautious, drain: 2s, raft_heartbeat: 2s, raft_election: 2s, lease: 16s, watchdog: 16s}
heartbeat: {interval: 1s, warn: 3s, dead: 5s}
nodes:
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U admin -f /etc/picket/bmc -C 3
  node2:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.102 -U admin -f /etc/picket/bmc -C 3
`

// TestTwoMachines plays DRBD on two machines whose third vote lies in their BMCs. Each story begins and ends with two
// complete copies.
func TestTwoMachines(t *testing.T) {
	if shared.why == nil && shared.noDRBD != nil {
		t.Skip(shared.noDRBD)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()
	l := startWith(t, ctx, func(o *Options) {
		o.Names, o.Modules, o.Files = []string{"node1", "node2"}, []string{"drbd"}, drbdFiles(t)
		o.InBand, o.Spare, o.Domain, o.VIP = true, true, ".example", netip.Addr{}
	})
	s := &mirror{t, &stage{ctx: ctx, l: l}, map[string]*Machine{}}
	defer s.explain()
	s.setUpPair()
	for _, story := range []struct {
		name string
		play func(s *mirror, owner, standby *Machine)
	}{
		{"owner-loses-its-power", (*mirror).ownerOff},
		{"cables-between", (*mirror).cablesBetween},
		{"standby-loses-its-cord", (*mirror).standbyUnplugged},
		{"owner-loses-its-cord", (*mirror).ownerUnplugged},
	} {
		ok := t.Run(story.name, func(t *testing.T) {
			s := &mirror{t, s.stage, s.writers}
			owner, standby := s.together()
			story.play(s, owner, standby)
			owner, _ = s.together()
			s.nothingMissing(owner)
			s.alike(owner)
			s.nobodyResetItself(nil)
		})
		if !ok {
			return
		}
	}
}

// formPair makes a cluster of the first two machines, with its third vote in their BMCs.
func (s *mirror) formPair() {
	one, two := s.l.Machines[0], s.l.Machines[1]
	begin := func(m *Machine, args ...string) {
		write(s, s.ctx, m, "/etc/picket/bmc", BMCPassword+"\n", 0o600)
		must(s, s.ctx, m, "touch", "/run/no-picket")
		s.picket(m, append(args, "--name", m.Name, "--no-start",
			"--link", "eth0="+Addr(m.Index, Public).String(), "--link", "eth1="+Addr(m.Index, Heartbeat).String())...)
		// As in formWith: a realtime daemon would keep the lab's orders waiting.
		must(s, s.ctx, m, "sh", "-ec", "sed -i 's/^realtime:.*/realtime: off/' /etc/picket/node.yaml; sync; rm /run/no-picket")
		s.until(m.Name+" answers", func() bool { return status(s, s.ctx, m).Node != "" })
	}
	begin(one, "init", "--cluster", "demo", "--witness", "bmc")
	s.until("node1 leads", func() bool { return s.status().Leader == one.Name })
	s.apply(pairFile)
	s.picket(one, "reload")
	s.until("node1 leads", func() bool { return s.status().Leader == one.Name })
	token := regexp.MustCompile(`picket1\.\S+`).FindString(must(s, s.ctx, one, "picket", "token", "create"))
	begin(two, "join", Addr(0, Public).String(), "--token", token)
	s.until("there is a third vote", func() bool { return s.status().Witness.Epoch != "" })
}

func (s *mirror) setUpPair() {
	for _, m := range s.l.Machines {
		must(s, s.ctx, m, "drbdadm", "create-md", "--force", "r0")
	}
	s.formPair()
	s.apply(pairFile + "groups:\n" + drbdGroup)
	s.acceptLoss()
	owner, _ := s.whole()
	must(s, s.ctx, owner, "mke2fs", "-t", "ext4", "-E", "nodiscard", "/dev/drbd0")
	s.apply(pairFile + "groups:\n" + drbdGroup + drbdMount)
}

// together waits until both copies are complete, and both nodes know of a free vote in the BMC of the owner.
func (s *mirror) together() (owner, standby *Machine) {
	s.Helper()
	owner, standby = s.whole()
	for _, m := range s.l.Machines {
		s.until(m.Name+" knows of a vote at the BMC of "+owner.Name, func() bool {
			st := status(s, s.ctx, m)
			_, fails := st.FindCondition("WITNESS_FAILS", "")
			return !fails && st.Witness.Holder == "" && st.Witness.Place == "the BMC of "+owner.Name
		})
	}
	return owner, standby
}

func (s *mirror) ownerOff(owner, standby *Machine) {
	s.write(owner)
	begin := time.Now()
	s.must(owner.PowerOff())
	s.takesOver(standby, begin)
	s.plugIn(owner)
}

// cablesBetween: both networks are cut, and DRBD with them. Each node still reaches both BMCs.
func (s *mirror) cablesBetween(owner, standby *Machine) {
	begin := check.Now()
	must(s, s.ctx, standby, "dmesg", "-c")
	s.goesOnAlone(owner, standby, func() {
		s.must(errors.Join(s.l.Cut(standby.Name, Heartbeat, Both), s.l.Cut(standby.Name, Public, Both)))
	})
	s.waits(standby, "OTHER_WENT_ON")
	if e := standby.Events(begin); len(e) > 0 {
		s.Errorf("cut cables have cost the standby its power: %v", e)
	}
	s.must(errors.Join(s.l.Heal(standby.Name, Heartbeat), s.l.Heal(standby.Name, Public)))
}

// standbyUnplugged: the owner's cable to the BMCs is cut as well, so that it can take the vote through /dev/ipmi0 only.
func (s *mirror) standbyUnplugged(owner, standby *Machine) {
	s.goesOnAlone(owner, standby, func() { s.must(errors.Join(s.l.Cut(owner.Name, Mgmt, Both), standby.PullCord())) })
	s.must(s.l.Heal(owner.Name, Mgmt))
	s.plugIn(standby)
}

// ownerUnplugged: the vote is gone with the owner's BMC. The command that status names is typed, with the answers to its
// questions.
func (s *mirror) ownerUnplugged(owner, standby *Machine) {
	s.write(owner)
	must(s, s.ctx, standby, "dmesg", "-c")
	s.must(owner.PullCord())
	_, command, _ := strings.Cut(s.waits(standby, "VOTE_NOT_FOUND").Action, ": picket ")
	begin := time.Now()
	s.picket(standby, append(strings.Fields(command), "--confirm", owner.Name, "--reason", "it is dark")...)
	s.takesOver(standby, begin)
	s.plugIn(owner)
}

// takesOver waits until a node has every row, and writes more.
func (s *mirror) takesOver(m *Machine, since time.Time) {
	s.Helper()
	s.runsOn(m)
	s.Logf("taken over in %v", time.Since(since).Round(100*time.Millisecond))
	s.nothingMissing(m)
	s.write(m)
}

// goesOnAlone demands that the owner takes the vote after a fault, under one and the same writer.
func (s *mirror) goesOnAlone(owner, standby *Machine, fault func()) {
	s.Helper()
	name, begin := s.write(owner), check.Now()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	longest := make(chan time.Duration, 1)
	go func() {
		var pause time.Duration
		for rows, last := 0, time.Now(); ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			if n := strings.Count(owner.Console(), "<"+name+" "); n > rows {
				rows, pause, last = n, max(pause, time.Since(last)), time.Now()
			}
		}
		longest <- pause
	}()
	fault()
	s.until("the owner has the vote", func() bool { return s.status().Witness.Holder == owner.Name })
	s.until("the standby is out of the set", func() bool { return !s.complete(standby) })
	s.goesOn(name)
	cancel()
	s.Logf("writes paused for %v", (<-longest).Round(100*time.Millisecond))
	if e := owner.Events(begin); len(e) > 0 {
		s.Errorf("the owner has lost its power: %v", e)
	}
}

// waits demands that a node says why it waits, for longer than a lease, and has not promoted since its dmesg was cleared.
func (s *mirror) waits(m *Machine, code string) (why cluster.Condition) {
	s.Helper()
	says := func() (has bool) {
		why, has = status(s, s.ctx, m).FindCondition(code, "")
		return has
	}
	s.until(m.Name+" says "+code, says)
	time.Sleep(20 * time.Second)
	s.until(m.Name+" still says "+code, says)
	s.Logf("%s", picket(s, s.ctx, m, "status").Out)
	if log := must(s, s.ctx, m, "dmesg"); strings.Contains(log, "role( Secondary -> Primary )") {
		s.Fatalf("%s has promoted:\n%s", m.Name, log)
	}
	return why
}
