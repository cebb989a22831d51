//go:build vm

package vmlab

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// storeHost is the third machine's address on the management network, which the nodes can reach while the links
// between them are cut.
const storeHost = "10.20.30.13"

// exportShareScript exports the shared disk with the kernel's NFS 4 server, with root squashing.
const exportShareScript = `set -e
mkdir -p /srv /var/lib/nfs/v4recovery
mount -t ext4 ` + proto.SharedDisk + ` /srv
mkdir -p /srv/votes; busybox chown 65534 /srv/votes; sync
mkdir -p /run/root/votes; mount --bind /srv/votes /run/root/votes
touch /var/lib/nfs/etab /var/lib/nfs/rmtab
mount -t nfsd none /proc/fs/nfsd
echo '/run/root 10.20.30.0/24(ro,no_subtree_check,fsid=0)
/run/root/votes 10.20.30.0/24(rw,sync,no_subtree_check,fsid=1)' > /etc/exports
echo nfs 2049/tcp > /etc/services
exportfs -r; rpc.mountd -N 3; rpc.nfsd -N 3 4
`

// iscsiLoginScript attaches the LUN to a node, under the name that udev would give it. It starts iscsid,
// without which a broken session is never restored.
const iscsiLoginScript = `set -e
mkdir -p /etc/iscsi /run/lock/iscsi /var/lib/iscsi
echo InitiatorName=` + iqn + `$(uname -n) > /etc/iscsi/initiatorname.iscsi; touch /etc/iscsi/iscsid.conf
iscsid -f > /dev/console 2>&1 &
iscsiadm -m node -T ` + iqn + `disk -p ` + storeHost + ` -o new
until iscsiadm -m node --login; do sleep 1; done
until test -b ` + proto.ServedDisk + `; do sleep 0.1; done
mkdir -p /dev/disk/by-id; busybox ln -s ` + proto.ServedDisk + ` /dev/disk/by-id/wwn-lab
`

// A witnessStore describes a witness store under test. Its scripts run after each boot: serve on the third
// machine, and attach on each node.
type witnessStore struct {
	address, serve, attach string
	distro                 Distro
	programs, modules      []string
}

// TestTwoMachinesAndAShare checks a two-node cluster whose witness store is an NFS share.
func TestTwoMachinesAndAShare(t *testing.T) {
	if why := cmp.Or(fixtures.err, fixtures.fileServerErr); why != nil {
		t.Skip(why)
	}
	witnessStore{address: "nfs:" + storeHost + ":/votes", serve: exportShareScript, distro: fixtures.fileServer,
		programs: []string{"exportfs", "rpc.mountd", "rpc.nfsd"}, modules: []string{"nfsd", "nfsv4"}}.runScenarios(t)
}

// TestTwoMachinesAndALUN checks a two-node cluster whose witness store is an iSCSI LUN.
func TestTwoMachinesAndALUN(t *testing.T) {
	if why := cmp.Or(fixtures.err, fixtures.iscsiErr); why != nil {
		t.Skip(why)
	}
	const blank = "test -e /var/log/blank || { dd if=/dev/zero of=" + proto.SharedDisk + " bs=1M count=64; touch /var/log/blank; sync; }\n"
	witnessStore{address: "disk:/dev/disk/by-id/wwn-lab", serve: blank + iscsiTargetScript, attach: iscsiLoginScript, distro: fixtures.iscsi,
		programs: []string{"iscsid", "iscsiadm"}, modules: []string{"sd_mod", "iscsi_tcp", "configfs", "target_core_iblock", "iscsi_target_mod"}}.runScenarios(t)
}

// runScenarios tests two nodes that use a witness store on a third machine. Each scenario begins and ends with
// an unclaimed witness vote.
func (x witnessStore) runScenarios(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	l := startLabWith(t, ctx, func(o *Options) {
		o.Names, o.Modules, o.Files = []string{"node1", "node2", "filer"}, x.modules, map[string]string{}
		for _, p := range x.programs {
			files, err := x.distro.ProgramFiles("usr/sbin/" + p)
			if err != nil {
				t.Fatal(err)
			}
			maps.Copy(o.Files, files)
		}
	})
	s, nodes, filer := &pairTest{T: t, testCluster: &testCluster{ctx: ctx, l: l}}, l.Machines[:2], l.Machines[2]
	defer s.logOnFailure()
	boot := func(s *pairTest, m *Machine) {
		s.powerUp(m)
		mustExec(s, ctx, m, "sh", "-c", map[bool]string{true: x.serve, false: x.attach}[m == filer], "sh", storeHost)
	}
	for _, m := range slices.Backward(l.Machines) {
		boot(s, m)
	}
	s.formPair()
	s.applyConfig(pairConfig + "groups:\n  db:\n    nodes: [node1, node2]\n    resources:\n      - ip: " + vip + "/24\n        interface: eth0\n")
	s.waitUntil("the store is accepted", func() bool {
		a := runPicket(s, ctx, nodes[0], "witness", "use", x.address)
		if s.Logf("%s%s", a.Out, a.Err); a.Exit != 0 && !matches(a.Err, `grace\s+period`) {
			s.Fatal("refused, and not for a filer that has just started")
		}
		return a.Exit == 0
	})
	waitForFreeVote := func(s *pairTest) (owner, standby *Machine) {
		for _, m := range nodes {
			s.waitUntil(m.Name+" knows of a free vote at "+x.address, func() bool {
				st := machineStatus(s, ctx, m)
				owner = l.Machine(st.Group("db").Owner)
				return st.IsCurrent() && st.State == "ok" && st.Witness.Holder == "" && st.Witness.Place == x.address && st.Group("db").State == "running"
			})
		}
		return owner, nodes[1-owner.Index]
	}
	for _, sc := range []struct {
		name  string
		stays bool // the virtual IP must not move, and no machine may lose power
		play  func(s *pairTest, owner, standby *Machine)
	}{
		{"store-is-away", true, func(s *pairTest, owner, _ *Machine) {
			s.must(l.Cut(filer.Name, Mgmt, Both))
			s.waitUntil("both say that they miss it", func() bool {
				st := machineStatus(s, ctx, owner)
				_, one := st.FindCondition("WITNESS_FAILS", "node1:"+x.address)
				_, two := st.FindCondition("WITNESS_FAILS", "node2:"+x.address)
				return one && two
			})
			s.Logf("%s", runPicket(s, ctx, owner, "status").Out)
			s.must(l.Heal(filer.Name, Mgmt))
		}},
		{"cables-between", true, func(s *pairTest, owner, standby *Machine) {
			s.must(errors.Join(l.Cut(standby.Name, Heartbeat, Both), l.Cut(standby.Name, Public, Both)))
			s.checkKeepsWaiting(standby, "OTHER_WENT_ON")
			s.must(errors.Join(l.Heal(standby.Name, Heartbeat), l.Heal(standby.Name, Public)))
		}},
		{"owner-then-all-lose-their-power", false, func(s *pairTest, owner, standby *Machine) {
			begin := time.Now()
			s.must(owner.PowerOff())
			s.waitRunningOn(standby)
			s.Logf("taken over in %v", time.Since(begin).Round(100*time.Millisecond))
			s.must(errors.Join(filer.PowerOff(), standby.PowerOff()))
			boot(s, filer)
			boot(s, owner)
			s.checkKeepsWaiting(owner, "OTHER_WENT_ON")
			boot(s, standby)
		}},
	} {
		ok := t.Run(sc.name, func(t *testing.T) {
			s := &pairTest{T: t, testCluster: s.testCluster}
			owner, standby := waitForFreeVote(s)
			begin := check.Now()
			sc.play(s, owner, standby)
			waitForFreeVote(s)
			s.checkObservations(begin, sc.stays)
		})
		if !ok {
			return
		}
	}
}

// checkObservations checks that the observers found no violation since a harness time. If undisturbed is true,
// it also checks that the virtual IP did not move and that no machine's power changed.
func (s *pairTest) checkObservations(since int64, undisturbed bool) {
	s.Helper()
	rep, err := s.l.CheckOwnership(since, 0)
	s.must(err)
	for _, v := range rep.Violations {
		if v.Rule != check.RuleOldMAC { // See scenario.checkSafety.
			s.Errorf("%s: %s", v.Rule, v.Text)
		}
	}
	if len(rep.NotObserved) > 0 {
		s.Errorf("not observed: %s", strings.Join(rep.NotObserved, "; "))
	}
	h, err := s.l.History()
	s.must(err)
	for _, r := range h.Window(since, 0).Records {
		if undisturbed && (r.Stream == check.StreamPower || r.Stream == check.StreamWriter && r.Kind != check.KindWrite) {
			s.Errorf("nothing had to happen: %+v", r)
		}
	}
}
