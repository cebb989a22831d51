//go:build vm

package vmlab

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// nfsServerConfig is the cluster file of an NFS server as administrators build them of agents: a volume group, a file system
// on it, the kernel's server with its state there, the export, and the address that clients know.
const nfsServerConfig = `cluster: demo
timing: {profile: cautious}
single_node: accepted
nodes:
  node1: {}
groups:
  nas:
    nodes: [node1]
    start_timeout: 2m
    stop_timeout: 1m
    resources:
      - ocf: heartbeat:LVM-activate
        params: {vgname: vg, vg_access_mode: system_id, activation_mode: exclusive}
      - filesystem: /export
        device: /dev/vg/data
        type: ext4
      - ocf: heartbeat:nfsserver
        params: {nfs_shared_infodir: /export/info}
      - ocf: heartbeat:exportfs
        params: {clientspec: 192.168.60.0/24, directory: /export, fsid: "1", options: "rw,no_root_squash"}
      - ip: 192.168.60.200/24
        interface: eth0
`

// setUpNFSServer does what the packages' scripts would have done, which were only unpacked: the daemons' users, their files;
// no udev makes the nodes of volumes.
const setUpNFSServer = `
printf '_rpc:x:101:65534::/run/rpcbind:/usr/sbin/nologin\nstatd:x:102:65534::/var/lib/nfs:/usr/sbin/nologin\n' >> /etc/passwd
touch /etc/exports /var/lib/nfs/etab /var/lib/nfs/rmtab
mkdir -p /export /mnt/client
systemctl start rpcbind
sed -i 's/^[# \t]*system_id_source = .*/system_id_source = "uname"/; s/^[# \t]*udev_sync = .*/udev_sync = 0/; s/^[# \t]*udev_rules = .*/udev_rules = 0/' /etc/lvm/lvm.conf
dd if=/dev/zero of=/dev/vdb bs=64k count=4 2>/dev/null
pvcreate -qq -y /dev/vdb && vgcreate -qq vg /dev/vdb && lvcreate -qq -y -n data -L 12M vg && mkfs.ext4 -q /dev/vg/data && vgchange -qq -an vg
`

// TestNFSServer runs the agents that need a kernel of their own, unchanged, under a real systemd: LVM-activate,
// nfsserver and exportfs. A client reads and writes; a stop leaves no export, no thread, no mount and no active volume.
func TestNFSServer(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 6*time.Minute)
	defer cancel()
	if fixtures.why == nil && fixtures.noAgents != nil {
		t.Skip(fixtures.noAgents)
	}
	l := startLabWith(t, ctx, func(o *Options) {
		o.Names, o.Distro, o.Modules = []string{"node1"}, &fixtures.agents, []string{"nfsd", "nfsv4", "dm_mod"}
	})
	m := l.Machines[0]
	sh := func(line string) string {
		t.Helper()
		a, err := m.Do(ctx, proto.Request{Argv: []string{"sh", "-c", line}, TimeoutMS: (time.Minute).Milliseconds()})
		if err != nil || a.Exit != 0 {
			t.Fatalf("%s: %v, exit %d: %s%s", line, err, a.Exit, a.Out, a.Err)
		}
		return strings.TrimSpace(string(a.Out))
	}
	sh(setUpNFSServer)
	sh("picket init --name node1 --cluster demo --link eth0=" + Addr(0, Public).String())
	applyWhenLeader(t, ctx, m, nfsServerConfig)
	awaitMachineStatus(t, ctx, m, formTimeout, "the server runs", func(s cluster.Status) bool { return s.Group("nas").State == "running" })
	sh("echo Y > /proc/fs/nfsd/v4_end_grace") // else whoever opens a file waits for 90 s, in case that clients of an earlier server come back
	if got := sh("mount.nfs4 " + vip + ":/export /mnt/client && echo hello > /mnt/client/file && cat /export/file; umount /mnt/client"); got != "hello" {
		t.Errorf("what a client wrote reads %q on the server", got)
	}
	if got := sh("exportfs -v; lvs --noheadings -o lv_active"); !strings.Contains(got, "/export") || !strings.HasSuffix(got, "active") {
		t.Errorf("exports, and whether the volume is active: %s", got)
	}
	mustExec(t, ctx, m, "picket", "group", "stop", "nas")
	awaitMachineStatus(t, ctx, m, formTimeout, "the server is stopped", func(s cluster.Status) bool { return s.Group("nas").State == "stopped" })
	if got := sh("exportfs -v; grep /export /proc/mounts; cat /proc/fs/nfsd/threads; lvs --noheadings -o lv_active"); got != "0" {
		t.Errorf("after the stop, exports, mounts, the server's threads and the volume's state: %q", got)
	}
}
