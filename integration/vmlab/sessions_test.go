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

// databaseScript is a resource script that starts its service as another user with su, as database agents do.
// PREFIX is inserted before su. The script uses the full path because the busybox shell has its own su.
const databaseScript = `#!/bin/sh
P=/tmp/NAME.pid
case $1 in
start) PREFIX /usr/bin/su - oracle -c "setsid sleep 100000 >/dev/null 2>&1 & echo \$! >$P" ;;
stop) exit 0 ;;
status) [ -e $P ] && kill -0 $(cat $P) 2>/dev/null && exit 0; exit 3 ;;
esac
`

// setUpUsers is a script that provides what a Debian installation would have: a user, the PAM configuration for
// su, and a running logind.
const setUpUsers = `
echo 'oracle:x:1001:1001::/tmp:/bin/sh' >> /etc/passwd
echo 'oracle:x:1001:' >> /etc/group
mkdir -p /etc/pam.d /etc/picket/scripts
for f in su su-l other; do
	printf '%s\n' 'auth sufficient pam_rootok.so' 'account required pam_permit.so' 'session required pam_permit.so' \
		'session optional pam_systemd.so' > /etc/pam.d/$f
done
systemctl start dbus systemd-logind
`

const sessionsConfig = `cluster: demo
timing: {profile: cautious}
single_node: accepted
nodes:
  node1: {}
groups:
  db:
    nodes: [node1]
    start_timeout: 2m
    stop_timeout: 1m
    resources:
      - script: /etc/picket/scripts/kept
      - script: /etc/picket/scripts/moved
`

// TestLoginSessions checks that a process that a script starts with su gets no logind session and stays in the
// resource's control group. If the process does get a session and is moved to the user's slice, a stop must
// still find it.
func TestLoginSessions(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 6*time.Minute)
	defer cancel()
	if fixtures.err == nil && fixtures.agentsErr != nil {
		t.Skip(fixtures.agentsErr)
	}
	l := startLabWith(t, ctx, func(o *Options) {
		o.VIP = netip.Addr{}
		o.Names, o.Distro = []string{"node1"}, &fixtures.agents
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
	sh(setUpUsers)
	for name, prefix := range map[string]string{"kept": "", "moved": "env -u XDG_SESSION_CLASS"} {
		text := strings.NewReplacer("NAME", name, "PREFIX", prefix).Replace(databaseScript)
		sh("cat > /etc/picket/scripts/" + name + " <<'E'\n" + text + "E\nchmod 755 /etc/picket/scripts/" + name)
	}
	sh("picket init --name node1 --cluster demo --link eth0=" + Addr(0, Public).String())
	applyWhenLeader(t, ctx, m, sessionsConfig)
	awaitMachineStatus(t, ctx, m, formTimeout, "the services run", func(s cluster.Status) bool { return s.Group("db").State == "running" })
	for name, want := range map[string]string{"kept": "/picket-services.service/", "moved": "/user.slice/user-1001.slice/session-"} {
		if got := sh("cat /proc/$(cat /tmp/" + name + ".pid)/cgroup"); !strings.Contains(got, want) {
			t.Errorf("%s is in the cgroup %s, want %s", name, got, want)
		}
	}
	mustExec(t, ctx, m, "picket", "group", "stop", "db")
	awaitMachineStatus(
		t,
		ctx,
		m,
		formTimeout,
		"the services are stopped",
		func(s cluster.Status) bool { return s.Group("db").State == "stopped" },
	)
	if got := sh("for f in kept moved; do kill -0 $(cat /tmp/$f.pid) 2>/dev/null && echo $f; done; true"); got != "" {
		t.Errorf("processes are still running after the stop: %s", got)
	}
}
