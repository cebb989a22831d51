//go:build vm

package stores_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/share"
	"github.com/picket-ha/picket/consensus/vote/votetest"
	"github.com/picket-ha/picket/integration/wait"
)

// Each node reaches the file server at a different address. Removing that address simulates a cut cable.
const (
	addAddress    = "busybox ip addr add 192.168.77.%d/32 dev lo\n"
	removeAddress = "busybox ip addr del 192.168.77.%d/32 dev lo\n"
)

const setUpFileServer = `test ! -e /srv/votes || exit 0
mkdir -p /srv /mnt/1 /mnt/2; mount /dev/vdb /srv
cd /srv; mkdir -p votes/dir closed readonly; chown -R 65534 votes readonly
busybox ip link set lo up
for i in 1 2; do busybox ip addr add 192.168.77.$i/32 dev lo; done
busybox ip addr add fd00:77::1/128 dev lo`

const startNFSServer = `mkdir -p /var/lib/nfs/v4recovery /run/rpcbind; touch /var/lib/nfs/etab /var/lib/nfs/rmtab
echo _rpc:x:101:65534::/run/rpcbind:/usr/sbin/nologin >> /etc/passwd
mount -t nfsd none /proc/fs/nfsd
cat > /etc/exports <<E
/srv/votes 192.168.77.0/24(rw,sync,no_subtree_check,fsid=1) fd00:77::/64(rw,sync,no_subtree_check,fsid=1)
/srv/closed 192.168.77.0/24(rw,sync,no_subtree_check,fsid=2)
/srv/readonly 192.168.77.0/24(ro,sync,no_subtree_check,fsid=3)
E
rpcbind; exportfs -r; rpc.mountd; rpc.nfsd --grace-time 10 4
until grep -q Y /proc/fs/nfsd/v4_end_grace; do sleep 1; done`

const configureSamba = `mkdir -p /etc/samba /run/samba /var/lib/samba/private /var/cache/samba /var/log/samba
cat > /etc/samba/smb.conf <<E
[global]
load printers = no
disable spoolss = yes
smb ports = 445
[votes]
path = /srv/votes
read only = no
[readonly]
path = /srv/readonly
E
printf 'se,cr=et\nse,cr=et\n' | smbpasswd -s -a nobody
printf 'secret\nsecret\n' | smbpasswd -s -a root
umask 077
printf 'username=nobody\r\npassword=se,cr=et\r\n' > /etc/picket/witness.credentials
printf 'username=nobody\npassword=wrong\n' > /etc/picket/wrong
`

const startSamba = "smbd -D; until busybox netstat -ltn | grep -q :445; do sleep 0.2; done"

func openShare(t *testing.T, address, cluster string) vote.Store {
	t.Helper()
	a, err := share.Parse(address)
	must(t, err)
	s := share.New(a, cluster)
	t.Cleanup(s.Close)
	return s
}

// checkContract runs the store contract for a new cluster. address is a format string that takes the node's
// number. It returns the stores of both nodes and the cluster's ID.
func checkContract(t *testing.T, address string) (a, b vote.Store, cluster string) {
	cluster = fmt.Sprintf("%x", rand.Text()[:4])
	open := func(n ids.Node) vote.Store {
		return openShare(t, fmt.Sprintf(address, slices.Index(nodes[:], n)+1), cluster)
	}
	votetest.Contract(t, 15, open)
	a, b = open(nodes[0]), open(nodes[1])
	logTakeLatency(t, a, b)
	return a, b, cluster
}

// checkFailures runs the store contract, and then checks the store while a node dies and while the file server
// hangs, restarts and loses its data. restart is the script that restarts the server.
func checkFailures(t *testing.T, address, restart string) {
	a, b, cluster := checkContract(t, address)
	e := vote.NewEpoch(5, 1)
	for i := range vote.Epoch(3) {
		must(t, a.Offer(t.Context(), e+i))
	}
	must(t, a.Check(t.Context()))
	mustTake(t, a, e)
	waitForClaim(t, a, e+1, vote.Claim{})
	runScript(t, fmt.Sprintf(removeAddress, 1))
	t.Logf("Take right after the other node failed: %s", mustTake(t, b, e+1))
	runScript(t, fmt.Sprintf(removeAddress, 2))
	checkUnresponsive(t, b, e)
	runScript(t, fmt.Sprintf(addAddress+addAddress, 1, 2))
	waitForClaim(t, b, e, claim)
	runScript(t, restart)
	waitForClaim(t, a, e+1, claim)
	waitForClaim(t, b, e+1, claim)
	t.Logf("Take after the file server restarted: %s", mustTake(t, b, e+2))

	runScript(t, "rm -r /srv/votes/dir/picket-"+cluster)
	wait.Until(t, time.Minute, "the emptied share gives no vote", func() bool {
		n, err := vote.ClaimIfFree(t.Context(), b, e, claim)
		if n != (vote.StoredState{}) {
			t.Fatalf("Take on an emptied share = %+v, want no vote", n)
		}
		return err == nil
	})
}

// checkExitWhileBlocked checks that a process can be killed while one of its mounts is waiting for the file
// server and the other is idle.
func checkExitWhileBlocked(t *testing.T, address string) {
	cmd := exec.Command(os.Args[0], "-test.run=^TestHolder$")
	cmd.Env = append(os.Environ(), "PICKET_HOLD="+address)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	_, err = out.Read(make([]byte, 1))
	must(t, err)
	keepers := runScript(t, "grep -ls 'picket-witness-moun[t]' /proc/[0-9]*/cmdline | grep .")
	runScript(t, fmt.Sprintf(removeAddress, 1))
	defer runScript(t, fmt.Sprintf(addAddress, 1))
	_, err = out.Read(make([]byte, 1))
	must(t, err)
	// Package resources/filesystem inspects the open files of every process in this way, which must not contact
	// the file server.
	for _, keeper := range strings.Fields(keepers) {
		err := unix.Statx(unix.AT_FDCWD, filepath.Dir(keeper)+"/fd/4", unix.AT_STATX_DONT_SYNC, 0, new(unix.Statx_t))
		if err != nil && err != unix.ENOENT {
			t.Errorf("%s: statx failed, so it probably contacted the file server: %v", keeper, err)
		}
	}
	start := time.Now()
	must(t, cmd.Process.Kill())
	wantError(t, cmd.Wait(), "killed")
	t.Logf("the process exited in %s while its file server was unreachable", time.Since(start).Round(time.Millisecond))
}

// TestHolder is not a test. It is the child process of checkExitWhileBlocked, and does nothing unless
// PICKET_HOLD is set.
func TestHolder(t *testing.T) {
	if address := os.Getenv("PICKET_HOLD"); address != "" {
		s := openShare(t, address, "ab")
		must(t, s.Offer(t.Context(), 1))
		waitForClaim(t, s, 1, vote.Claim{})
		fmt.Print("+")
		for err := error(nil); err == nil; time.Sleep(100 * time.Millisecond) {
			_, err = vote.Read(wait.Context(t, 3*time.Second), s, 1)
		}
		fmt.Print("-")
		time.Sleep(time.Hour)
	}
}

// TestNFS checks the share store against the kernel's NFS server, with NFS versions 3 and 4, and with both
// existing and private mounts.
func TestNFS(t *testing.T) {
	requireVM(t)
	runScript(t, setUpFileServer)
	runScript(t, startNFSServer)
	const address = "nfs:192.168.77.%d:/srv/votes/dir"
	for _, vers := range []string{"?vers=3", ""} {
		t.Run("end"+vers, func(t *testing.T) { checkExitWhileBlocked(t, fmt.Sprintf(address, 1)+vers) })
	}
	t.Run("IPv6", func(t *testing.T) {
		for i, vers := range []string{"?vers=3", ""} {
			s, e := openShare(t, "nfs:[fd00:77::1]:/srv/votes/dir"+vers, "cd"), vote.NewEpoch(5, 1)+vote.Epoch(i)
			must(t, s.Offer(t.Context(), e))
			mustTake(t, s, e)
		}
	})
	t.Run("refusals", func(t *testing.T) {
		offer := func(address string) error { return openShare(t, address, "ab").Offer(t.Context(), 1) }
		wantError(t, offer("nfs:/mnt/1"), "no NFS share is mounted")
		wantError(t, offer("nfs:192.168.77.1:/srv/votes/none"), "check that the file server shares the directory")
		wantError(t, offer("nfs:192.168.77.1:/etc"), "check that the file server shares the directory")
		wantError(t, offer("nfs:192.168.77.1:/srv/readonly"), "export the directory with rw")
		wantError(t, offer("nfs:192.168.77.1:/srv/closed"), "chown -R 65534")
		runScript(t, "chown -R 65534 /srv/closed")
		must(t, offer("nfs:192.168.77.1:/srv/closed"))
		if mounts := runScript(t, "cat /proc/mounts"); strings.Contains(mounts, "192.168.77") {
			t.Errorf("picket's private mount is visible in /proc/mounts:\n%s", mounts)
		}
	})
	for _, vers := range []string{"3", "4.$i"} {
		t.Run("mounted"+vers[:1], func(t *testing.T) {
			runScript(t, "for i in 1 2; do mount -t nfs -o nosharecache,nolock,nocto,vers="+vers+" 192.168.77.$i:/srv/votes /mnt/$i; done")
			defer runScript(t, "umount /mnt/1 /mnt/2")
			checkFailures(t, "nfs:/mnt/%d/dir", "true")
		})
	}
	t.Run("own3", func(t *testing.T) { checkFailures(t, address+"?vers=3", "rpc.nfsd 0; rpc.nfsd --grace-time 10 4") })
	t.Run("own4.0", func(t *testing.T) { checkContract(t, address+"?vers=4.0") })
	t.Run("own4", func(t *testing.T) {
		// With the same minor version, the kernel would merge both nodes into one NFS client.
		const address = address + "?vers=4.%[1]d"
		a, b, _ := checkContract(t, address)
		e := vote.NewEpoch(5, 1)
		must(t, a.Offer(t.Context(), e))
		// A recovery record for a client that never returns keeps the grace period from ending early.
		runScript(t, "rpc.nfsd 0; mkdir /var/lib/nfs/v4recovery/"+strings.Repeat("0", 32)+"; rpc.nfsd --grace-time 90 4")
		waitForClaim(t, b, e, vote.Claim{})
		t.Logf("Check in the grace period: %v", b.Check(wait.Context(t, 2*time.Second)))
		t.Logf("Take in the grace period: %s", mustTake(t, b, e))
		runScript(t, "grep N /proc/fs/nfsd/v4_end_grace; echo Y > /proc/fs/nfsd/v4_end_grace")
		checkFailures(t, address, "rpc.nfsd 0; rpc.nfsd --grace-time 10 4")
	})
	t.Run("only3", func(t *testing.T) {
		runScript(t, "rpc.nfsd 0; rpc.nfsd -N 4 4")
		must(t, openShare(t, fmt.Sprintf(address, 1), "ab").Offer(t.Context(), 1))
	})
}

// TestSMB checks the share store against Samba.
func TestSMB(t *testing.T) {
	requireVM(t)
	runScript(t, setUpFileServer)
	runScript(t, configureSamba+"umask 022; "+startSamba)
	const restart = "kill -9 -$(cat /run/samba/smbd.pid); while busybox netstat -ltn | grep -q :445; do sleep 0.2; done; " + startSamba
	t.Run("end", func(t *testing.T) { checkExitWhileBlocked(t, "smb://192.168.77.1/votes/dir") })
	t.Run("refusals", func(t *testing.T) {
		offer := func(address string) error { return openShare(t, address, "ab").Offer(t.Context(), 1) }
		wantError(t, offer("smb://192.168.77.1/votes?credentials=/etc/picket/wrong"), "accepts the user name and password")
		wantError(t, offer("smb://192.168.77.1/votes?credentials=/etc/picket/none"), "username=NAME")
		wantError(t, offer("smb://192.168.77.1/none"), "shares the directory")
		wantError(t, offer("smb://192.168.77.1/votes/none"), "shares the directory")
		wantError(t, offer("smb://192.168.77.1/readonly"), "write access to the directory")
	})
	t.Run("own", func(t *testing.T) { checkFailures(t, `\\192.168.77.%d\votes\dir`, restart) })
}
