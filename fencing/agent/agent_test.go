package agent

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/integration/tempdir"
	"github.com/picket-ha/picket/integration/wait"
)

const (
	nodeUUID   = "8f3a5c1e-0d2b-4e6f-9a7c-000000000002"
	otherUUID  = "8f3a5c1e-0d2b-4e6f-9a7c-000000000003"
	testSecret = "kanarien=vogel \"7'"
)

// testMetadata is the metadata of the fake agents, in the format that fencing.py prints.
const testMetadata = `<?xml version="1.0" ?>
<resource-agent name="fence_test" shortdesc="Test" >
<parameters>
	<parameter name="action" unique="0" required="1"><content type="string" default="reboot"  /></parameter>
	<parameter name="ip" unique="0" required="1" obsoletes="ipaddr"><content type="string"  /></parameter>
	<parameter name="ipaddr" unique="0" required="1" deprecated="1"><content type="string"  /></parameter>
	<parameter name="ipport" unique="0" required="0"><content type="integer" default="9"  /></parameter>
	<parameter name="password" unique="0" required="0" obsoletes="passwd"><content type="string"  /></parameter>
	<parameter name="passwd" unique="0" required="0" deprecated="1"><content type="string"  /></parameter>
	<parameter name="plug" unique="0" required="1" obsoletes="port"><content type="string"  /></parameter>
	<parameter name="port" unique="0" required="1" deprecated="1"><content type="string"  /></parameter>
	<parameter name="ssl" unique="0" required="0"><content type="boolean"  /></parameter>
	<parameter name="power_timeout" unique="0" required="0"><content type="second" default="20"  /></parameter>
</parameters>
<actions><action name="on" automatic="0"/><action name="off" /><action name="reboot" /><action name="status" /><action name="list" /></actions>
</resource-agent>
`

// workingAgent is the script body of an agent that behaves correctly. The file $dir/NAME holds the state of
// each machine, on or off.
const workingAgent = `
case $action in
status) if [ "$(cat "$dir/$plug")" = on ]; then echo "Status: ON"; exit 0; fi; echo "Status: OFF"; exit 2 ;;
list) cat "$dir/list" ;;
on | off) [ "$(cat "$dir/$plug")" != $action ] || { echo "Success: Already $action"; exit 0; }
	echo $action >"$dir/$plug"; echo "Success: Powered $action" ;;
*) exit 1 ;;
esac`

// daemonEnv is the environment variable that makes the test binary act as a daemon. That daemon runs sleep as
// its agent, with the variable's value as the argument.
const daemonEnv = "PICKET_TEST_AGENT"

// useNamespaces gives agents PID namespaces, as in production. Only builds with the integration tag set it.
var useNamespaces bool

func TestMain(m *testing.M) {
	tempdir.UseShort()
	usePIDNamespace = useNamespaces
	if seconds := os.Getenv(daemonEnv); seconds != "" {
		_, _ = runAgent(context.Background(), invocation{path: "/bin/sleep", args: []string{seconds}})
		return
	}
	os.Exit(m.Run())
}

// withShortPauses shortens the pauses of d and returns d. Agents are real programs, so these tests cannot use
// virtual time.
func withShortPauses(d *Device) *Device {
	d.PollMin, d.PollMax, d.Settle = 10*time.Millisecond, 10*time.Millisecond, 50*time.Millisecond
	return d
}

// contextUntil returns a context that is canceled once done returns true, or after a minute.
func contextUntil(t *testing.T, done func() bool) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	go func() {
		defer cancel()
		for ctx.Err() == nil && !done() {
			time.Sleep(5 * time.Millisecond)
		}
	}()
	return ctx
}

// installAgent creates a directory with a fake agent, its metadata and its machines, and points Dir at it for
// the duration of the test.
func installAgent(t *testing.T, name, body string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	old := Dir
	Dir = dir
	t.Cleanup(func() { Dir = old })
	writeFile(t, dir, name, agentScript(dir, body), 0o755)
	writeFile(t, dir, "metadata", testMetadata, 0o644)
	writeFile(t, dir, "version", "4.12.1\n", 0o644)
	writeFile(t, dir, "vm2", "on", 0o644)
	writeFile(t, dir, "vm3", "on", 0o644)
	writeFile(t, dir, "list", "vm3,"+otherUUID+"\nvm2,"+strings.ToUpper(nodeUUID)+"\n", 0o644)
	writeFile(t, dir, "secret", testSecret+"\n", 0o600)
	return dir
}

// agentScript returns a shell script that reads its parameters into variables and then runs body.
func agentScript(dir, body string) string {
	return "#!/bin/sh\ndir=" + dir + `
[ "$1" != --version ] || { cat "$dir/version"; exit 0; }
[ "$1" != -o ] || { cat "$dir/metadata"; exit 0; }
{ echo "$0 $*"; env; } >>"$dir/seen"
while IFS= read -r line; do
	echo "$line" >>"$dir/input"
	case $line in
	action=*) action=${line#*=} ;; option=*) action=${line#*=} ;;
	plug=*) plug=${line#*=} ;; port=*) plug=${line#*=} ;;
	password=*) password=${line#*=} ;;
	esac
done
echo "$action" >>"$dir/asked"
` + body + "\n"
}

func writeFile(t *testing.T, dir, name, text string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), mode); err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, dir, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(b))
}

func testOptions(agent, dir, port string) Options {
	return Options{
		Agent:   agent,
		Node:    "node2",
		Port:    port,
		Timeout: time.Minute,
		Params:  []Param{{"ip", "127.0.0.1"}, {"password_file", dir + "/secret"}, {"ssl", "yes"}},
	}
}

func failoverParams() device.Params {
	return device.Params{Node: "node2", UUID: func() string { return nodeUUID }, Takeover: true, SeenOn: true}
}

func openGate(context.Context) error { return nil }

// TestFence checks that an agent that lists machines with their UUIDs switches the right one, and that it
// receives the secret only on standard input.
func TestFence(t *testing.T) {
	dir := installAgent(t, "fence_vmware_soap", workingAgent)
	d := New(testOptions("fence_vmware_soap", dir, ""), false, failoverParams())
	if err := d.CheckPassword(); err != nil {
		t.Fatal(err)
	}
	st, err := d.Verify(t.Context())
	if err != nil || !st.On || st.Identity != fencing.IdentityMatched {
		t.Fatalf("%+v, %v", st, err)
	}
	if got := readFile(t, dir, "asked"); got != "list\nstatus" {
		t.Errorf("the check ran the actions %q, want list and status", got)
	}
	r := d.Power(t.Context(), fencing.OpOff, openGate)
	if r.Outcome != fencing.OutcomeOff || r.Identity != fencing.IdentityMatched || r.Check() != nil || r.AlreadyOff {
		t.Errorf("%+v, %v", r, r.Check())
	}
	if readFile(t, dir, "vm2") != "off" || readFile(t, dir, "vm3") != "on" {
		t.Error("the wrong machine was switched: want vm2 off and vm3 on")
	}
	r = d.Power(t.Context(), fencing.OpOff, openGate) // repeat while the machine is off
	if r.Outcome != fencing.OutcomeOff || !r.AlreadyOff || r.Check() != nil {
		t.Errorf("%+v, %v", r, r.Check())
	}
	if r = d.Power(t.Context(), fencing.OpOn, openGate); r.Outcome != fencing.OutcomeOn || readFile(t, dir, "vm2") != "on" {
		t.Errorf("%+v", r)
	}
	if s := readFile(t, dir, "seen"); strings.Contains(s, "kanarien") || strings.Contains(s, dir+"/secret") {
		t.Errorf("the password or its file appears in the agent's arguments or environment: %s", s)
	}
	in := readFile(t, dir, "input")
	for _, want := range []string{"password=" + testSecret, "ip=127.0.0.1", "ssl=1", "plug=vm2", "action=off"} {
		if !strings.Contains(in, want+"\n") {
			t.Errorf("the agent's input does not contain %q", want)
		}
	}
}

// TestIdentityByLookupMethod checks the identity that is reported for each way in which agents identify
// machines.
func TestIdentityByLookupMethod(t *testing.T) {
	for _, c := range []struct {
		what, agent, list, port string
		trusted                 bool
		want                    fencing.Identity
		outcome                 fencing.Outcome
	}{
		{"an outlet", "fence_apc", "", "vm2", false, fencing.IdentityUnproven, fencing.OutcomeOff},
		{"an outlet, trusted", "fence_apc", "", "vm2", true, fencing.IdentityTrusted, fencing.OutcomeOff},
		{"the UUID as port", "fence_virsh", "", "", false, fencing.IdentityMatched, fencing.OutcomeOff},
		{"a name beside it", "fence_virsh", "", "vm2", false, fencing.IdentityUnproven, fencing.OutcomeOff},
		{"a port of the list", "fence_vbox", "vm2," + nodeUUID, "vm2", false, fencing.IdentityMatched, fencing.OutcomeOff},
		{"another machine's port", "fence_vbox", "vm2," + nodeUUID + "\nvm3," + otherUUID, "vm3", false, fencing.IdentityMismatch, fencing.OutcomeRefused},
		{"no list", "fence_xvm", "", "vm2", false, fencing.IdentityUnproven, fencing.OutcomeOff},
		{"blanks", "fence_xvm", "vm2      " + nodeUUID + " on", "", false, fencing.IdentityMatched, fencing.OutcomeOff},
		{"UUID first", "fence_xenapi", nodeUUID + ",vm2", "", false, fencing.IdentityMatched, fencing.OutcomeOff},
		{"the UUID alone", "fence_openstack", nodeUUID + ",a name", "", false, fencing.IdentityMatched, fencing.OutcomeOff},
		{"bytes swapped", "fence_vmware_soap", "vm2,1e5c3a8f-2b0d-6f4e-9a7c-000000000002", "", false, fencing.IdentityMatched, fencing.OutcomeOff},
		{"none with it", "fence_vbox", "vm3," + otherUUID, "", false, fencing.IdentityUnproven, fencing.OutcomeFailed},
		{"two with it", "fence_vbox", "vm2," + nodeUUID + "\nvm3," + nodeUUID, "", false, fencing.IdentityUnproven, fencing.OutcomeFailed},
	} {
		t.Run(c.what, func(t *testing.T) {
			dir := installAgent(t, c.agent, workingAgent)
			writeFile(t, dir, "list", c.list+"\n", 0o644)
			writeFile(t, dir, nodeUUID, "on", 0o644)
			r := New(testOptions(c.agent, dir, c.port), c.trusted, failoverParams()).Power(t.Context(), fencing.OpOff, openGate)
			if r.Identity != c.want || r.Outcome != c.outcome || r.Check() != nil {
				t.Errorf("%+v, %v", r, r.Check())
			}
			if c.outcome != fencing.OutcomeOff && (readFile(t, dir, "vm2") != "on" || readFile(t, dir, "vm3") != "on") {
				t.Error("a machine was powered off although fencing was not expected to succeed")
			}
		})
	}
}

// TestBadAgents checks that an agent that fails in any way does not confirm fencing, block the device or leak a
// secret.
func TestBadAgents(t *testing.T) {
	const on = "[ $action != status ] || { echo Status: ON; exit 0; }\n"
	for _, c := range []struct {
		what, does string
		outcome    fencing.Outcome
		says       string
		until      string // The context is canceled once the agent has received these actions. Empty if the call ends on its own.
	}{
		{"hangs", "sleep 1000", fencing.OutcomeExpired, "", "status"},
		{"ignores SIGTERM", "trap '' TERM; echo deaf >>$dir/asked; while :; do sleep 1; done", fencing.OutcomeExpired, "", "deaf"},
		{"says off while it reads on", on + "echo 'Success: Powered OFF'", fencing.OutcomeFailed, "still reports on", "off status status"},
		{"does nothing", "exit 0", fencing.OutcomeFailed, "still reports on", "off status status"},
		{"fails", on + "echo 'x ERROR: Failed: no outlet 7' >&2; exit 1", fencing.OutcomeExpired, "", "off status status"},
		{"has no status", "echo 'ERROR: Failed: no outlet 7' >&2; echo \"ERROR: Please use '-h' for usage\" >&2; exit 1", fencing.OutcomeFailed, "no outlet 7", ""},
		{"dies of a signal", "kill -SEGV $$; exit 139", fencing.OutcomeFailed, "signal 11", ""},
		{"takes wrong arguments for off", "echo 'usage: ...' >&2; exit 2", fencing.OutcomeFailed, "exited with code 2", ""},
		{"prints its password", `echo "ERROR: login with $password was refused" >&2; exit 1`, fencing.OutcomeFailed, "part of a secret", ""},
		{"is not UTF-8", `printf 'ERROR: Ger\344t 7 fehlt\r\n' >&2; exit 1`, fencing.OutcomeFailed, "Ger?t 7 fehlt", ""},
	} {
		t.Run(c.what, func(t *testing.T) {
			dir := installAgent(t, "fence_apc", c.does)
			ctx := contextUntil(t, func() bool {
				asked, _ := os.ReadFile(dir + "/asked")
				return c.until != "" && strings.Contains(strings.ReplaceAll(string(asked), "\n", " "), c.until)
			})
			d := withShortPauses(New(testOptions("fence_apc", dir, "vm2"), true, failoverParams()))
			d.ResendAfter = time.Hour
			r := d.Power(ctx, fencing.OpOff, openGate)
			if r.Outcome != c.outcome &&
				!(c.outcome == fencing.OutcomeFailed && r.Outcome == fencing.OutcomeExpired && c.says == "") ||
				!strings.Contains(r.Detail, c.says) ||
				r.Check() != nil {
				t.Errorf("%+v, %v", r, r.Check())
			}
			if strings.Contains(fmt.Sprintf("%+v", r), "kanarien") {
				t.Errorf("the report contains the password: %+v", r)
			}
			if err := d.Close(wait.Context(t, time.Minute)); err != nil {
				t.Errorf("Close failed, so the agent still blocks the device: %v", err)
			}
		})
	}
}

// TestUnusualOutput checks that CRLF line endings and megabytes of output do not affect the result.
func TestUnusualOutput(t *testing.T) {
	for what, c := range map[string]string{
		"CRLF":      strings.NewReplacer("Status: ON", "Status: ON\r", "Status: OFF", "Status: OFF\r").Replace(workingAgent),
		"megabytes": "head -c 20000000 /dev/zero | tr '\\0' x >&2\n" + workingAgent + "\n",
	} {
		t.Run(what, func(t *testing.T) {
			dir := installAgent(t, "fence_apc", c)
			r := New(testOptions("fence_apc", dir, "vm2"), true, failoverParams()).Power(t.Context(), fencing.OpOff, openGate)
			if r.Outcome != fencing.OutcomeOff {
				t.Errorf("%+v", r)
			}
		})
	}
}

// findProcesses returns the IDs of the processes that have arg as an argument.
func findProcesses(t *testing.T, arg string) (pids []int) {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		b, _ := os.ReadFile(f)
		if slices.Contains(strings.Split(string(b), "\x00"), arg) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(f)))
			pids = append(pids, pid)
		}
	}
	return pids
}

// TestLoginRefusedOrUnreachable checks that a device that accepts connections but refuses the login is
// distinguished from an unreachable one.
func TestLoginRefusedOrUnreachable(t *testing.T) {
	dir := installAgent(t, "fence_apc", "echo 'ERROR: Unable to connect/login to fencing device' >&2; exit 1")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	o := testOptions("fence_apc", dir, "vm2")
	_, port, _ := net.SplitHostPort(l.Addr().String())
	o.set("ipport", port)
	for _, refused := range []bool{true, false} {
		d := New(o, true, failoverParams())
		if _, err := d.Verify(t.Context()); err == nil || d.LoginRefused() != refused {
			t.Errorf("%v, refused: %t", err, d.LoginRefused())
		}
		l.Close()
	}
}

// TestUnusableAgent checks that local problems with an agent are reported without contacting the device.
func TestUnusableAgent(t *testing.T) {
	for what, c := range map[string]struct {
		spoil func(dir string) error
		says  string
	}{
		"missing":         {func(d string) error { return os.Remove(d + "/fence_apc") }, "apt-get install fence-agents"},
		"others write it": {func(d string) error { return os.Chmod(d+"/fence_apc", 0o777) }, "chmod go-w"},
		"no secret":       {func(d string) error { return os.Remove(d + "/secret") }, "cannot be opened"},
		"an open secret":  {func(d string) error { return os.Chmod(d+"/secret", 0o644) }, "chmod 600"},
		"no metadata":     {func(d string) error { return os.WriteFile(d+"/metadata", []byte("usage: x"), 0o644) }, "does not return valid fence agent metadata"},
		"other parameters": {func(d string) error {
			return os.WriteFile(d+"/metadata", []byte(strings.ReplaceAll(testMetadata, `"ssl"`, `"tls"`)), 0o644)
		}, "'ssl'"},
	} {
		t.Run(what, func(t *testing.T) {
			dir := installAgent(t, "fence_apc", workingAgent)
			if err := c.spoil(dir); err != nil {
				t.Fatal(err)
			}
			d := New(testOptions("fence_apc", dir, "vm2"), true, failoverParams())
			if err := d.CheckPassword(); err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v", err)
			}
			if _, err := d.Verify(t.Context()); call.FaultOf(err) != call.FaultPassword || d.LoginRefused() {
				t.Errorf("%v", err)
			}
			if _, err := os.Stat(dir + "/asked"); err == nil {
				t.Error("the unusable agent was run")
			}
		})
	}
}

// TestAgentDiesWithDaemon checks that an agent does not outlive the daemon. Otherwise, its "off" command could
// arrive after the machine is back in service.
func TestAgentDiesWithDaemon(t *testing.T) {
	seconds := fmt.Sprint("86398.", os.Getpid())
	daemon := exec.Command(os.Args[0])
	daemon.Env = append(os.Environ(), daemonEnv+"="+seconds)
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, time.Minute, "the agent runs", func() bool { return len(findProcesses(t, seconds)) == 1 })
	_ = daemon.Process.Kill()
	_ = daemon.Wait()
	wait.Until(t, time.Minute, "the agent is gone", func() bool { return len(findProcesses(t, seconds)) == 0 })
}
