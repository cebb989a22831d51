//go:build vm

package vmlab

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

var compareTiming = flag.String("compare-timing", "cautious", "picket's timing profile in TestCompareStorageFailover; default needs a fast, idle host")

// installPacemaker creates what an installation of the packages would. It also runs the fence agent, whose first run under TCG
// takes longer than Pacemaker waits for its metadata.
const installPacemaker = `
echo hacluster:x:120:120::/var/lib/pacemaker:/usr/sbin/nologin >> /etc/passwd; echo haclient:x:120: >> /etc/group
for d in /var/lib/pacemaker /var/lib/pacemaker/cib /var/lib/pacemaker/cores /var/lib/pacemaker/pengine /var/log/pacemaker; do
	install -d -o hacluster -g haclient $d
done
mkdir -p /webdata /run/resource-agents /var/run/resource-agents /var/lib/corosync
printf 'activation {\n volume_list = []\n}\n' > /etc/lvm/lvmlocal.conf
fence_sbd -o metadata > /dev/null
`

// clearReservations removes picket's keys, through one path of each disk.
const clearReservations = `
for map in /sys/block/dm-*; do
	set -- $map/slaves/*; path=/dev/${1##*/}
	for i in 1 2 3; do sg_turs $path || true; done
	sg_persist -n --out --register-ignore --param-sark 1 $path; sg_persist -n --out --clear --param-rk 1 $path
done
`

// startPacemaker bypasses the packaged units, whose start limits are too short for an emulated machine.
const startPacemaker = `
systemd-run -q --collect -u plain-corosync -p Type=notify -p LimitMEMLOCK=infinity corosync -f
systemd-run -q --collect -u plain-pacemaker -E SBD_SYNC_RESOURCE_STARTUP=no pacemakerd
`

// startSBD runs the daemon without a watchdog (-WW), and makes it exit instead of resetting its machine (-ZZ). Neither affects how
// long the other node waits.
var startSBD = `
disk=` + storageDisk(2) + `
sbd -d $disk allocate $(uname -n); sbd -d $disk message LOCAL clear
systemd-run -q --collect -u plain-sbd -p Type=forking -E SBD_PACEMAKER=no -E SBD_SYNC_RESOURCE_STARTUP=no sbd -d $disk -R -WW -ZZ -p /run/sbd.pid watch
`

// resetFencedNode replaces the reboot that a node needs after fencing, which would erase its root file system.
const resetFencedNode = `
systemctl kill -s KILL plain-pacemaker plain-corosync plain-sbd || true
systemctl stop plain-pacemaker plain-corosync plain-sbd || true
rm -rf /dev/shm/qb-*
ip addr del ` + vip + `/24 dev eth0 || true
umount /webdata || true
test ! -e /dev/mapper/shared-data || dmsetup remove --retry shared-data
`

// corosyncConfig leaves all timeouts at their defaults.
func corosyncConfig(machines []*Machine) string {
	text := "totem {\nversion: 2\ncluster_name: demo\ncrypto_cipher: none\ncrypto_hash: none\n}\n" +
		"system {\nsched_rr: no\n}\nquorum {\nprovider: corosync_votequorum\ntwo_node: 1\n}\nnodelist {\n"
	for _, m := range machines {
		text += fmt.Sprintf("node {\nname: %s\nnodeid: %d\nring0_addr: %s\nring1_addr: %s\n}\n",
			m.Name, m.Index+1, Addr(m.Index, Heartbeat), Addr(m.Index, Public))
	}
	return text + "}\n"
}

// storageCIB is the equivalent of storageGroup. It disables load throttling, allows for slow agents, and does not delay fencing.
var storageCIB = fmt.Sprintf(`<configuration>
<crm_config><cluster_property_set id="options">
  <nvpair id="load" name="load-threshold" value="10000%%"/><nvpair id="fence-timeout" name="stonith-timeout" value="300s"/>
</cluster_property_set></crm_config>
<nodes><node id="1" uname="node1"/><node id="2" uname="node2"/></nodes>
<resources>
  <primitive id="sbd" class="stonith" type="fence_sbd"><instance_attributes id="sbd-a">
    <nvpair id="sbd-devices" name="devices" value="%s"/><nvpair id="sbd-hosts" name="pcmk_host_list" value="node1 node2"/>
  </instance_attributes></primitive>
  <group id="db">
    <primitive id="lvm" class="ocf" provider="heartbeat" type="LVM-activate"><instance_attributes id="lvm-a">
      <nvpair id="lvm-name" name="vgname" value="shared"/><nvpair id="lvm-mode" name="vg_access_mode" value="tagging"/>
    </instance_attributes></primitive>
    <primitive id="fs" class="ocf" provider="heartbeat" type="Filesystem"><instance_attributes id="fs-a">
      <nvpair id="fs-device" name="device" value="/dev/shared/data"/><nvpair id="fs-dir" name="directory" value="/webdata"/>
      <nvpair id="fs-type" name="fstype" value="ext4"/>
    </instance_attributes></primitive>
    <primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="ip-a">
      <nvpair id="ip-ip" name="ip" value="%s"/><nvpair id="ip-mask" name="cidr_netmask" value="24"/><nvpair id="ip-nic" name="nic" value="eth0"/>
    </instance_attributes></primitive>
  </group>
</resources>
<constraints>
  <rsc_location id="db-first" rsc="db" node="node1" score="1"/>
</constraints>
<rsc_defaults><meta_attributes id="rsc"><nvpair id="stay" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>
<op_defaults><meta_attributes id="op"><nvpair id="op-timeout" name="timeout" value="300s"/></meta_attributes></op_defaults>
</configuration>`, storageDisk(2), vip)

// TestCompareStorageFailover measures the failover of the same storage stack under picket, and under Pacemaker with SBD,
// on the same machines.
func TestCompareStorageFailover(t *testing.T) {
	distro := storageDistro(t, pacemakerPackages)
	compilePython(t, distro)
	s := startStorageLabWith(t, func(o *Options) { o.Distro, o.MemoryMB = distro, 2048 })
	s.timing = "cluster: demo\nquarantine: off\ntiming: " + *compareTiming + "\n"
	measure := func(name string, product func(storageTest) time.Duration) (median time.Duration) {
		t.Run(name, func(t *testing.T) { median = product(storageTest{&pairTest{t, s.testCluster, s.writers}, s.timing}) })
		return median
	}
	picket, pacemaker := measure("picket", storageTest.measurePicket), measure("Pacemaker", storageTest.measurePacemaker)
	if picket > 0 && pacemaker > 0 {
		t.Logf("median outage: picket %v, Pacemaker %v, ratio %.2f", picket, pacemaker, picket.Seconds()/pacemaker.Seconds())
	}
}

func (s storageTest) measurePicket() time.Duration {
	defer func() {
		for _, m := range s.l.Machines {
			s.must(m.Resume())
			s.sh(m, "systemctl stop plain-picket || true")
		}
	}()
	s.form(3, "", storageGroup)
	median := s.medianOutage(func(former, owner *Machine) {
		s.waitActive(owner)
		s.must(former.Resume())
		s.waitStandby(former)
	})
	s.retry(s.l.Machines[0], "picket group stop db")
	for _, m := range s.l.Machines[:2] {
		s.waitStandby(m)
	}
	return median
}

func (s storageTest) measurePacemaker() time.Duration {
	one := s.l.Machines[0]
	s.Log(s.sh(one, "vgchange -an shared"+clearReservations+"sbd -d "+storageDisk(2)+" create; sbd -d "+storageDisk(2)+" dump"))
	for _, m := range s.l.Machines[:2] {
		writeGuestFile(s, s.ctx, m, "/etc/corosync/corosync.conf", corosyncConfig(s.l.Machines[:2]), 0o644)
		s.sh(m, "vgchange -an shared"+installPacemaker+startSBD+startPacemaker)
	}
	writeGuestFile(s, s.ctx, one, "/tmp/cib.xml", storageCIB, 0o644)
	s.sh(one, "until crmadmin -Dq | grep node; do sleep 5; done; cibadmin --replace -o configuration -x /tmp/cib.xml")
	settle := func(owner *Machine) {
		s.sh(owner, "until crm_mon -1 | grep -F 'Online: [ node1 node2 ]'; do sleep 5; done; crm_resource --wait; mountpoint /webdata")
	}
	settle(one)
	return s.medianOutage(func(former, owner *Machine) {
		s.Log(s.sh(owner, `crm_resource --wait; grep -E 'state is now lost|Requesting fencing|Operation .* targeting|Result of start' /var/log/pacemaker/pacemaker.log | tail -n 20`))
		s.must(former.Resume())
		s.sh(former, resetFencedNode+startSBD+startPacemaker)
		settle(owner)
	})
}

// medianOutage pauses the active node repeatedly, beginning with the first. An outage ends when the other node has the virtual IP
// and has flushed a write to the file system. rejoin must resume the former owner and wait until it is a standby.
func (s storageTest) medianOutage(rejoin func(former, owner *Machine)) time.Duration {
	owner, standby := s.l.Machines[0], s.l.Machines[1]
	var outages []time.Duration
	for i := range *storageFailovers {
		mark := fmt.Sprintf("<%s %d>", s.Name(), i)
		_, err := standby.Do(s.ctx, proto.Request{Detach: true, Argv: []string{"bash", "-ec", `exec 2> /dev/console
grep -qFm1 ` + vip + `/ < <(exec ip monitor address)
echo > /webdata/export/probe; sync /webdata/export/probe; echo '` + mark + `' > /dev/console; pkill -f "^ip monitor"`}})
		s.must(err)
		s.sh(standby, "until pgrep -x ip; do sleep 1; done; sleep 10")
		s.sh(owner, "mountpoint /webdata")
		began := time.Now()
		s.must(owner.Pause())
		for !strings.Contains(standby.ConsoleOutput(), mark) {
			if time.Since(began) > 5*time.Minute {
				s.Fatalf("%s has not taken over", standby.Name)
			}
			time.Sleep(50 * time.Millisecond)
		}
		outages = append(outages, time.Since(began).Round(100*time.Millisecond))
		s.Logf("outage %d: %v", i+1, outages[i])
		rejoin(owner, standby)
		owner, standby = standby, owner
	}
	slices.Sort(outages)
	return outages[len(outages)/2]
}
