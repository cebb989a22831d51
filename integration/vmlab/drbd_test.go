//go:build vm

package vmlab

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// drbdConf defines the resource r0 on the heartbeat network. Its host names differ from the node names.
const drbdConf = `global { usage-count no; }
common {
	handlers { fence-peer "/bin/picket drbd fence-peer"; }
	disk { fencing resource-and-stonith; }
}
resource r0 {
	device /dev/drbd0;
	disk ` + SpareDisk + `;
	meta-disk internal;
	disk { c-plan-ahead 0; resync-rate 20M; }
	net { timeout 30; ping-int 4; ping-timeout 20; connect-int 4; }
	on node1.example { address 10.10.10.11:7789; }
	on node2.example { address 10.10.10.12:7789; }
}
`

// drbd9ModulesEnv is the environment variable that names a copy of the kernel's module directory with DRBD 9 in
// place of 8.4.
const drbd9ModulesEnv = "PICKET_VM_DRBD9"

// drbdConfForModule returns drbdConf, adapted to the DRBD version that the machines use.
func drbdConfForModule() string {
	if os.Getenv(drbd9ModulesEnv) == "" {
		return drbdConf
	}
	return strings.Replace(drbdConf, "disk { fencing", "options { auto-promote no; }\n\tnet { fencing", 1)
}

const (
	drbdGroup   = "  db:\n    nodes: [node1, node2]\n    resources:\n      - drbd: r0\n"
	drbdMount   = "      - filesystem: /webdata\n        device: /dev/drbd0\n        type: ext4\n"
	drbdTimeout = 2 * time.Minute
)

// A pairTest tests a cluster whose group db runs on node1 or node2. In the DRBD tests, the group has ext4 on
// DRBD, and node3, if there is one, votes but has no replica.
type pairTest struct {
	*testing.T
	*testCluster
	writers map[string]*Machine // by file name; nil if the loss of the writer's rows was accepted
}

// drbdFiles returns mke2fs, drbd-utils and their supporting files in the form of Options.Files.
func drbdFiles(t *testing.T) map[string]string {
	conf := filepath.Join(t.TempDir(), "drbd.conf")
	if err := os.WriteFile(conf, []byte(drbdConfForModule()), 0o644); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{"etc/drbd.conf": conf}
	for _, dir := range []string{"var/lock", "var/run/drbd", "var/lib/drbd"} {
		files[dir+"/.keep"] = os.DevNull
	}
	for _, p := range []string{"sbin/mke2fs", "sbin/drbdadm", "sbin/drbdsetup", "sbin/drbdmeta", "lib/drbd/drbdadm-84", "lib/drbd/drbdsetup-84"} {
		more, err := fixtures.drbd.ProgramFiles(p)
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(files, more)
		files[p] = files["bin/"+filepath.Base(p)]
		delete(files, "bin/"+filepath.Base(p))
	}
	return files
}

// TestDRBD checks failure scenarios with the DRBD module of Debian's kernel. Each scenario begins and ends with
// two in-sync replicas.
func TestDRBD(t *testing.T) {
	if fixtures.err == nil && fixtures.drbdErr != nil {
		t.Skip(fixtures.drbdErr)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 45*time.Minute)
	defer cancel()
	l := startLabWith(t, ctx, func(o *Options) {
		o.Modules, o.Files, o.Spare, o.Domain, o.VIP = []string{"drbd", "loop"}, drbdFiles(t), true, ".example", netip.Addr{}
		if dir := os.Getenv(drbd9ModulesEnv); dir != "" {
			o.Kernel.Modules, o.Modules = dir, []string{"drbd_transport_tcp", "loop"}
		}
	})
	s := &pairTest{t, &testCluster{ctx: ctx, l: l}, map[string]*Machine{}}
	defer s.logOnFailure()
	s.setUpDRBD()
	s.checkNoSelfReset(nil)
	for _, sc := range []struct {
		name string
		play func(s *pairTest, primary, peer *Machine)
	}{
		{"move", (*pairTest).testSwitchover},
		{"cord", (*pairTest).testPrimaryUnplugged},
		{"leave", (*pairTest).testPeerShutdown},
		{"handler", (*pairTest).testHandlerFailure},
		{"cable", (*pairTest).testReplicationLinkCut},
		{"accept", (*pairTest).testAcceptLoss},
		{"disk", (*pairTest).testDiskFailure},
		{"held", (*pairTest).testDeviceHeldOpen},
		{"island", (*pairTest).testPrimaryIsolated},
		{"adopt", (*pairTest).testAdoptPrimary},
	} {
		ok := t.Run(sc.name, func(t *testing.T) {
			s := &pairTest{t, s.testCluster, s.writers}
			before := s.selfResets()
			primary, peer := s.waitInSync()
			sc.play(s, primary, peer)
			primary, _ = s.waitInSync()
			s.checkAckedRows(primary)
			s.checkDisksEqual(primary)
			if sc.name == "held" { // A node that learns that it is being fenced resets itself if it is faster than its BMC.
				before = slices.DeleteFunc(s.selfResets(), func(line string) bool {
					return !slices.Contains(before, line) && !strings.Contains(line, "is marked for fencing")
				})
			}
			if sc.name != "island" { // An isolated primary cannot unmount a suspended device, so it may reset itself.
				s.checkNoSelfReset(before)
			}
		})
		if !ok {
			return
		}
	}
}

// setUpDRBD creates the cluster and the group from empty disks. It first checks that picket rejects a DRBD
// configuration that could lose writes.
func (s *pairTest) setUpDRBD() {
	one, two := s.l.Machines[0], s.l.Machines[1]
	for _, m := range []*Machine{one, two} {
		mustExec(s, s.ctx, m, "drbdadm", "create-md", "--force", "r0")
	}
	base, _, _ := strings.Cut(clusterConfig(true), "      - filesystem:")
	base = strings.Replace(base, "[node1, node2]", "[node1]", 1)
	// Three machines with DRBD saturate two CPUs, so use longer timeouts and fewer heartbeats.
	base = strings.Replace(base, "interval: 500ms, warn: 2s, dead: 4s", "interval: 1s, warn: 3s, dead: 5s", 1)
	formClusterWith(s.T, s.ctx, s.l, base)
	base, _, _ = strings.Cut(base, "  web:")

	s.writeDRBDConf(strings.Replace(drbdConfForModule(), "/bin/picket drbd fence-peer", "/usr/lib/drbd/crm-fence-peer.sh", 1))
	writeGuestFile(s, s.ctx, one, "/tmp/cluster.yaml", base+drbdGroup, 0o600)
	s.waitUntil("Pacemaker's handler is refused", func() bool { // A slow machine may not finish its check in time, so retry.
		a := runPicket(s, s.ctx, one, "apply", "--dry-run", "/tmp/cluster.yaml")
		return a.Exit != 0 && matches(append(a.Out, a.Err...), `fence-peer "/bin/picket drbd fence-peer";`)
	})
	s.writeDRBDConf(drbdConfForModule())
	s.applyConfig(base + drbdGroup)
	s.acceptLoss()
	primary, _ := s.waitInSync()
	mustExec(s, s.ctx, primary, "mke2fs", "-t", "ext4", "-E", "nodiscard", "/dev/drbd0")
	s.applyConfig(base + drbdGroup + drbdMount)
}

func (s *pairTest) testSwitchover(primary, peer *Machine) {
	s.startWriter(primary)
	begin := time.Now()
	s.mustPicket(primary, "group", "move", "db", "--to", peer.Name)
	s.waitRunningOn(peer)
	s.Logf("moved in %v", time.Since(begin).Round(time.Millisecond))
	if !s.isInSync(primary) {
		s.Error("a move took the old primary out of the set")
	}
	if conf := mustExec(s, s.ctx, peer, "drbdsetup", "show", "r0"); strings.Contains(conf, "al-extents") {
		s.Errorf("the promotion has left a setting behind:\n%s", conf)
	}
}

func (s *pairTest) testPrimaryUnplugged(primary, peer *Machine) {
	s.startWriter(primary)
	begin := time.Now()
	s.must(primary.UnplugPower())
	s.waitRunningOn(peer)
	s.Logf("taken over in %v", time.Since(begin).Round(time.Millisecond))
	if s.isInSync(primary) {
		s.Error("the dead node is in the set")
	}
	s.checkAckedRows(peer)
	s.startWriter(peer)
	s.powerUp(primary)
	s.waitInSync()
	s.testSwitchover(peer, primary) // Move back, so that the rows are read from the resynchronized replica.
}

// testPeerShutdown checks that writes continue when the peer shuts down gracefully. The peer marks itself as
// outdated, so DRBD calls no handler.
func (s *pairTest) testPeerShutdown(primary, peer *Machine) {
	name := s.startWriter(primary)
	mustExec(s, s.ctx, peer, "sh", "-c", "touch /run/no-picket; killall picket")
	s.waitUntil("the peer is out of the set", func() bool { return !s.isInSync(peer) })
	s.waitForWrites(name)
	mustExec(s, s.ctx, peer, "rm", "/run/no-picket")
}

// testHandlerFailure checks that the daemon takes over the job of a fence-peer handler that has failed.
func (s *pairTest) testHandlerFailure(primary, peer *Machine) {
	name := s.startWriter(primary)
	// Hide the socket, so that the handler cannot reach the daemon. The daemon still sees the kernel's events.
	mustExec(s, s.ctx, primary, "mv", "/run/picket/picket.sock", "/run/picket/away")
	s.must(s.l.Cut(peer.Name, Heartbeat, Both))
	s.waitUntil("the handler has failed", func() bool {
		return strings.Contains(mustExec(s, s.ctx, primary, "dmesg"), "helper broken, returned 1")
	})
	mustExec(s, s.ctx, primary, "mv", "/run/picket/away", "/run/picket/picket.sock")
	s.waitForWrites(name)
	if s.isInSync(peer) {
		s.Error("writes go on, and the peer is in the set")
	}
	if a, err := peer.Exec(s.ctx, "drbdadm", "primary", "r0"); err != nil || a.Exit == 0 {
		s.Fatalf("a node that is no owner was promoted by hand: %v", err)
	}
	s.must(s.l.Heal(peer.Name, Heartbeat))
}

// cutLinkAndUnplugPrimary cuts the replication link while a writer is running, and then unplugs the primary. It
// checks that the group waits for the primary, which has the newer data.
func (s *pairTest) cutLinkAndUnplugPrimary(primary, peer *Machine) {
	name, begin := s.startWriter(primary), check.Now()
	mustExec(s, s.ctx, primary, "dmesg", "-c")
	s.must(s.l.Cut(peer.Name, Heartbeat, Both))
	s.waitUntil("the peer is out of the set", func() bool { return !s.isInSync(peer) })
	s.Logf("out of the set %v after the cut", time.Duration(check.Now()-begin).Round(time.Millisecond))
	s.waitForWrites(name)
	s.Logf("the kernel of the primary:\n%s", mustExec(s, s.ctx, primary, "sh", "-c", "dmesg | grep -E 'susp|helper'"))
	for _, m := range s.l.Machines {
		if e := m.HardwareEvents(begin); len(e) > 0 {
			s.Errorf("a cut cable has cost %s its power: %v", m.Name, e)
		}
	}
	s.must(primary.UnplugPower())
	var why []byte
	s.waitUntil("the primary is proven dead, and the group waits", func() bool {
		// Starting a command for each poll would slow the daemon down.
		if b, _ := s.get(peer, "/v1/status"); !matches(b, "WAITS_FOR_NEWER") {
			return false
		}
		why = runPicket(s, s.ctx, peer, "why", "db").Out
		return matches(why, "WAITS_FOR_NEWER")
	})
	if s.Logf("%s", why); !matches(why, `waiting\s+for\s+`+primary.Name) {
		s.Error("it does not say whom it waits for")
	}
}

func (s *pairTest) testReplicationLinkCut(primary, peer *Machine) {
	s.cutLinkAndUnplugPrimary(primary, peer)
	s.powerUp(primary)
	s.waitRunningOn(primary)
	s.must(s.l.Heal(peer.Name, Heartbeat))
}

// testAcceptLoss lets both nodes write independently by accepting the loss, and checks that the returning node
// discards its writes.
func (s *pairTest) testAcceptLoss(primary, peer *Machine) {
	s.cutLinkAndUnplugPrimary(primary, peer)
	lost := fmt.Sprint("rows", len(s.writers)-1)
	s.writers[lost] = nil
	s.acceptLoss()
	s.waitRunningOn(peer)
	s.startWriter(peer)
	s.must(s.l.Heal(peer.Name, Heartbeat))
	s.powerUp(primary)
	s.waitInSync()
	if log := mustExec(s, s.ctx, primary, "dmesg"); !strings.Contains(log, "manually solved") {
		s.Errorf("there was no split brain:\n%s", log)
	}
	s.testSwitchover(peer, primary)
}

func (s *pairTest) testDiskFailure(primary, peer *Machine) {
	s.startWriter(primary)
	begin, boot := check.Now(), primary.BootID()
	s.must(primary.FailSpareDisk())
	s.waitRunningOn(peer)
	s.Logf("moved %v after the loss", time.Duration(check.Now()-begin).Round(time.Millisecond))
	if s.isInSync(primary) || primary.BootID() != boot {
		s.Errorf("the node without a disk is in the set, or has lost its power: %v", primary.HardwareEvents(begin))
	}
	s.Logf("%s", runPicket(s, s.ctx, peer, "status").Out)
	s.checkAckedRows(peer)
	s.must(primary.PowerOff())
	s.powerUp(primary)
}

// testDeviceHeldOpen checks that a primary that cannot be demoted is fenced before the peer is promoted.
func (s *pairTest) testDeviceHeldOpen(primary, peer *Machine) {
	s.startWriter(primary)
	// A loop device makes the kernel hold the DRBD device open, as multipathd or LVM would, so there is no
	// process to kill.
	mustExec(s, s.ctx, primary, "sh", "-c", "busybox losetup -r /dev/loop0 /dev/drbd0")
	boot := primary.BootID()
	runPicket(s, s.ctx, peer, "group", "move", "db", "--to", peer.Name)
	s.waitRunningOn(peer)
	if primary.BootID() == boot {
		s.Error("the peer is the primary, and the machine that holds the device runs on")
	}
	if events := runPicket(s, s.ctx, peer, "events").Out; !matches(events, `(?i)held\s+open`) {
		s.Errorf("no event names the cause:\n%s", events)
	}
	s.checkAckedRows(peer)
	s.waitUntil(primary.Name+" has booted", func() bool { return primary.BootID() != "" })
}

// testPrimaryIsolated checks that a primary that reaches neither its peer nor quorum acknowledges no writes
// that the new primary lacks.
func (s *pairTest) testPrimaryIsolated(primary, peer *Machine) {
	s.startWriter(primary)
	for _, net := range []string{Public, Heartbeat} {
		s.must(s.l.Cut(primary.Name, net, Both))
	}
	s.waitRunningOn(peer)
	s.checkAckedRows(peer)
	for _, net := range []string{Public, Heartbeat} {
		s.must(s.l.Heal(primary.Name, net))
	}
	s.powerUp(primary)
}

// testAdoptPrimary checks that picket adopts a manually promoted primary without interrupting its writer.
func (s *pairTest) testAdoptPrimary(_, _ *Machine) {
	one, two := s.l.Machines[0], s.l.Machines[1]
	fullConfig := mustExec(s, s.ctx, one, "picket", "config", "show") + "\n"
	noGroups, _, _ := strings.Cut(fullConfig, "groups:")
	s.applyConfig(noGroups + "groups: {}\n")
	for _, m := range []*Machine{one, two} {
		s.waitUntil("r0 is down", func() bool { return mustExec(s, s.ctx, m, "drbdsetup", "events2", "--now") == "exists -" })
	}
	for _, m := range []*Machine{one, two} {
		mustExec(s, s.ctx, m, "drbdadm", "up", "r0")
	}
	s.waitUntil("r0 is connected", func() bool { return mustExec(s, s.ctx, two, "drbdadm", "dstate", "r0") == "UpToDate/UpToDate" })
	mustExec(s, s.ctx, two, "sh", "-c", "drbdadm primary r0 && mount -t ext4 /dev/drbd0 /webdata")
	name := s.startWriter(two)
	s.applyConfig(fullConfig)
	s.waitRunningOn(two)
	s.waitForWrites(name)
}

func (s *pairTest) applyConfig(text string) {
	s.Helper()
	writeGuestFile(s, s.ctx, s.l.Machines[0], "/tmp/cluster.yaml", text, 0o600)
	s.mustPicket(s.l.Machines[0], "apply", "/tmp/cluster.yaml")
}

func (s *pairTest) writeDRBDConf(text string) {
	s.Helper()
	for _, m := range s.l.Machines[:2] {
		writeGuestFile(s, s.ctx, m, "/etc/drbd.conf", text, 0o644)
	}
}

func (s *pairTest) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *pairTest) mustPicket(m *Machine, args ...string) {
	s.Helper()
	if a := runPicket(s, s.ctx, m, args...); a.Exit != 0 {
		s.Fatalf("picket %v: exit %d: %s%s", args, a.Exit, a.Out, a.Err)
	}
}

func (s *pairTest) waitUntil(what string, cond func() bool) {
	s.Helper()
	for end := time.Now().Add(drbdTimeout); !cond(); time.Sleep(2 * pollInterval) {
		if time.Now().After(end) {
			s.Fatalf("not in %v: %s", drbdTimeout, what)
		}
	}
}

func (s *pairTest) powerUp(m *Machine) {
	s.Helper()
	s.must(m.PlugPower())
	s.waitUntil(m.Name+" has booted", func() bool { return m.BootID() != "" })
}

func (s *pairTest) waitRunningOn(m *Machine) {
	s.Helper()
	s.waitUntil("db runs on "+m.Name, func() bool {
		db := s.status().Group("db")
		return db.Owner == m.Name && db.State == "running"
	})
}

// acceptLoss runs the accept-loss command that picket why recommends.
func (s *pairTest) acceptLoss() {
	s.Helper()
	m := s.l.Machines[len(s.l.Machines)-1]
	var command string
	s.waitUntil("picket names the loss", func() bool {
		command = regexp.MustCompile(`group accept-loss db --node \w+ --loss \d+`).FindString(strings.Join(strings.Fields(string(runPicket(s, s.ctx, m, "why", "db").Out)), " "))
		return command != ""
	})
	// picket names no node for new disks, because it cannot tell whether one of them has data.
	s.mustPicket(m, strings.Fields(strings.Replace(command, "NODE", s.l.Machines[0].Name, 1))...)
}

// isInSync reports whether a machine is in the in-sync set, according to the leader or another node with a
// current status.
func (s *pairTest) isInSync(m *Machine) bool {
	s.Helper()
	var st struct {
		Groups []struct {
			Copies []struct {
				Node     string
				Complete bool
			}
		}
	}
	s.waitUntil("a node with a majority tells of the copies", func() bool {
		via := s.l.Machine(s.status().Node)
		if via == nil {
			return false
		}
		b, err := s.get(via, "/v1/status")
		return err == nil && json.Unmarshal(b, &st) == nil && len(st.Groups) == 1
	})
	for _, c := range st.Groups[0].Copies {
		if c.Node == m.Name {
			return c.Complete
		}
	}
	s.Fatalf("status names no copy on %s", m.Name)
	return false
}

// waitInSync waits until the group is running and the peer's replica is in sync.
func (s *pairTest) waitInSync() (primary, peer *Machine) {
	s.Helper()
	s.waitUntil("db runs with two complete copies", func() bool {
		db := s.status().Group("db")
		if primary, peer = s.l.Machines[0], s.l.Machines[1]; db.Owner == peer.Name {
			primary, peer = peer, primary
		}
		return db.State == "running" && s.isInSync(peer)
	})
	return primary, peer
}

// startWriter starts a writer of numbered rows on a machine, replacing any previous one there. It returns the
// name of the writer's file.
func (s *pairTest) startWriter(m *Machine) string {
	s.Helper()
	s.waitUntil("the file system is mounted", func() bool { return strings.Contains(mustExec(s, s.ctx, m, "cat", "/proc/mounts"), "/webdata") })
	mustExec(s, s.ctx, m, "sh", "-c", "killall guest; true")
	name := fmt.Sprint("rows", len(s.writers))
	s.writers[name] = m
	_, err := m.Do(s.ctx, proto.Request{Argv: []string{"guest", "rows", "/webdata/" + name}, Detach: true})
	s.must(err)
	s.waitForWrites(name)
	return name
}

// lastAckedRow returns the number of the last row that the named writer has synced successfully.
func (s *pairTest) lastAckedRow(name string) (n int) {
	if all := regexp.MustCompile(`<`+name+` (\d+)>`).FindAllStringSubmatch(s.writers[name].ConsoleOutput(), -1); len(all) > 0 {
		n = atoi(s, all[len(all)-1][1])
	}
	return n
}

// waitForWrites waits until the named writer has synced ten more rows.
func (s *pairTest) waitForWrites(name string) {
	s.Helper()
	n := s.lastAckedRow(name)
	s.waitUntil("writes go on", func() bool { return s.lastAckedRow(name) >= n+10 })
}

// checkAckedRows checks that a machine has every acknowledged row of every writer, except for writers whose
// loss was accepted.
func (s *pairTest) checkAckedRows(m *Machine) {
	s.Helper()
	sum := 0
	for name, writer := range s.writers {
		if writer == nil {
			continue
		}
		n := s.lastAckedRow(name)
		rows := strings.Fields(mustExec(s, s.ctx, m, "cat", "/webdata/"+name))
		for i := range n {
			if i >= len(rows) || rows[i] != strconv.Itoa(i+1) {
				s.Fatalf("%s lacks row %d of %s, of which %d were acknowledged", m.Name, i+1, name, n)
			}
		}
		sum += n
	}
	s.Logf("%s has all %d acknowledged rows", m.Name, sum)
}

// checkDisksEqual stops the writer and checks from the host that the disks of both replicas are identical. The
// caller must have waited until both are in sync.
func (s *pairTest) checkDisksEqual(primary *Machine) {
	s.Helper()
	mustExec(s, s.ctx, primary, "sh", "-c", "killall guest; sync")
	size := 512 * atoi(s, mustExec(s, s.ctx, primary, "cat", "/sys/block/drbd0/size"))
	const block = 4096
	var differ []int
	for range 10 { // The file system may still be writing.
		var disks [2][]byte
		for i := range disks {
			var err error
			disks[i], err = os.ReadFile(filepath.Join(s.l.Machines[i].dir, "spare"))
			s.must(err)
		}
		differ = nil
		for at := 0; at < size; at += block {
			if !bytes.Equal(disks[0][at:at+block], disks[1][at:at+block]) {
				differ = append(differ, at/block)
			}
		}
		if differ == nil {
			return
		}
		time.Sleep(pollInterval)
	}
	s.Fatalf("the two disks differ in the blocks %v", differ)
}

// selfResets returns the console lines in which daemons have announced a reset of their own machine.
func (s *pairTest) selfResets() (all []string) {
	for _, m := range s.l.Machines {
		all = append(all, regexp.MustCompile(`.*picket is resetting this machine.*`).FindAllString(m.ConsoleOutput(), -1)...)
	}
	return all
}

func (s *pairTest) checkNoSelfReset(before []string) {
	s.Helper()
	if now := s.selfResets(); len(now) > len(before) {
		s.Errorf("a machine has reset itself:\n%s", strings.Join(now, "\n"))
	}
}

func (s *pairTest) logOnFailure() {
	for _, m := range s.l.Machines {
		if s.Failed() && m.BootID() != "" {
			a, err := m.Exec(s.ctx, "sh", "-c", "picket status; grep -v ' late' /var/log/picket | tail -n 50; dmesg | tail -n 150")
			s.Logf("%s (%v):\n%s", m.Name, err, a.Out)
		}
	}
}
