//go:build integration && slow

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// linuxHAProgram is the daemon of Linux-HA Heartbeat in Debian.
const linuxHAProgram = "/usr/libexec/heartbeat/heartbeat"

// linuxHAFile is a format string for ha.cf. It takes three times in ms, and the other node's addresses.
// Heartbeat cannot raise its own priority in a user namespace.
const linuxHAFile = `keepalive %dms
warntime %dms
deadtime %dms
initdead 10
ucast eth0 %s
ucast eth1 %s
node node1 node2
auto_failback on
realtime off
logfacility none
logfile /etc/picket/heartbeat.log
`

// linuxHAScript starts Heartbeat on a node. Only uid 0 exists there, so it gives Heartbeat's users and groups that ID.
// The entries that it replaces in /etc and /var/lib are the node's own links to the host's files.
const linuxHAScript = `
printf '%s:x:0:0::/:/bin/sh\n' root nobody hacluster >/tmp/passwd
printf '%s:x:0:\n' root nogroup haclient >/tmp/group
cp -rL /etc/ha.d /tmp/ha.d
rm -f /etc/ha.d /var/lib/heartbeat
mv /tmp/passwd /tmp/group /tmp/ha.d /etc
mkdir -p /var/lib/heartbeat/cores/root /run/heartbeat /run/resource-agents
cd /etc/ha.d
cp /etc/picket/ha.cf .
echo 'node1 IPaddr2::` + cluster.VIP + `/24/eth0' >haresources
printf 'auth 1\n1 sha1 benchmark\n' >authkeys
chmod 600 authkeys
` + linuxHAProgram

// newLinuxHALab starts a lab with Heartbeat on both nodes. It has the links, the priority and the heartbeat timing that
// picket has with the given profile.
func newLinuxHALab(b *testing.B, profile string) *baselineLab {
	b.Helper()
	t, err := state.Profile(profile)
	if err != nil {
		b.Fatal(err)
	}
	o := newBaselineLab(b, []string{"sleep", "infinity"}, func(dir, _ string, i int) error {
		text := fmt.Appendf(nil, linuxHAFile, t.Interval.Milliseconds(), t.Warn.Milliseconds(), t.Dead.Milliseconds(),
			netlab.Addr(1-i, netlab.LinkPublic), netlab.Addr(1-i, netlab.LinkHeartbeat))
		return os.WriteFile(filepath.Join(dir, "ha.cf"), text, 0o600)
	})
	for _, n := range []string{"node1", "node2"} {
		if _, err := runChecked(b.Context(), o.lab, n, "sh", "-ec", linuxHAScript); err != nil {
			b.Fatal(err)
		}
	}
	if err := o.awaitSteady(b.Context()); err != nil {
		b.Fatalf("wait for Heartbeat: %v", err)
	}
	if err := harness.MakePeerRealtime("heartbeat: "); err != nil {
		b.Fatal(err)
	}
	return o
}
