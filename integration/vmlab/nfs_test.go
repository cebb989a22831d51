//go:build vm

package vmlab

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/go-git/go-billy/v5/memfs"
	"github.com/go-git/go-billy/v5/util"
	"github.com/willscott/go-nfs"
	nfshelper "github.com/willscott/go-nfs/helpers"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// nfsClientConfig configures one node that mounts an NFS export. It specifies no NFS version, because both the
// machine's kernel and the server support only version 3.
const nfsClientConfig = `cluster: demo
timing: {profile: cautious}
single_node: accepted
nodes:
  node1: {}
groups:
  web:
    nodes: [node1]
    resources:
      - filesystem: /webdata
        device: 192.168.60.5:/export
        type: nfs
        options: nolock,proto=tcp,port=2049,mountproto=tcp,mountport=2049
`

// TestNFS checks that picket mounts an NFS export with the kernel's client, that writes reach the server, and
// that a stop unmounts the export even while a process is using it.
func TestNFS(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	l := startLabWith(t, ctx, func(o *Options) {
		o.VIP = netip.Addr{}
		o.Names, o.Modules = []string{"node1"}, []string{"nfs", "nfsv3"}
	})
	nas, err := l.network.addHost("nas", bridgeName(Public), "192.168.60.5")
	if err != nil {
		t.Fatal(err)
	}
	files := memfs.New()
	// This server cannot create files.
	for name, text := range map[string]string{"hello": "from the server\n", "answer": "nothing yet from the machine\n"} {
		if err := util.WriteFile(files, name, []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	var ln net.Listener
	if err := nas.runInNamespace(func() (err error) { ln, err = net.Listen("tcp", "192.168.60.5:2049"); return err }); err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	// Serve returns when the listener is closed.
	go func() { _ = nfs.Serve(ln, nfshelper.NewCachingHandler(nfshelper.NewNullAuthHandler(files), 1024)) }()

	m := l.Machines[0]
	mustExec(t, ctx, m, "touch", "/run/no-picket")
	mustExec(t, ctx, m, "picket", "init", "--name", "node1", "--cluster", "demo", "--link", "eth0="+Addr(0, Public).String(), "--no-start")
	mustExec(t, ctx, m, "sh", "-c", "sed -i 's/^realtime:.*/realtime: off/' /etc/picket/node.yaml && rm /run/no-picket")
	applyWhenLeader(t, ctx, m, nfsClientConfig)
	state := func(want string) func(cluster.Status) bool {
		return func(s cluster.Status) bool { return s.Group("web").State == want }
	}
	awaitMachineStatus(t, ctx, m, formTimeout, "the group runs", state("running"))
	if got := mustExec(t, ctx, m, "cat", "/webdata/hello"); got != "from the server" {
		t.Errorf("the file on the NFS mount contains %q, want \"from the server\"", got)
	}
	mustExec(t, ctx, m, "sh", "-c", "echo something now | dd of=/webdata/answer conv=notrunc && sync && cd /webdata && (sleep 1000 > /dev/null 2>&1 &)")
	mustExec(t, ctx, m, "picket", "group", "stop", "web")
	awaitMachineStatus(t, ctx, m, formTimeout, "the group is stopped", state("stopped"))
	if got := mustExec(t, ctx, m, "cat", "/proc/mounts"); strings.Contains(got, "/webdata") {
		t.Errorf("/webdata is still mounted after the stop:\n%s", got)
	}
	if b, err := util.ReadFile(files, "answer"); err != nil || !strings.HasPrefix(string(b), "something now\n") {
		t.Errorf("file on the NFS server = %q, %v; want the data that the client wrote", b, err)
	}
}

// applyWhenLeader waits until node1 is the leader, and then applies a cluster configuration on m.
func applyWhenLeader(t *testing.T, ctx context.Context, m *Machine, config string) {
	t.Helper()
	awaitMachineStatus(t, ctx, m, formTimeout, "a leader", func(s cluster.Status) bool { return s.Leader == "node1" && s.Quorum.OK })
	writeGuestFile(t, ctx, m, "/tmp/cluster.yaml", config, 0o600)
	if a := runPicket(t, ctx, m, "apply", "/tmp/cluster.yaml"); a.Exit != 0 {
		t.Fatalf("picket apply: exit %d: %s%s", a.Exit, a.Out, a.Err)
	}
}
