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

// drbdConf has r0 on the second network, between hosts that are called otherwise than the nodes.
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

// modules9 names a copy of the kernel's directory of modules that has DRBD 9 in the place of 8.4.
const modules9 = "PICKET_VM_DRBD9"

// drbdFile is drbdConf for the module that the machines have.
func drbdFile() string {
	if os.Getenv(modules9) == "" {
		return drbdConf
	}
	return strings.Replace(drbdConf, "disk { fencing", "options { auto-promote no; }\n\tnet { fencing", 1)
}

const (
	drbdGroup = "  db:\n    nodes: [node1, node2]\n    resources:\n      - drbd: r0\n"
	drbdMount = "      - filesystem: /webdata\n        device: /dev/drbd0\n        type: ext4\n"
	drbdLimit = 2 * time.Minute
)

// mirror is a cluster whose group db has ext4 on DRBD. A node3 has a vote, and no copy.
type mirror struct {
	*testing.T
	*stage
	writers map[string]*Machine // by the name of their file
}

// drbdFiles are mke2fs, drbd-utils and their files, as a machine has them.
func drbdFiles(t *testing.T) map[string]string {
	conf := filepath.Join(t.TempDir(), "drbd.conf")
	if err := os.WriteFile(conf, []byte(drbdFile()), 0o644); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{"etc/drbd.conf": conf}
	for _, dir := range []string{"var/lock", "var/run/drbd", "var/lib/drbd"} {
		files[dir+"/.keep"] = os.DevNull
	}
	for _, p := range []string{"sbin/mke2fs", "sbin/drbdadm", "sbin/drbdsetup", "sbin/drbdmeta", "lib/drbd/drbdadm-84", "lib/drbd/drbdsetup-84"} {
		more, err := shared.drbd.Program(p)
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(files, more)
		files[p] = files["bin/"+filepath.Base(p)]
		delete(files, "bin/"+filepath.Base(p))
	}
	return files
}

// TestDRBD plays stories with the module of Debian's kernel. Each begins and ends with two complete copies.
func TestDRBD(t *testing.T) {
	if shared.why == nil && shared.noDRBD != nil {
		t.Skip(shared.noDRBD)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 45*time.Minute)
	defer cancel()
	l := startWith(t, ctx, func(o *Options) {
		o.Modules, o.Files, o.Spare, o.Domain, o.VIP = []string{"drbd", "loop"}, drbdFiles(t), true, ".example", netip.Addr{}
		if dir := os.Getenv(modules9); dir != "" {
			o.Kernel.Modules, o.Modules = dir, []string{"drbd_transport_tcp", "loop"}
		}
	})
	s := &mirror{t, &stage{ctx: ctx, l: l}, map[string]*Machine{}}
	defer s.explain()
	s.setUp()
	s.nobodyResetItself(nil)
	for _, story := range []struct {
		name string
		play func(s *mirror, primary, peer *Machine)
	}{
		{"move", (*mirror).move},
		{"cord", (*mirror).cord},
		{"leave", (*mirror).leave},
		{"handler", (*mirror).handler},
		{"cable", (*mirror).cable},
		{"accept", (*mirror).accept},
		{"disk", (*mirror).disk},
		{"held", (*mirror).held},
		{"island", (*mirror).island},
		{"adopt", (*mirror).adopt},
	} {
		ok := t.Run(story.name, func(t *testing.T) {
			s := &mirror{t, s.stage, s.writers}
			before := s.resets()
			primary, peer := s.whole()
			story.play(s, primary, peer)
			primary, _ = s.whole()
			s.nothingMissing(primary)
			s.alike(primary)
			if story.name == "held" { // A node that hears of its own fence resets itself if it is quicker than its BMC.
				before = slices.DeleteFunc(s.resets(), func(line string) bool {
					return !slices.Contains(before, line) && !strings.Contains(line, "is marked for fencing")
				})
			}
			if story.name != "island" { // a primary that is cut off cannot unmount what is suspended
				s.nobodyResetItself(before)
			}
		})
		if !ok {
			return
		}
	}
}

// setUp begins with empty disks, and with files that would lose writes.
func (s *mirror) setUp() {
	one, two := s.l.Machines[0], s.l.Machines[1]
	for _, m := range []*Machine{one, two} {
		must(s, s.ctx, m, "drbdadm", "create-md", "--force", "r0")
	}
	base, _, _ := strings.Cut(file(true), "      - filesystem:")
	base = strings.Replace(base, "[node1, node2]", "[node1]", 1)
	// Three machines with DRBD fill two processors: they get more time, and less to do.
	base = strings.Replace(base, "interval: 500ms, warn: 2s, dead: 4s", "interval: 1s, warn: 3s, dead: 5s", 1)
	base = strings.Replace(base, "drain: 2s", "drain: 2s, raft_heartbeat: 2s, raft_election: 2s, lease: 16s, watchdog: 16s", 1)
	formWith(s.T, s.ctx, s.l, base)
	base, _, _ = strings.Cut(base, "  web:")

	s.configure(strings.Replace(drbdFile(), "/bin/picket drbd fence-peer", "/usr/lib/drbd/crm-fence-peer.sh", 1))
	write(s, s.ctx, one, "/tmp/cluster.yaml", base+drbdGroup, 0o600)
	s.until("Pacemaker's handler is refused", func() bool { // a slow machine may not have looked in time
		a := picket(s, s.ctx, one, "apply", "--dry-run", "/tmp/cluster.yaml")
		return a.Exit != 0 && matches(append(a.Out, a.Err...), `fence-peer "/bin/picket drbd fence-peer";`)
	})
	s.configure(drbdFile())
	s.apply(base + drbdGroup)
	s.acceptLoss()
	primary, _ := s.whole()
	must(s, s.ctx, primary, "mke2fs", "-t", "ext4", "-E", "nodiscard", "/dev/drbd0")
	s.apply(base + drbdGroup + drbdMount)
}

func (s *mirror) move(primary, peer *Machine) {
	s.write(primary)
	begin := time.Now()
	s.picket(primary, "group", "move", "db", "--to", peer.Name)
	s.runsOn(peer)
	s.Logf("moved in %v", time.Since(begin).Round(time.Millisecond))
	if !s.complete(primary) {
		s.Error("a move took the old primary out of the set")
	}
	if conf := must(s, s.ctx, peer, "drbdsetup", "show", "r0"); strings.Contains(conf, "al-extents") {
		s.Errorf("the promotion has left a setting behind:\n%s", conf)
	}
}

func (s *mirror) cord(primary, peer *Machine) {
	s.write(primary)
	begin := time.Now()
	s.must(primary.PullCord())
	s.runsOn(peer)
	s.Logf("taken over in %v", time.Since(begin).Round(time.Millisecond))
	if s.complete(primary) {
		s.Error("the dead node is in the set")
	}
	s.nothingMissing(peer)
	s.write(peer)
	s.plugIn(primary)
	s.whole()
	s.move(peer, primary) // so that the rows are read from what was resynchronized
}

// leave: a peer that goes in order outdates itself, and DRBD calls no handler.
func (s *mirror) leave(primary, peer *Machine) {
	name := s.write(primary)
	must(s, s.ctx, peer, "sh", "-c", "touch /run/no-picket; killall picket")
	s.until("the peer is out of the set", func() bool { return !s.complete(peer) })
	s.goesOn(name)
	must(s, s.ctx, peer, "rm", "/run/no-picket")
}

// handler: the daemon does what a handler has failed to do.
func (s *mirror) handler(primary, peer *Machine) {
	name := s.write(primary)
	// The handler does not reach the daemon; the daemon, which watches the kernel, could.
	must(s, s.ctx, primary, "mv", "/run/picket/picket.sock", "/run/picket/away")
	s.must(s.l.Cut(peer.Name, Heartbeat, Both))
	s.until("the handler has failed", func() bool { return strings.Contains(must(s, s.ctx, primary, "dmesg"), "helper broken, returned 1") })
	must(s, s.ctx, primary, "mv", "/run/picket/away", "/run/picket/picket.sock")
	s.goesOn(name)
	if s.complete(peer) {
		s.Error("writes go on, and the peer is in the set")
	}
	if a, err := peer.Exec(s.ctx, "drbdadm", "primary", "r0"); err != nil || a.Exit == 0 {
		s.Fatalf("a node that is no owner was promoted by hand: %v", err)
	}
	s.must(s.l.Heal(peer.Name, Heartbeat))
}

// part cuts the cable of DRBD under a writer, and then pulls the cord of the primary.
func (s *mirror) part(primary, peer *Machine) {
	name, begin := s.write(primary), check.Now()
	must(s, s.ctx, primary, "dmesg", "-c")
	s.must(s.l.Cut(peer.Name, Heartbeat, Both))
	s.until("the peer is out of the set", func() bool { return !s.complete(peer) })
	s.Logf("out of the set %v after the cut", time.Duration(check.Now()-begin).Round(time.Millisecond))
	s.goesOn(name)
	s.Logf("the kernel of the primary:\n%s", must(s, s.ctx, primary, "sh", "-c", "dmesg | grep -E 'susp|helper'"))
	for _, m := range s.l.Machines {
		if e := m.Events(begin); len(e) > 0 {
			s.Errorf("a cut cable has cost %s its power: %v", m.Name, e)
		}
	}
	s.must(primary.PullCord())
	var why []byte
	s.until("the primary is proven dead, and the group waits", func() bool {
		why = picket(s, s.ctx, peer, "why", "db").Out
		return matches(why, "WAITS_FOR_NEWER")
	})
	if s.Logf("%s", why); !matches(why, `waits\s+for\s+`+primary.Name) {
		s.Error("it does not say whom it waits for")
	}
}

func (s *mirror) cable(primary, peer *Machine) {
	s.part(primary, peer)
	s.plugIn(primary)
	s.runsOn(primary)
	s.must(s.l.Heal(peer.Name, Heartbeat))
}

// accept: both have written alone, and the node that comes back gives its writes up.
func (s *mirror) accept(primary, peer *Machine) {
	s.part(primary, peer)
	lost := fmt.Sprint("rows", len(s.writers)-1)
	s.writers[lost] = nil
	s.acceptLoss()
	s.runsOn(peer)
	s.write(peer)
	s.must(s.l.Heal(peer.Name, Heartbeat))
	s.plugIn(primary)
	s.whole()
	if log := must(s, s.ctx, primary, "dmesg"); !strings.Contains(log, "manually solved") {
		s.Errorf("there was no split brain:\n%s", log)
	}
	s.move(peer, primary)
}

func (s *mirror) disk(primary, peer *Machine) {
	s.write(primary)
	begin, boot := check.Now(), primary.Boot()
	s.must(primary.LoseSpare())
	s.runsOn(peer)
	s.Logf("moved %v after the loss", time.Duration(check.Now()-begin).Round(time.Millisecond))
	if s.complete(primary) || primary.Boot() != boot {
		s.Errorf("the node without a disk is in the set, or has lost its power: %v", primary.Events(begin))
	}
	s.Logf("%s", picket(s, s.ctx, peer, "status").Out)
	s.nothingMissing(peer)
	s.must(primary.PowerOff())
	s.plugIn(primary)
}

// held: a primary that cannot be demoted loses its power before the peer is promoted.
func (s *mirror) held(primary, peer *Machine) {
	s.write(primary)
	// The kernel holds it for a loop device, as it does for multipathd or LVM: there is no process to end.
	must(s, s.ctx, primary, "sh", "-c", "busybox losetup -r /dev/loop0 /dev/drbd0")
	boot := primary.Boot()
	picket(s, s.ctx, peer, "group", "move", "db", "--to", peer.Name)
	s.runsOn(peer)
	if primary.Boot() == boot {
		s.Error("the peer is the primary, and the machine that holds the device runs on")
	}
	if events := picket(s, s.ctx, peer, "events").Out; !matches(events, `(?i)held\s+open`) {
		s.Errorf("no event names the cause:\n%s", events)
	}
	s.nothingMissing(peer)
	s.until(primary.Name+" has booted", func() bool { return primary.Boot() != "" })
}

// island: a primary that reaches neither its peer nor the log acknowledges nothing.
func (s *mirror) island(primary, peer *Machine) {
	s.write(primary)
	for _, net := range []string{Public, Heartbeat} {
		s.must(s.l.Cut(primary.Name, net, Both))
	}
	s.runsOn(peer)
	s.nothingMissing(peer)
	for _, net := range []string{Public, Heartbeat} {
		s.must(s.l.Heal(primary.Name, net))
	}
	s.plugIn(primary)
}

// adopt: a primary that was made by hand is taken over under its writer.
func (s *mirror) adopt(_, _ *Machine) {
	one, two := s.l.Machines[0], s.l.Machines[1]
	whole := must(s, s.ctx, one, "picket", "config", "show") + "\n"
	without, _, _ := strings.Cut(whole, "groups:")
	s.apply(without)
	for _, m := range []*Machine{one, two} {
		s.until("r0 is down", func() bool { return must(s, s.ctx, m, "drbdsetup", "events2", "--now") == "exists -" })
	}
	for _, m := range []*Machine{one, two} {
		must(s, s.ctx, m, "drbdadm", "up", "r0")
	}
	s.until("r0 is connected", func() bool { return must(s, s.ctx, two, "drbdadm", "dstate", "r0") == "UpToDate/UpToDate" })
	must(s, s.ctx, two, "sh", "-c", "drbdadm primary r0 && mount -t ext4 /dev/drbd0 /webdata")
	name := s.write(two)
	s.apply(whole)
	s.runsOn(two)
	s.goesOn(name)
}

func (s *mirror) apply(text string) {
	s.Helper()
	write(s, s.ctx, s.l.Machines[0], "/tmp/cluster.yaml", text, 0o600)
	s.picket(s.l.Machines[0], "apply", "/tmp/cluster.yaml")
}

func (s *mirror) configure(text string) {
	s.Helper()
	for _, m := range s.l.Machines[:2] {
		write(s, s.ctx, m, "/etc/drbd.conf", text, 0o644)
	}
}

func (s *mirror) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *mirror) picket(m *Machine, args ...string) {
	s.Helper()
	if a := picket(s, s.ctx, m, args...); a.Exit != 0 {
		s.Fatalf("picket %v: exit %d: %s%s", args, a.Exit, a.Out, a.Err)
	}
}

func (s *mirror) until(what string, is func() bool) {
	s.Helper()
	for end := time.Now().Add(drbdLimit); !is(); time.Sleep(2 * pollEvery) {
		if time.Now().After(end) {
			s.Fatalf("not in %v: %s", drbdLimit, what)
		}
	}
}

func (s *mirror) plugIn(m *Machine) {
	s.Helper()
	s.must(m.PlugCord())
	s.until(m.Name+" has booted", func() bool { return m.Boot() != "" })
}

func (s *mirror) runsOn(m *Machine) {
	s.Helper()
	s.until("db runs on "+m.Name, func() bool {
		db := s.status().Group("db")
		return db.Owner == m.Name && db.State == "running"
	})
}

// acceptLoss types the command that picket names.
func (s *mirror) acceptLoss() {
	s.Helper()
	m := s.l.Machines[len(s.l.Machines)-1]
	var command string
	s.until("picket names the loss", func() bool {
		command = regexp.MustCompile(`group accept-loss db --node \w+ --loss \d+`).FindString(strings.Join(strings.Fields(string(picket(s, s.ctx, m, "why", "db").Out)), " "))
		return command != ""
	})
	s.picket(m, strings.Fields(command)...)
}

// complete reports whether a node is in the set, as the leader or a node close behind it tells.
func (s *mirror) complete(m *Machine) bool {
	s.Helper()
	var st struct {
		Groups []struct {
			Copies []struct {
				Node     string
				Complete bool
			}
		}
	}
	s.until("a node with a majority tells of the copies", func() bool {
		teller := s.l.Machine(s.status().Node)
		if teller == nil {
			return false
		}
		b, err := s.get(teller, "/v1/status")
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

// whole waits until the group runs, and the other node has every write.
func (s *mirror) whole() (primary, peer *Machine) {
	s.Helper()
	s.until("db runs with two complete copies", func() bool {
		db := s.status().Group("db")
		if primary, peer = s.l.Machines[0], s.l.Machines[1]; db.Owner == peer.Name {
			primary, peer = peer, primary
		}
		return db.State == "running" && s.complete(peer)
	})
	return primary, peer
}

// write starts a writer of numbered rows in the place of the last one, and returns the name of its file.
func (s *mirror) write(m *Machine) string {
	s.Helper()
	s.until("the file system is mounted", func() bool { return strings.Contains(must(s, s.ctx, m, "cat", "/proc/mounts"), "/webdata") })
	must(s, s.ctx, m, "sh", "-c", "killall guest; true")
	name := fmt.Sprint("rows", len(s.writers))
	s.writers[name] = m
	_, err := m.Do(s.ctx, proto.Request{Argv: []string{"guest", "rows", "/webdata/" + name}, Detach: true})
	s.must(err)
	s.goesOn(name)
	return name
}

// acknowledged is the number of the last row that a writer was told to be safe.
func (s *mirror) acknowledged(name string) (n int) {
	if all := regexp.MustCompile(`<`+name+` (\d+)>`).FindAllStringSubmatch(s.writers[name].Console(), -1); len(all) > 0 {
		n = atoi(s, all[len(all)-1][1])
	}
	return n
}

func (s *mirror) goesOn(name string) {
	s.Helper()
	n := s.acknowledged(name)
	s.until("writes go on", func() bool { return s.acknowledged(name) >= n+10 })
}

// nothingMissing reads the rows of all writers but those whose loss was accepted.
func (s *mirror) nothingMissing(m *Machine) {
	s.Helper()
	sum := 0
	for name, writer := range s.writers {
		if writer == nil {
			continue
		}
		n := s.acknowledged(name)
		rows := strings.Fields(must(s, s.ctx, m, "cat", "/webdata/"+name))
		for i := range n {
			if i >= len(rows) || rows[i] != strconv.Itoa(i+1) {
				s.Fatalf("%s lacks row %d of %s, of which %d were acknowledged", m.Name, i+1, name, n)
			}
		}
		sum += n
	}
	s.Logf("%s has all %d acknowledged rows", m.Name, sum)
}

// alike compares the two disks from outside, once nothing is written: the log calls both complete.
func (s *mirror) alike(primary *Machine) {
	s.Helper()
	must(s, s.ctx, primary, "sh", "-c", "killall guest; sync")
	size := 512 * atoi(s, must(s, s.ctx, primary, "cat", "/sys/block/drbd0/size"))
	const block = 4096
	var differ []int
	for range 10 { // the file system may still be writing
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
		time.Sleep(pollEvery)
	}
	s.Fatalf("the two disks differ in the blocks %v", differ)
}

// resets are the reasons for which daemons have reset their own machines so far.
func (s *mirror) resets() (all []string) {
	for _, m := range s.l.Machines {
		all = append(all, regexp.MustCompile(`.*picket is resetting this machine.*`).FindAllString(m.Console(), -1)...)
	}
	return all
}

func (s *mirror) nobodyResetItself(before []string) {
	s.Helper()
	if now := s.resets(); len(now) > len(before) {
		s.Errorf("a machine has reset itself:\n%s", strings.Join(now, "\n"))
	}
}

func (s *mirror) explain() {
	for _, m := range s.l.Machines {
		if s.Failed() && m.Boot() != "" {
			a, err := m.Exec(s.ctx, "sh", "-c", "picket status; grep -v ' late' /var/log/picket | tail -n 50; dmesg | tail -n 150")
			s.Logf("%s (%v):\n%s", m.Name, err, a.Out)
		}
	}
}
