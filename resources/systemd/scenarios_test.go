//go:build integration

package systemd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// A scenario is a series of operations on units under a real systemd.
type scenario struct {
	name string
	run  func(*testing.T)
}

// scenariosByMachine groups the scenarios by the systemd instance that they share. The scenarios of one machine
// run in order, and may depend on what the earlier ones have installed.
var scenariosByMachine = map[string][]scenario{
	"wrappers":  {{"a wrapper", testWrapperUnit}, {"an instance behind a wrapper", testInstanceBehindWrapper}},
	"refusals":  {{"remedies", testSuggestedFixes}},
	"processes": {{"an init script", testInitScript}, {"oneshots", testOneshots}, {"a login session", testLoginSession}},
	"overrides": {{"an override", testRestartOverride}},
	"upgrades":  {{"systemd is executed anew", testDaemonReexec}},
	"order": {
		{"a restart by hand", testManualRestart}, {"the order of a shutdown", testShutdownOrder},
		{"a socket that the service needs", testRequiredSocket},
	},
}

// runScenarios runs scenarios under a real systemd, of which this process is the only user.
func runScenarios(t *testing.T, list []scenario) {
	sh(t, "systemctl is-system-running --wait || systemctl --failed --no-legend")
	for _, s := range list {
		t.Run(s.name, s.run)
	}
}

// sh runs a shell command, which must succeed, and returns its trimmed output.
func sh(t *testing.T, format string, args ...any) string {
	t.Helper()
	line := fmt.Sprintf(format, args...)
	out, err := exec.Command("sh", "-c", line).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", line, err, out)
	}
	return strings.TrimSpace(string(out))
}

// install writes the files, which map paths to contents, and reloads systemd.
func install(t *testing.T, files map[string]string) {
	t.Helper()
	for path, text := range files {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	sh(t, "systemctl daemon-reload")
}

func newRealUnit(t *testing.T, name string) *Unit {
	t.Helper()
	u, err := New(Options{ID: "systemd:x", Unit: name})
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func mustStart(t *testing.T, u *Unit) {
	t.Helper()
	if err := u.Start(wait.Context(t, time.Minute), 1, false); err != nil {
		t.Fatal(err)
	}
	if err := u.Monitor(wait.Context(t, time.Minute)); err != nil {
		t.Fatal(err)
	}
}

func mustStop(t *testing.T, u *Unit) {
	t.Helper()
	if err := u.Stop(wait.Context(t, time.Minute)); err != nil {
		t.Fatal(err)
	}
}

// expectStartError checks that Start fails with an error that contains want, and returns the error's text.
func expectStartError(t *testing.T, u *Unit, want string) string {
	t.Helper()
	err := u.Start(wait.Context(t, time.Minute), 1, false)
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("Start = %v, want an error containing %q", err, want)
	}
	return err.Error()
}

// postgresUnitFiles reproduces the relevant parts of the units in Debian's postgresql-common, with a server
// that is slow to stop.
var postgresUnitFiles = map[string]string{
	"/usr/lib/systemd/system/postgresql.service": `[Service]
Type=oneshot
ExecStart=/bin/true
ExecReload=/bin/true
RemainAfterExit=on
[Install]
WantedBy=multi-user.target
`,
	"/usr/lib/systemd/system/postgresql@.service": `[Unit]
AssertPathExists=/etc/postgresql/%I/postgresql.conf
PartOf=postgresql.service
ReloadPropagatedFrom=postgresql.service
Before=postgresql.service
[Service]
Type=forking
ExecStart=-/bin/sh -c 'sleep 86400 & echo $! > /run/%i.pid'
ExecStop=/bin/sh -c 'sleep 0.5; kill $MAINPID'
PIDFile=/run/%i.pid
Restart=on-failure
[Install]
WantedBy=multi-user.target
`,
	"/etc/systemd/system-generators/postgresql-generator": `#!/bin/sh
mkdir -p "$1/postgresql.service.wants"
for c in /etc/postgresql/*/*/postgresql.conf; do
	test -e "$c" || continue
	d=${c%/*}; v=${d%/*}
	ln -s /usr/lib/systemd/system/postgresql@.service "$1/postgresql.service.wants/postgresql@${v##*/}-${d##*/}.service"
done
`}

const postgresInstanceUnit = "postgresql@15-main.service"

// testWrapperUnit checks that a wrapper unit is started, monitored and stopped together with the server behind
// it.
func testWrapperUnit(t *testing.T) {
	install(t, postgresUnitFiles)
	u := newRealUnit(t, "postgresql.service")
	expectStartError(t, u, "no unit on this node is part of it")
	if o := u.Examine(wait.Context(t, time.Minute)); o == nil || !o.Absent {
		t.Errorf("Examine before the disk with the configuration is mounted = %+v, want an obstacle with Absent set", o)
	}
	// The configuration appears on a disk that the group has mounted, and systemd has not been reloaded.
	sh(t, "mkdir -p /etc/postgresql/15/main && touch /etc/postgresql/15/main/postgresql.conf")
	for range 2 {
		mustStart(t, u)
		if got := sh(t, "systemctl show %s -P ActiveState -P Restart", postgresInstanceUnit); got != "active\nno" &&
			got != "no\nactive" {
			t.Errorf("ActiveState and Restart of the server = %q, want active and no", got)
		}
		mustStop(t, u)
		if got := sh(t, "systemctl show %s -P ActiveState; ps -e | grep -c sleep || true", postgresInstanceUnit); got != "inactive\n0" {
			t.Errorf("server state and process count after Stop = %q, want inactive and 0", got)
		}
	}
	mustStart(t, u)
	sh(t, "kill -9 $(cat /run/15-main.pid); while systemctl is-active -q %s; do sleep 0.05; done", postgresInstanceUnit)
	if err := u.Monitor(wait.Context(t, time.Minute)); err == nil ||
		!strings.Contains(err.Error(), postgresInstanceUnit+", which postgresql.service starts, is ") {
		t.Errorf("Monitor with a dead server = %v, want an error that names the server's unit", err)
	}
	// A daemon that did not start the unit also detects the failure.
	if err := newRealUnit(t, "postgresql.service").Monitor(wait.Context(t, time.Minute)); err == nil {
		t.Error("Monitor by a restarted daemon succeeded although the server is dead")
	}
	mustStop(t, u)
	// The server is started manually while the wrapper is stopped. Start refuses it as already running, and
	// Stop stops it too.
	sh(t, "systemctl start %s", postgresInstanceUnit)
	expectStartError(t, u, postgresInstanceUnit+" is already running")
	mustStop(t, u)
	if got := sh(t, "systemctl show %s -P ActiveState", postgresInstanceUnit); got != "inactive" {
		t.Errorf("server state after Stop = %s, want inactive", got)
	}
}

func testInstanceBehindWrapper(t *testing.T) {
	u := newRealUnit(t, postgresInstanceUnit)
	mustStart(t, u)
	mustStop(t, u)
	sh(t, "systemctl enable postgresql")
	applySuggestedFix(t, u, postgresInstanceUnit+" is started by postgresql.service, which is enabled at boot")
	sh(t, "systemctl enable %s", postgresInstanceUnit)
	applySuggestedFix(t, newRealUnit(t, "postgresql.service"), postgresInstanceUnit+" is enabled at boot")
}

// applySuggestedFix checks that Start fails with an error that contains want, runs the command that the error
// suggests, and checks that the unit can then be started.
func applySuggestedFix(t *testing.T, u *Unit, want string) {
	t.Helper()
	output := expectStartError(t, u, want)
	_, command, ok := strings.Cut(output[strings.LastIndex(output, "run on each"):], ": ")
	if !ok {
		t.Fatalf("%q does not suggest a command", output)
	}
	t.Logf("%s: %s", u.opt.Unit, command)
	sh(t, "%s", command)
	mustStart(t, u)
	mustStop(t, u)
}

const sleepUnitFile = "[Service]\nExecStart=/bin/sleep 86400\n"

// testSuggestedFixes checks the advice in the errors with which Start refuses a unit.
func testSuggestedFixes(t *testing.T) {
	const installed = sleepUnitFile + "[Install]\nWantedBy=multi-user.target\nAlias=web-alias.service\n"
	for i, c := range []struct{ name, text, before, want string }{
		{"enabled", installed, "systemctl enable <u>", "is enabled at boot"},
		{"enabled until the next boot", installed, "systemctl enable --runtime <u>", "is enabled at boot"},
		{"by its package", sleepUnitFile, "ln -s ../<u> /usr/lib/systemd/system/multi-user.target.wants/", "is started by multi-user.target"},
		{"by a target of its own", sleepUnitFile, "mkdir /etc/systemd/system/graphical.target.requires; ln -s ../<u> /etc/systemd/system/graphical.target.requires/", "is enabled at boot"},
		{"by another name only", sleepUnitFile + "[Install]\nAlias=other-<u>\n", "systemctl enable <u>", "is enabled at boot"},
		{"by a timer", sleepUnitFile, "printf '[Timer]\nOnBootSec=1d\n[Install]\nWantedBy=timers.target\n' > /etc/systemd/system/<t>; systemctl daemon-reload; systemctl enable --now <t>", "<t> starts <u> independently of the cluster"},
		{"by a timer of its package", sleepUnitFile, "printf '[Timer]\nOnBootSec=1d\n' > /usr/lib/systemd/system/<t>; ln -s ../<t> /usr/lib/systemd/system/timers.target.wants/; systemctl daemon-reload; systemctl start <t>", "<t> starts <u> independently of the cluster"},
		{"by a timer that was started by hand", sleepUnitFile, "printf '[Timer]\nOnBootSec=1d\n' > /etc/systemd/system/<t>; systemctl daemon-reload; systemctl start <t>", "<t> starts <u> independently of the cluster"},
		{"by a service that is enabled", sleepUnitFile, "printf '[Unit]\nWants=<u>\n[Service]\nExecStart=/bin/sleep 1d\n" +
			"[Install]\nWantedBy=multi-user.target\n' > /etc/systemd/system/<h>.service; systemctl daemon-reload; systemctl enable <h>", "is started by <h>.service, which is enabled at boot"},
	} {
		t.Run(c.name, func(t *testing.T) {
			base := fmt.Sprintf("r%d", i)
			name := strings.NewReplacer("<u>", base+".service", "<t>", base+".timer", "<h>", base+"h")
			install(t, map[string]string{"/usr/lib/systemd/system/" + base + ".service": name.Replace(c.text)})
			sh(t, "%s", name.Replace(c.before))
			sh(t, "systemctl daemon-reload")
			applySuggestedFix(t, newRealUnit(t, base+".service"), name.Replace(c.want))
		})
	}
	t.Run("masked", func(t *testing.T) {
		install(t, map[string]string{"/usr/lib/systemd/system/m.service": sleepUnitFile})
		u := newRealUnit(t, "m.service")
		for _, how := range []string{"", "--runtime "} {
			sh(t, "systemctl mask %sm.service", how)
			output := expectStartError(t, u, "is masked")
			sh(t, "%s", strings.TrimSuffix(output[strings.Index(output, "systemctl"):], "'"))
			mustStart(t, u)
			mustStop(t, u)
		}
		sh(t, "ln -s /dev/null /usr/lib/systemd/system/n.service; systemctl daemon-reload")
		expectStartError(t, newRealUnit(t, "n.service"), "is masked by its package")
	})
	t.Run("another name", func(t *testing.T) {
		install(
			t,
			map[string]string{
				"/usr/lib/systemd/system/mariadb.service": sleepUnitFile + "[Install]\nWantedBy=multi-user.target\n" +
					"Alias=mysql.service mysqld.service\n"},
		)
		expectStartError(
			t,
			newRealUnit(t, "mysqld.service"),
			"mysqld.service is an alias of mariadb.service that exists only while that unit is enabled: use mariadb.service",
		)
		install(t, map[string]string{"/usr/lib/systemd/system/tunnel@.service": sleepUnitFile})
		expectStartError(t, newRealUnit(t, "tunnel.service"), "such as tunnel@NAME.service")
		sh(t, "systemctl enable mariadb")
		expectStartError(t, newRealUnit(t, "mysqld.service"), "use mariadb.service in the cluster configuration")
	})
}

// testInitScript checks that Monitor detects the death of an init script's daemon, although the generated unit
// stays active (RemainAfterExit=yes).
func testInitScript(t *testing.T) {
	script := func(name, start string) {
		install(t, map[string]string{"/etc/init.d/" + name: `#!/bin/sh
### BEGIN INIT INFO
# Provides: ` + name + `
# Required-Start:
# Required-Stop:
# Default-Start: 2 3 4 5
# Default-Stop: 0 1 6
# Short-Description: a daemon
### END INIT INFO
case $1 in
start) ` + start + ` ;;
stop) read pid < /run/` + name + `.pid && kill $pid; rm -f /run/` + name + `.pid ;;
esac
exit 0
`})
	}
	script("old", "setsid sleep 86400 > /dev/null 2>&1 & echo $! > /run/old.pid")
	u := newRealUnit(t, "old.service")
	if _, err := exec.LookPath("update-rc.d"); err == nil {
		sh(t, "update-rc.d old defaults; systemctl daemon-reload")
		applySuggestedFix(t, u, "old.service is started by")
	}
	mustStart(t, u)
	sh(t, "kill -9 $(cat /run/old.pid); while test -e /proc/$(cat /run/old.pid); do sleep 0.05; done")
	if got := sh(t, "systemctl is-active old"); got != "active" {
		t.Errorf("systemd reports the unit as %s after its daemon died, want active; this test may be obsolete", got)
	}
	if err := u.Monitor(wait.Context(t, time.Minute)); err == nil ||
		!strings.Contains(err.Error(), "its processes have exited") {
		t.Errorf("Monitor after the daemon died = %v, want an error that its processes have exited", err)
	}
	if err := newRealUnit(t, "old.service").Start(wait.Context(t, time.Minute), 1, true); err == nil {
		t.Error("Start adopted a service that died while picket was restarting")
	}
	mustStop(t, u)
	script("rules", "echo 1 > /run/rules")
	u = newRealUnit(t, "rules.service")
	mustStart(t, u)
	mustStop(t, u)
}

// testOneshots checks that a oneshot service without processes counts as running while systemd reports it as
// active, and that one which left processes counts as running only while they are alive.
func testOneshots(t *testing.T) {
	const oneshot = "[Service]\nType=oneshot\nRemainAfterExit=yes\n"
	install(t, map[string]string{
		"/etc/systemd/system/filter.service": oneshot + "ExecStart=/bin/sh -c 'sleep 0.3 & echo 1 > /run/filter'\n" +
			"ExecStop=/bin/rm /run/filter\nExecReload=/bin/true\n",
		"/etc/systemd/system/legacy.service": oneshot + "ExecStart=/bin/sh -c 'sleep 86400 & echo $! > /run/legacy.pid'\n",
		"/etc/systemd/system/later.service":  oneshot + "ExecStart=/bin/true\nExecStop=/bin/true\n"})
	u := newRealUnit(t, "filter.service")
	mustStart(t, u)
	sh(t, "systemctl reload filter")
	if err := u.Monitor(wait.Context(t, time.Minute)); err != nil {
		t.Error(err)
	}
	mustStop(t, u)
	u = newRealUnit(t, "legacy.service")
	mustStart(t, u)
	sh(t, "kill -9 $(cat /run/legacy.pid); while test -e /proc/$(cat /run/legacy.pid); do sleep 0.05; done")
	if err := u.Monitor(wait.Context(t, time.Minute)); err == nil {
		t.Error("Monitor succeeded although the service has no process")
	}
	mustStop(t, u)
	expectStartError(t, newRealUnit(t, "later.service"), "runs no process of its own")
	install(t, map[string]string{
		"/etc/systemd/system/nowhere.service": "[Unit]\nConditionPathExists=/nowhere\n" + sleepUnitFile,
		"/etc/systemd/system/all.service":     "[Unit]\nWants=once.service main.service\n" + oneshot + "ExecStart=/bin/true\n",
		"/etc/systemd/system/once.service": "[Unit]\nPartOf=all.service\n[Service]\nType=oneshot\n" +
			"ExecStart=/bin/sleep 0.2\n",
		"/etc/systemd/system/main.service":  "[Unit]\nPartOf=all.service\n" + sleepUnitFile,
		"/etc/systemd/system/loose.service": "[Unit]\nWants=nowhere.service\n" + oneshot + "ExecStart=/bin/true\n"})
	expectStartError(t, newRealUnit(t, "nowhere.service"), "a condition of the unit is not met on this node")
	expectStartError(t, newRealUnit(t, "loose.service"), "would keep running after it stops: use nowhere.service in the cluster configuration")
	u = newRealUnit(t, "all.service")
	mustStart(t, u)
	mustStop(t, u)
	if got := sh(t, "systemctl show main -P ActiveState"); got != "inactive" {
		t.Errorf("state of a PartOf unit after Stop = %s, want inactive", got)
	}
}

// testRestartOverride checks that no drop-in from an administrator can make systemd restart a crashed service
// without the cluster's knowledge.
func testRestartOverride(t *testing.T) {
	const again = "[Service]\nRestart=always\nRestartSec=0\n"
	for _, path := range []string{"web.service.d/override.conf", "web.service.d/zz.conf", "web.service.d/zzzz-local.conf", "service.d/zzz.conf", "web-.service.d/zzz.conf"} {
		name := "web.service"
		if strings.HasPrefix(path, "web-") {
			name = "web-1.service"
		}
		install(t, map[string]string{"/etc/systemd/system/" + name: sleepUnitFile, "/etc/systemd/system/" + path: again})
		u := newRealUnit(t, name)
		mustStart(t, u)
		if got := sh(t, "systemctl show %s -P Restart; ls /run/systemd/system/%s.d", name, name); got != "no\n~picket.conf" {
			t.Errorf("%s: Restart and drop-ins = %q, want no and ~picket.conf", path, got)
		}
		sh(t, "systemctl kill -s KILL %s; while systemctl is-active -q %s; do sleep 0.05; done", name, name)
		if err := u.Monitor(wait.Context(t, time.Minute)); err == nil {
			t.Errorf("%s: Monitor succeeded after the unit was killed, so systemd restarted it", path)
		}
		mustStop(t, u)
		sh(t, "rm /etc/systemd/system/%s", path)
	}
	install(t, map[string]string{"/etc/systemd/system/web.service.d/~~.conf": again})
	expectStartError(t, newRealUnit(t, "web.service"), "remove that line from /etc/systemd/system/web.service.d/~~.conf")
	sh(t, "rm /etc/systemd/system/web.service.d/~~.conf")
	mustStart(t, newRealUnit(t, "web.service"))
	mustStop(t, newRealUnit(t, "web.service"))
}

// testDaemonReexec checks that all operations succeed while "systemctl daemon-reexec", which every systemd
// upgrade runs, is run repeatedly.
func testDaemonReexec(t *testing.T) {
	install(t, map[string]string{"/etc/systemd/system/slow.service": "[Service]\nType=notify\nNotifyAccess=all\n" +
		"ExecStart=/bin/sh -c 'sleep 1; systemd-notify --ready; exec sleep 86400'\nExecStop=/bin/sleep 1\n"})
	u := newRealUnit(t, "slow.service")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan int, 1)
	go func() {
		n := 0
		for ; ctx.Err() == nil; n++ {
			_ = exec.Command("systemctl", "daemon-reexec").Run()
			time.Sleep(300 * time.Millisecond) // Without a pause, no request would get through.
		}
		ended <- n
	}()
	for range 3 {
		mustStart(t, u)
		for range 20 {
			if err := u.Monitor(wait.Context(t, time.Minute)); err != nil {
				t.Error(err)
			}
		}
		mustStop(t, u)
	}
	cancel()
	t.Logf("systemd was re-executed %d times", <-ended)
}

// testRequiredSocket checks that Stop also stops a socket that the service requires, which would otherwise
// start the service again.
func testRequiredSocket(t *testing.T) {
	install(t, map[string]string{"/etc/systemd/system/listen.service": "[Unit]\nRequires=listen.socket\n" + sleepUnitFile,
		"/etc/systemd/system/listen.socket": "[Socket]\nListenStream=/run/listen\n"})
	u := newRealUnit(t, "listen.service")
	for range 2 {
		mustStart(t, u)
		mustStop(t, u)
		if got := sh(t, "systemctl show listen.socket -P ActiveState"); got != "inactive" {
			t.Errorf("socket state after Stop = %s, want inactive", got)
		}
	}
}

// testManualRestart checks that "systemctl restart", as run by a package upgrade, is not a failure, and that
// "systemctl stop" is.
func testManualRestart(t *testing.T) {
	install(t, map[string]string{"/etc/systemd/system/again.service": sleepUnitFile + "ExecStop=/bin/sleep 0.5\n"})
	u := newRealUnit(t, "again.service")
	mustStart(t, u)
	sh(t, "systemctl restart --no-block again")
	for range 10 {
		if err := u.Monitor(wait.Context(t, time.Minute)); err != nil {
			t.Error(err)
		}
	}
	// An administrator leaves the graphical desktop or rescue mode.
	sh(t, "systemctl isolate multi-user.target")
	if err := u.Monitor(wait.Context(t, time.Minute)); err != nil {
		t.Errorf("Monitor failed after systemctl isolate: %v", err)
	}
	sh(t, "systemctl stop again")
	if err := u.Monitor(wait.Context(t, time.Minute)); err == nil {
		t.Error("Monitor succeeded after systemctl stop")
	}
	mustStop(t, u)
}

// testShutdownOrder checks that storage services stop only after picket has stopped, and that picket's start
// does not wait for them.
func testShutdownOrder(t *testing.T) {
	stopRecordingUnit := func(name, more string) string {
		return "[Unit]\nDefaultDependencies=no\n" + more + "[Service]\nType=oneshot\nRemainAfterExit=yes\n" +
			"ExecStop=/bin/sh -c 'echo " + name + " >> /run/stops'\n"
	}
	b, err := os.ReadFile("/run/picket.service")
	if err != nil {
		t.Fatal(err)
	}
	var unit strings.Builder
	for l := range strings.Lines(string(b)) {
		switch k, _, _ := strings.Cut(l, "="); k {
		case "ExecStart":
			l = "ExecStart=/bin/sh -c 'systemd-notify --ready; trap \"sleep 1; echo picket >> /run/stops; exit 0\" TERM; while :; do sleep 0.1; done'\n"
		case "NotifyAccess":
			l = "NotifyAccess=all\n"
		case "ConditionPathExists", "OOMScoreAdjust", "Nice", "LimitRTPRIO", "LimitMEMLOCK":
			continue
		}
		unit.WriteString(l)
	}
	volumes := []string{"blk-availability.service", "iscsi.service", "iscsid.service", "multipathd.service",
		"docker.service"}
	files := map[string]string{"/etc/systemd/system/picket.service": unit.String(),
		"/etc/systemd/system/data.service": stopRecordingUnit("mount", "Before=remote-fs.target\n"),
		// This unit simulates a mount from a server that does not respond.
		"/etc/systemd/system/dead.service": "[Unit]\nBefore=remote-fs.target\n[Service]\nType=oneshot\n" +
			"ExecStart=/bin/sleep 86400\n",
		"/etc/systemd/system/backed.service": sleepUnitFile + "ExecStop=/bin/sh -c 'echo unit >> /run/stops'\n",
	}
	for _, v := range volumes {
		files["/etc/systemd/system/"+v] = stopRecordingUnit("volume", "")
	}
	// udev starts these units of drbd-utils, whose stop takes DRBD down. Their ordering is that of versions 9.27 and 9.34.
	for name, before := range map[string]string{
		"drbd-graceful-shutdown.service":   "drbd.service",
		"drbd-graceful-disconnect.service": "drbd.service resource-agents-deps.target",
		"drbd-graceful-down.service":       "drbd.service resource-agents-deps.target drbd-graceful-disconnect.service blk-availability.service",
	} {
		files["/etc/systemd/system/"+name] = stopRecordingUnit(name, "Before="+before+"\n")
		volumes = append(volumes, name)
	}
	install(t, files)
	sh(
		t,
		"systemctl stop picket-resources.target; systemctl start --no-block dead.service remote-fs.target; systemctl start picket.service",
	)
	if err := StartResourcesTarget(wait.Context(t, time.Minute)); err != nil {
		t.Fatal(err)
	}
	if got := sh(t, "systemctl show picket remote-fs.target picket-resources.target -P ActiveState"); got != "active\n\ninactive\n\ninactive" {
		t.Errorf("with an unresponsive server, the states of picket, remote-fs.target and picket-resources.target = %q, want active, inactive, inactive", got)
	}
	sh(t, "systemctl stop dead.service; systemctl start data.service remote-fs.target %s", strings.Join(volumes, " "))
	u := newRealUnit(t, "backed.service")
	mustStart(t, u)
	sh(t, "while ! systemctl is-active -q picket-resources.target; do sleep 0.05; done")
	// Stop all units in one transaction, as a shutdown does.
	sh(t, "systemctl stop picket.service picket-resources.target remote-fs.target data.service backed.service %s",
		strings.Join(volumes, " "))
	got := strings.Fields(sh(t, "cat /run/stops"))
	if len(got) != len(volumes)+3 || got[0] != "picket" {
		t.Errorf("stop order = %v, want picket first and then every other unit", got)
	}
	if out := sh(t, "systemd-analyze verify --man=no /etc/systemd/system/picket.service /run/systemd/system/picket-resources.target 2>&1 | grep -i cycle || true"); out != "" {
		t.Error(out)
	}
}

// testLoginSession checks that processes which su(1) moves to a login session are monitored and stopped. A
// shell script simulates su and logind.
func testLoginSession(t *testing.T) {
	sh(t, "mkdir -p /run/systemd/seats") // logind would create this directory.
	install(t, map[string]string{
		"/run/su": `#!/bin/sh
g=/sys/fs/cgroup/user.slice/user-7.slice/session-c$1.scope
mkdir -p $g
echo $$ > $g/cgroup.procs
sleep 0.5
rm -f /run/database
setsid sh -c 'trap "echo asked > /run/asked; exit" TERM; echo $$ > /run/database; while :; do sleep 0.05; done' > /dev/null 2>&1 &
while ! test -s /run/database; do sleep 0.05; done
`,
		"/etc/systemd/system/oracle.service": "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -c '/run/su 1; true'\n",
		"/etc/systemd/system/db2.service":    "[Service]\nType=forking\nExecStart=/run/su 2\n",
	})
	u := newRealUnit(t, "oracle.service")
	mustStart(t, u)
	if got := sh(t, "cat /proc/$(cat /run/database)/cgroup"); !strings.Contains(got, "session-c1.scope") {
		t.Fatalf("cgroup of the database = %s, want session-c1.scope", got)
	}
	mustStop(t, u)
	if got := sh(t, "cat /run/asked; test -e /proc/$(cat /run/database) && echo runs || true"); got != "asked" {
		t.Errorf("state of a database in a login session after Stop = %q, want \"asked\" (asked to exit, and no longer running)", got)
	}
	mustStart(t, u)
	sh(t, "kill -9 $(cat /run/database); while grep -q . /sys/fs/cgroup/user.slice/user-7.slice/session-c1.scope/cgroup.procs; do sleep 0.05; done")
	if err := u.Monitor(wait.Context(t, time.Minute)); err == nil {
		t.Error("Monitor succeeded although the database in the login session is dead")
	}
	mustStop(t, u)
	// systemd sees no process and considers the start failed, but the database that was started must not keep
	// running.
	u = newRealUnit(t, "db2.service")
	if err := u.Start(wait.Context(t, time.Minute), 1, false); err == nil {
		t.Log("systemd considers a service without processes active")
	}
	mustStop(t, u)
	if got := sh(t, "test -e /proc/$(cat /run/database) && echo runs || true"); got != "" {
		t.Error("Stop succeeded, but the database is still running")
	}
}
