//go:build integration

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

const witnessPlace = "picket:192.168.60.250/demo"

func (w *world) serveWitness() *cluster.WitnessMachine {
	m, err := w.ServeWitness(w.t.Context(), "picket")
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(m.Close)
	return m
}

// changeWitness demands that no client notices that.
func (s *story) changeWitness(address, place string) {
	s.Helper()
	said := s.eventually(s.owner, "witness", "use", address)
	if !strings.Contains(said, "is stored at") || !strings.Contains(said, "tolerates the failure") {
		s.Errorf("it said:\n%s", said)
	}
	s.await("the vote lies at "+place, func(st cluster.Status) bool { return strings.HasSuffix(st.Witness.Place, place) })
	s.noOutage()
}

// wipe takes all of picket from a machine whose daemon is stopped.
func (s *story) wipe(node string) {
	dir := filepath.Join(s.Lab.Dir(), "nodes", node)
	s.must(os.Remove(filepath.Join(dir, "etc", "node.yaml")))
	list, err := os.ReadDir(filepath.Join(dir, "lib"))
	s.must(err)
	for _, e := range list {
		s.must(os.RemoveAll(filepath.Join(dir, "lib", e.Name())))
	}
}

// joinAnew joins a machine that was wiped, by the owner.
func (s *story) joinAnew(node, role string) {
	i := s.Index(node)
	token := strings.Fields(s.picket(s.owner, "token", "create"))
	s.eventually(node, "join", netlab.Addr(s.Index(s.owner), netlab.LinkPublic).String(), "--token", token[4], "--name", node, "--role", role, "--no-start",
		"--link", "eth0="+netlab.Addr(i, netlab.LinkPublic).String(), "--link", "eth1="+netlab.Addr(i, netlab.LinkHeartbeat).String())
	s.must(s.Lab.StartDaemon(s.ctx, node))
}

// Two machines whose third vote lies at a witness machine.
func TestTwoMachinesAndAWitness(t *testing.T) {
	w := form(t, twoMachines("bmc"))
	m := w.serveWitness()
	w.story("from-the-bmcs", func(s *story) {
		if said := s.picket(s.standby(), "events"); strings.Contains(said, "GOES_ON_ALONE") {
			s.Errorf("the vote was taken while the cluster was formed:\n%s", said)
		}
		out, err := s.Picket(s.ctx, s.owner, "witness", "use", "s3:https://192.168.60.250:9/votes")
		if err != nil || out.Code != 4 || s.well().Witness.Address != "bmc" {
			s.Errorf("a witness that is not there was taken: %+v, %v", out, err)
		}
		s.changeWitness(m.Address, witnessPlace)
	})
	w.story("witness-hangs", func(s *story) {
		defer m.Hang()()
		st := s.await("status says so", func(st cluster.Status) bool {
			_, told := st.Has("WITNESS_FAILS", "")
			return told && len(st.Survives.Nodes) == 2 && !st.Survives.Nodes[0].OK && !st.Survives.Nodes[1].OK
		})
		s.unmoved(st)
		s.noElection(st)
		s.noOutage()
	})
	if !tier.Slow {
		return
	}
	w.pairStories(func(string) string { return witnessPlace })
	w.story("witness-hangs-and-owner-dies", func(s *story) {
		goOn := m.Hang()
		defer goOn()
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.waits(s.standby(), "VOTE_NOT_FOUND")
		s.noPower("")
		goOn()
		s.takenOver()
	})
	w.story("standby-dies-then-witness-hangs", func(s *story) {
		s.must(s.Lab.Power(s.ctx, s.standby(), false))
		s.goesOnAlone()
		defer m.Hang()()
		s.picket(s.owner, "reload")
		s.await("status says so", func(st cluster.Status) bool { _, told := st.Has("WITNESS_FAILS", ""); return told })
		s.goesOnAlone()
	})
	w.story("witness-hangs-and-standby-leaves", func(s *story) {
		defer m.Hang()()
		s.must(s.Lab.StopDaemon(s.ctx, s.standby()))
		s.goesOnAlone()
		if out, err := s.Picket(s.ctx, s.owner, "witness", "use", "none"); err != nil || out.Code != 4 {
			s.Errorf("the vote by which it runs was taken away: %+v, %v", out, err)
		}
	})
	w.story("who-left-the-vote-comes-back-alone", func(s *story) {
		defer m.Hang()()
		s.must(s.Lab.StopDaemon(s.ctx, s.standby()))
		s.goesOnAlone()
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.must(s.Lab.StartDaemon(s.ctx, s.standby()))
		why := s.waits(s.standby(), "OTHER_WENT_ON")
		if out, err := s.Picket(s.ctx, s.standby(), "witness", "overrule", s.owner, "--confirm", s.owner, "--reason", "x"); err != nil || out.Code != 4 {
			s.Fatalf("overruled without the number of the loss: %+v, %v", out, err)
		}
		s.overrule(s.standby(), why)
		s.takenOver()
	})
	w.story("standby-is-replaced", func(s *story) {
		if out, err := s.Picket(s.ctx, s.owner, "node", "remove", s.standby()); err != nil || out.Code != 4 {
			s.Fatalf("%+v, %v", out, err)
		}
		s.must(s.Lab.StopDaemon(s.ctx, s.standby()))
		s.wipe(s.standby())
		s.joinAnew(s.standby(), "member")
		s.settledAt(witnessPlace)
		s.noOutage()
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.takenOver()
	})
	w.story("to-the-bmcs-while-the-witness-hangs", func(s *story) {
		defer m.Hang()()
		s.changeWitness("bmc", "BMC of "+s.owner)
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		s.takenOver()
	})
}
