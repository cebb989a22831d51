//go:build integration && slow

package packages

import (
	"errors"
	"regexp"
	"runtime"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/integration/wait"
)

// TestWitness checks that one command turns a fresh Debian system into a witness server. A vote must survive
// SIGKILL and a package upgrade, but must be discarded when its file is restored from a backup.
func TestWitness(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	deb, _ := buildPackages(t, dir, "9.0.0")
	m := bootMachine(t, minimalDebian(t), dir, 1)
	m.mustRun("ln", "-s", "pts/ptmx", "/dev/ptmx") // A real machine has this device, and PrivateDevices= requires it.
	m.mustRun("dpkg", "-i", "/packages/"+deb)
	m.awaitOutput("no witness server is running", "picket witness")
	output := m.mustRun("picket", "witness", "add", "shop")
	t.Log(output)
	at, err := witness.Parse(regexp.MustCompile(`picket:\S+`).FindString(output))
	if err != nil || at.String() != "picket:192.168.60.11/shop" {
		t.Fatalf("%s, %v", at, err)
	}
	assertNoUnitCopies(m)
	m.awaitOutput("enabled", "systemctl is-enabled picket-witness")
	const pid = "$(systemctl show -P MainPID picket-witness)"
	m.awaitOutput("CapBnd:\t0000000000000000", "cat /proc/"+pid+"/status")
	m.awaitOutput("not root", "[ $(stat -c %u /proc/"+pid+") != 0 ] && echo not root")
	m.awaitOutput("belongs to another user", "picket witness serve")
	t.Log(m.mustRun("sh", "-c", "systemd-analyze security picket-witness | tail -n 1"))

	e, claim := vote.NewEpoch(2, 1), vote.Claim{By: "node1", Entry: 7}
	s, ctx := newWitnessClient(t, at), t.Context()
	enterNetworkNamespace(t, m)
	assertStored := func(when string, want vote.StoredState) {
		t.Helper()
		wait.Until(t, time.Minute, "the witness answers "+when, func() bool { return s.Check(ctx) == nil })
		if n, err := vote.Read(ctx, s, e); err != nil || n != want {
			t.Fatalf("%s: %+v, %v; want %+v", when, n, err, want)
		}
	}
	if err := s.Offer(ctx, e); err != nil {
		t.Fatal(err)
	}
	m.mustRun("cp", "/var/lib/picket-witness/shop.votes", "/root/")
	if err := s.Claim(ctx, e, claim); err != nil {
		t.Fatal(err)
	}
	m.mustRun("systemctl", "kill", "--signal=KILL", "picket-witness")
	assertStored("after SIGKILL", vote.StoredState{Offered: true, Claim: claim})
	m.mustRun("sh", "-ec", `mkdir /etc/systemd/system/picket-witness.service.d; cd /etc/systemd/system/picket-witness.service.d
		printf '[Service]\nEnvironment="OPTIONS=--page 127.0.0.1:6944"\n' >page.conf; dpkg -i /packages/`+deb)
	assertStored("after an upgrade", vote.StoredState{Offered: true, Claim: claim})
	m.awaitOutput("alone", `bash -c 'exec 3<>/dev/tcp/127.0.0.1/6944; printf "GET / HTTP/1.0\r\n\r\n" >&3; cat <&3'`)
	t.Log(m.mustRun("picket", "witness"))
	m.mustRun("sh", "-ec", "systemctl stop picket-witness; cp /root/shop.votes /var/lib/picket-witness/; systemctl start picket-witness")
	assertStored("after a restore", vote.StoredState{})

	m.mustRun("sh", "-ec", `mkdir /mnt/small -p; mount -t tmpfs -o size=2m tmpfs /mnt/small
		systemd-run --unit small picket witness serve --state-dir /mnt/small --listen 7000`)
	m.awaitOutput(":7000/mail/", "picket witness list --state-dir /mnt/small && picket witness add mail --state-dir /mnt/small")
	m.awaitOutput("no space left on device", "head -c 3M /dev/zero >/mnt/small/full 2>/dev/null; picket witness list --state-dir /mnt/small")

	m.mustRun("dpkg", "-r", "picket")
	m.awaitOutput("inactive", "systemctl is-active picket-witness")
	m.awaitOutput("votes of this witness server were kept", "dpkg -P picket")
}

// newWitnessClient returns a client of the witness server with the identity of the only node of a new cluster.
func newWitnessClient(t *testing.T, at witness.Address) vote.Store {
	ca, err1 := pki.NewClusterCA("demo", time.Now())
	key, request, err2 := pki.NewNodeKey("node1")
	cert, err3 := ca.SignNode(request, "node1", pki.RoleMember, time.Now(), 0)
	id, err4 := pki.NewIdentity(cert, key, ca.Cert)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	s := witness.New(at, witness.Options{
		Cluster:  ca.ClusterID,
		Identity: func() *pki.Identity { return id },
		Keys:     func() []string { return []string{id.KeyHash} },
	})
	t.Cleanup(s.Close)
	return s
}

// enterNetworkNamespace moves the calling goroutine into a machine's network namespace. The goroutine stays
// locked to its thread, which therefore exits with it.
func enterNetworkNamespace(t *testing.T, m machine) {
	runtime.LockOSThread()
	ns, err := netns.GetFromPid(m.pid)
	if err == nil {
		err = errors.Join(netns.Set(ns), ns.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}
