//go:build vm

package vmlab

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// nfsServerConfig is a cluster configuration for an NFS server built from OCF agents in the usual way: a volume
// group, a file system on it, the kernel's NFS server with its state on that file system, the export, and a
// virtual IP.
const nfsServerConfig = `cluster: demo
timing: {profile: cautious}
single_node: accepted
nodes:
  node1: {}
groups:
  nas:
    nodes: [node1]
    start_timeout: 2m
    stop_timeout: 3m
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

// setUpNFSServer is a script that creates the users and files that the packages' maintainer scripts would have
// created. It then configures LVM to work without udev, and creates the volume. It masks the users of rpc_pipefs, because
// on Debian the agent unmounts /var/lib/nfs without stopping nfsdcld.
const setUpNFSServer = `
printf '_rpc:x:101:65534::/run/rpcbind:/usr/sbin/nologin\nstatd:x:102:65534::/var/lib/nfs:/usr/sbin/nologin\n' >> /etc/passwd
touch /etc/exports /var/lib/nfs/etab /var/lib/nfs/rmtab
mkdir -p /export /mnt/client
systemctl mask nfsdcld nfs-idmapd
systemctl start rpcbind
sed -i 's/^[# \t]*system_id_source = .*/system_id_source = "uname"/; s/^[# \t]*udev_sync = .*/udev_sync = 0/; s/^[# \t]*udev_rules = .*/udev_rules = 0/' /etc/lvm/lvm.conf
dd if=/dev/zero of=/dev/vdb bs=64k count=4 2>/dev/null
pvcreate -qq -y /dev/vdb && vgcreate -qq vg /dev/vdb && lvcreate -qq -y -n data -L 12M vg && mkfs.ext4 -q /dev/vg/data && vgchange -qq -an vg
`

// TestNFSServer checks the unmodified LVM-activate, nfsserver and exportfs agents, which need their own kernel,
// under a real systemd. A client must be able to write, and stopping the group must leave no export, server
// thread, mount or active volume.
func TestNFSServer(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 6*time.Minute)
	defer cancel()
	if fixtures.err == nil && fixtures.agentsErr != nil {
		t.Skip(fixtures.agentsErr)
	}
	l := startLabWith(t, ctx, func(o *Options) {
		o.VIP = netip.Addr{}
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
	// End the grace period. Otherwise opening a file blocks for 90 s while the server waits for the clients of
	// a previous instance.
	sh("echo Y > /proc/fs/nfsd/v4_end_grace")
	if got := sh("mount.nfs4 " + vip + ":/export /mnt/client && echo hello > /mnt/client/file && cat /export/file; umount /mnt/client"); got != "hello" {
		t.Errorf("the file that the client wrote contains %q on the server, want \"hello\"", got)
	}
	if got := sh("exportfs -v; lvs --noheadings -o lv_active"); !strings.Contains(got, "/export") || !strings.HasSuffix(got, "active") {
		t.Errorf("exports and volume state = %s, want /export and an active volume", got)
	}
	mustExec(t, ctx, m, "picket", "group", "stop", "nas")
	awaitMachineStatus(t, ctx, m, formTimeout, "the server is stopped", func(s cluster.Status) bool { return s.Group("nas").State == "stopped" })
	if got := sh("exportfs -v; grep /export /proc/mounts; cat /proc/fs/nfsd/threads; lvs --noheadings -o lv_active"); got != "0" {
		t.Errorf("exports, mounts, nfsd threads and volume state after the stop = %q, want only a thread count of 0", got)
	}
}
