//go:build integration

package e2e

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// appScript is an LSB init script for a daemon that is hard to track: it ignores SIGTERM and has no parent, its
// own session and an empty environment. The script records its calls and the daemon's pid under /run, which a
// reboot clears.
const appScript = `#!/bin/sh
D=/run/app
mkdir -p $D
alive() { [ -s $D/pid ] && kill -0 "$(cat $D/pid)" 2>/dev/null; }
echo "$1" >>$D/calls
case $1 in
start)
	alive && exit 0
	echo "$PICKET_EPOCH" >$D/epoch
	setsid env -i /bin/sh -c 'trap "" TERM; echo $$ >/run/app/pid; while :; do sleep 0.1; done' &
	while ! alive; do sleep 0.05; done ;;
stop)
	[ -e $D/slow ] && sleep 11 && echo "in order" >$D/ended
	[ -e $D/lazy ] && { mv $D/pid $D/left; (sleep 3; kill -9 "$(cat $D/left)") & }
	alive && kill -9 "$(cat $D/pid)"
	rm -f $D/pid ;;
status)
	[ -e $D/loud ] && head -c 3000000 /dev/zero | tr '\0' x
	[ -e $D/hang ] && while :; do sleep 0.1; done
	alive && exit 0
	exit 3 ;;
esac
`

// secretCanary is the value of a secret parameter. It must not appear in command output, logs or process
// arguments.
const secretCanary = "canary-7f3a"

// appGroup is the configuration of the group app, to be appended to a cluster configuration.
const appGroup = `  app:
    nodes: [node1, node2, node3]
    resources:
      - script: /etc/picket/scripts/app
        monitor: {interval: 500ms, timeout: 8s}
`

const dummyResource = `      - ocf: heartbeat:Dummy
        params: {fake: {file: /etc/picket/app.secret}}
`

func appStatus(st cluster.Status) cluster.Group { return st.Group("app") }

func (s *scenario) testServiceSurvivesDaemonKill(hasOCFAgent bool) {
	g := appStatus(s.before)
	n := g.Owner
	pid, calls := s.readNodeFile(n, "/run/app/pid"), s.readNodeFile(n, "/run/app/calls")
	if !s.isProcessAlive(n, "/run/app/pid") || s.readNodeFile(n, "/run/app/epoch") != strconv.FormatUint(g.Epoch, 10) {
		s.Fatalf("the service does not run under epoch %d: pid %q, epoch %q", g.Epoch, pid, s.readNodeFile(n, "/run/app/epoch"))
	}
	was := s.before.NodeNamed(n).Incarnation
	s.must(s.Lab.Kill(s.ctx, n))
	s.must(s.Lab.StartDaemon(s.ctx, n)) // At once, because a node that stays without a daemon is fenced.
	if s.readNodeFile(n, "/run/app/pid") != pid || !s.isProcessAlive(n, "/run/app/pid") {
		s.Error("the service has ended with the daemon")
	}
	s.awaitStatus(n+" is back and runs the group", func(st cluster.Status) bool {
		return st.NodeNamed(n).Incarnation != was && appStatus(st).State == "running"
	})
	more := ""
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		if more = strings.TrimPrefix(s.readNodeFile(n, "/run/app/calls"), calls); strings.Count(more, "status") < 3 {
			return "the script is asked whether its service runs, and again when all runs", nil
		}
		return "", nil
	}))
	after := appStatus(s.awaitHealthy())
	if after.Owner != n || after.Epoch != g.Epoch || s.readNodeFile(n, "/run/app/pid") != pid || !s.isProcessAlive(n, "/run/app/pid") {
		s.Errorf("it was process %s on %s at epoch %d, and is %s on %s at epoch %d", pid, n, g.Epoch, s.readNodeFile(n, "/run/app/pid"), after.Owner, after.Epoch)
	}
	if strings.Contains(more, "start") || strings.Contains(more, "stop") {
		s.Errorf("after the restart the script was asked for: %s", strings.Fields(more))
	}
	if hasOCFAgent && !strings.Contains(s.runOn(n, "ls", "/run/resource-agents"), "Dummy-Dummy.state") {
		s.Error("the agent's resource is gone")
	}
	s.assertNoFencing()
	// The new daemon must be able to stop a service that its predecessor started.
	s.runPicket(n, "group", "move", "app", "--to", s.otherMembers()[0])
	s.awaitStatus("the group has moved", func(st cluster.Status) bool { return appStatus(st).State == "running" && appStatus(st).Owner != n })
	if s.isProcessAlive(n, "/run/app/pid") || s.readNodeFile(n, "/proc/"+pid+"/stat") != "" {
		s.Errorf("process %s still runs on %s", pid, n)
	}
}

func (s *scenario) testSecretIsHidden(hasOCFAgent bool) {
	if !hasOCFAgent {
		s.Skip("there is no agent to give it to")
	}
	n := appStatus(s.before).Owner
	for _, args := range [][]string{{"status"}, {"status", "--json"}, {"why", "app"}, {"events"}, {"events", "--json"}, {"config", "show"}, {"metrics"}} {
		out, err := s.PicketQuiet(s.ctx, n, args...)
		s.must(err)
		if strings.Contains(out.Stdout+out.Stderr, secretCanary) {
			s.Errorf("picket %s shows the secret", strings.Join(args, " "))
		}
	}
	if all := s.runOn(n, "sh", "-c", "cat /proc/[0-9]*/cmdline | tr '\\0' ' '"); strings.Contains(all, secretCanary) || !strings.Contains(all, "daemon") {
		s.Errorf("ps shows the secret, or nothing: %s", all)
	}
	log, err := os.ReadFile(filepath.Join(s.Lab.Dir(), "nodes", n, "daemon.log"))
	s.must(err)
	if strings.Contains(string(log), secretCanary) || !strings.Contains(string(log), "agent ocf:heartbeat:Dummy") {
		s.Error("the log shows the secret, or nothing of the agent")
	}
	st, err := s.PicketQuiet(s.ctx, n, "status")
	s.must(err)
	if !strings.Contains(st.Stdout, "agents   process tree (") && !strings.Contains(st.Stdout, "agents   control group /") {
		s.Errorf("status does not say how the processes of agents are kept together:\n%s", st.Stdout)
	}
}

// testConfigChanges checks that applying a configuration stops or starts only the resources that changed, and
// keeps the group's epoch. It also checks that "group restart" restarts the service in place.
func (s *scenario) testConfigChanges(file string, hasOCFAgent bool) {
	if !hasOCFAgent {
		s.Skip("there is no agent whose parameters could change")
	}
	n, pid := appStatus(s.before).Owner, s.readNodeFile(appStatus(s.before).Owner, "/run/app/pid")
	apply := func(from, to string) error { return s.Apply(s.ctx, strings.Replace(file, from, to, 1)) }
	awaitEventWithoutRestart := func(what string, times int) {
		s.Helper()
		st := s.awaitStatus(what+", and the log knows it", func(st cluster.Status) bool {
			return appStatus(st).State == "running" && strings.Count(s.eventLog(), what) == times
		})
		if g := appStatus(st); g.Owner != n || g.Epoch != appStatus(s.before).Epoch || s.readNodeFile(n, "/run/app/pid") != pid {
			s.Errorf("%s: the service was process %s at epoch %d, and is %s at epoch %d on %s", what, pid, appStatus(s.before).Epoch, s.readNodeFile(n, "/run/app/pid"), g.Epoch, g.Owner)
		}
	}
	s.must(apply("{fake: {file: /etc/picket/app.secret}}", "{fake: other}"))
	settled := "group app runs on " + n + " with its new configuration"
	awaitEventWithoutRestart(settled, 1)
	s.must(apply(dummyResource, ""))
	awaitEventWithoutRestart(settled, 2)
	if strings.Contains(s.runOn(n, "ls", "/run/resource-agents"), "Dummy-Dummy.state") {
		s.Error("the agent's resource is no longer in the file, and still runs")
	}
	s.must(s.Apply(s.ctx, file))
	awaitEventWithoutRestart("acquired agent ocf:heartbeat:Dummy", 2)
	s.runPicket(n, "group", "restart", "app")
	s.awaitStatus("the service is another process", func(st cluster.Status) bool {
		return appStatus(st).State == "running" && s.readNodeFile(n, "/run/app/pid") != pid && s.isProcessAlive(n, "/run/app/pid")
	})
	if g := appStatus(s.awaitHealthy()); g.Owner != n || g.Epoch != appStatus(s.before).Epoch {
		s.Errorf("after the restart it runs on %s at epoch %d", g.Owner, g.Epoch)
	}
	s.assertNoFencing()
}

// testVerboseScript checks that a script that prints 3 MB in every health check fills neither /run nor the
// daemon log.
func (s *scenario) testVerboseScript() {
	n := appStatus(s.before).Owner
	size := func() int64 {
		st, err := os.Stat(filepath.Join(s.Lab.Dir(), "nodes", n, "daemon.log"))
		s.must(err)
		return st.Size()
	}
	before, calls := size(), len(s.readNodeFile(n, "/run/app/calls"))
	s.runOn(n, "touch", "/run/app/loud")
	defer s.runOn(n, "rm", "-f", "/run/app/loud")
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		if len(s.readNodeFile(n, "/run/app/calls")) < calls+5*len("status\n") {
			return "five more checks", nil
		}
		return "", nil
	}))
	if now := size(); now > before+1<<20 {
		s.Errorf("the log has grown from %d to %d bytes", before, now)
	}
	kib, err := strconv.Atoi(strings.Fields(s.runOn(n, "du", "-skx", "/run"))[0])
	s.must(err)
	if kib > 4096 {
		s.Errorf("/run holds %d KiB", kib)
	}
	if st := s.awaitHealthy(); appStatus(st).Owner != n || appStatus(st).Epoch != appStatus(s.before).Epoch {
		s.Errorf("it moved from %s for talking: %s\n%s", n, st.Summary(), s.eventLog())
	}
}

// testStopLeavesProcess uses a stop action that takes 11 s, leaves its service to exit later, and reports
// success. The default stop timeout must allow for it, and picket must report the group as stopped only when no
// process is left.
func (s *scenario) testStopLeavesProcess() {
	n := appStatus(s.before).Owner
	s.runOn(n, "touch", "/run/app/lazy", "/run/app/slow")
	s.runPicket(n, "group", "stop", "app")
	s.awaitStatus("the group is stopped", func(st cluster.Status) bool { return appStatus(st).State == "stopped" })
	if s.readNodeFile(n, "/run/app/left") == "" || s.isProcessAlive(n, "/run/app/left") {
		s.Errorf("process %q still runs, and the stop was reported done", s.readNodeFile(n, "/run/app/left"))
	}
	if s.readNodeFile(n, "/run/app/ended") != "in order" {
		s.Errorf("a stop of 11 s was cut off:\n%s", s.eventLog())
	}
	s.runOn(n, "rm", "-f", "/run/app/lazy", "/run/app/slow")
	s.runPicket(n, "group", "start", "app")
	s.awaitHealthy()
	s.assertNoFencing()
}

// testHangingScript checks that a hanging health check is killed and its group is restarted, without affecting
// the group web.
func (s *scenario) testHangingScript() {
	g := appStatus(s.before)
	s.runOn(g.Owner, "touch", "/run/app/hang")
	// The failure restarts the group in place. Afterwards the script must no longer hang.
	s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (string, error) {
		if !strings.Contains(s.eventLog(), "MONITOR_FAILED") {
			return "the hanging check has failed", nil
		}
		return "", nil
	}))
	s.runOn(g.Owner, "rm", "-f", "/run/app/hang")
	st := s.awaitStatus("it runs", func(st cluster.Status) bool { return appStatus(st).State == "running" })
	s.assertNotMoved(st)
	s.assertNoOutage()
	s.runPicket(g.Owner, "group", "cleanup", "app")
	s.awaitHealthy()
	s.assertNoFencing()
}
