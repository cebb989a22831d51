package ocf

import (
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tempdir"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
	"github.com/picket-ha/picket/resources/process"
)

// systemProgramDirs is the value of programDirs outside of tests.
var systemProgramDirs []string

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == relayArg {
		os.Exit(relay(os.Args[2], os.Args[3:]))
	}
	tempdir.UseShort()
	if process.IsKeeper(os.Args) {
		os.Exit(process.RunKeeper())
	}
	// Every fixture would create hundreds of links to these programs, which few tests need.
	systemProgramDirs, programDirs = programDirs, nil
	os.Exit(m.Run())
}

// fixture provides a private OCF_ROOT and a supervisor for a test.
type fixture struct {
	t          *testing.T
	dirs       Directories
	supervisor *process.Supervisor
	log        *strings.Builder
	grace      *proctest.Grace
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	grace := &proctest.Grace{RealDeadlines: tier.Soak}
	h, err := process.NewSupervisor(process.Options{ShortenGrace: grace.Shorten, ExtraStatusTime: time.Minute, Dir: t.TempDir(), Space: fmt.Sprintf("t%d-%x", os.Getpid(), time.Now().UnixNano()), NoCgroup: true, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	if err != nil {
		t.Fatal(err)
	}
	s := &fixture{t: t, dirs: Directories{Root: t.TempDir(), Tmp: t.TempDir(), Shims: t.TempDir()}, supervisor: h, log: &strings.Builder{}, grace: grace}
	if err := errors.Join(InstallShims(s.dirs.Shims), os.MkdirAll(s.providerDir(), 0o755)); err != nil {
		t.Fatal(err)
	}
	return s
}

// uniqueSleepCommand returns a long sleep command whose arguments depend on seed. The supervisor could mistake
// another test's process with the same arguments for a restarted service.
func uniqueSleepCommand(seed string) string {
	return fmt.Sprintf("sleep 1000.%d", crc32.ChecksumIEEE([]byte(seed)))
}

func (s *fixture) providerDir() string { return filepath.Join(s.dirs.Root, "resource.d", "test") }

// readFile returns the trimmed contents of a file in HA_RSCTMP, which the test agent calls $D and uses to
// record what it does.
func (s *fixture) readFile(name string) string {
	b, _ := os.ReadFile(filepath.Join(s.dirs.Tmp, name))
	return strings.TrimSpace(string(b))
}

// installAgent installs a test agent and returns its resource. The shell case branches in cases override those
// in defaultAgentCases.
func (s *fixture) installAgent(cases string, params ...state.Param) *Agent {
	s.t.Helper()
	text := "#!/bin/sh\nD=$HA_RSCTMP\n[ $1 = meta-data ] || echo \"$1 $OCF_RESKEY_CRM_meta_interval $OCF_CHECK_LEVEL\" >>$D/calls\ncase $1 in\n" + cases + defaultAgentCases
	text = strings.ReplaceAll(text, "sleep 1000", uniqueSleepCommand(s.dirs.Tmp))
	if err := proctest.WriteExecutable(filepath.Join(s.providerDir(), "Fake"), []byte(text), 0o755); err != nil {
		s.t.Fatal(err)
	}
	a, err := New(Options{
		ID:         ID("test", "Fake", "one"),
		Provider:   "test",
		Agent:      "Fake",
		Instance:   "one",
		Params:     params,
		Node:       "node1",
		Interval:   10 * time.Second,
		Places:     s.dirs,
		Supervisor: s.supervisor,
		Logger:     slog.New(slog.NewTextHandler(s.log, nil)),
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return a
}

// defaultAgentCases holds the shell case branches of a well-behaved agent. Its service ignores SIGTERM.
const defaultAgentCases = `
meta-data) cat <<END
<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="Fake" version="1"><version>1.1</version><shortdesc lang="en">A fake &amp; &nbsp; more</shortdesc>
<parameters>
<parameter name="port" required="1"><content type="integer" default="80"/></parameter>
<parameter name="mode"><content type="select" default="a"><option value="a"/><option value="b"/></content></parameter>
<parameter name="deep"><content type="boolean"/></parameter>
<parameter name="password"><content type="string"/></parameter>
</parameters>
<actions><action name="start" timeout="20s"/><action name="stop" timeout="1min"/><action name="monitor" timeout="20" interval="10s" depth="10"/><action name="validate-all"/></actions>
</resource-agent>
END
;;
validate-all) exit 0 ;;
start) env | sort >$D/env; trap '' TERM; setsid sleep 1000 >/dev/null 2>&1 & echo $! >$D/pid ;;
stop) [ -e $D/pid ] && kill -9 $(cat $D/pid); rm -f $D/pid ;;
monitor) [ -e $D/pid ] && kill -0 $(cat $D/pid) 2>/dev/null && exit 0; exit 7 ;;
*) exit 3 ;;
esac
`

var portParam = state.Param{Name: "port", Value: "8080"}

// checkError checks that err contains text, or that err is nil if text is empty.
func checkError(t *testing.T, what string, err error, text string) {
	t.Helper()
	if text == "" && err != nil || text != "" && (err == nil || !strings.Contains(err.Error(), text)) {
		t.Errorf("%s: %v, want %q", what, err, text)
	}
}

// TestSecret checks that a secret is read from its file and passed to the agent, and that it appears in no
// error, log or command line.
func TestSecret(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("canary\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a := s.installAgent(`start) echo "$OCF_RESKEY_password" >$D/got; echo "ocf-exit-reason:login with $OCF_RESKEY_password refused" >&2; cat /proc/$$/cmdline | tr '\0' ' ' >$D/argv; exit 1 ;;`,
		portParam, state.Param{Name: "password", File: file})
	err := a.Start(wait.Context(s.t, time.Minute), 1, false)
	checkError(t, "start", err, "login with *** refused")
	if s.readFile("got") != "canary" || s.readFile("argv") == "" || strings.Contains(fmt.Sprint(err, s.log, s.readFile("argv"), a.Describe()), "canary") {
		t.Errorf("the agent got the secret %q, want canary, which must not appear in the error (%v), the log (%s) or the arguments (%s)", s.readFile("got"), err, s.log, s.readFile("argv"))
	}
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "other users can access it: run 'chmod 600")
	checkError(t, "a stop goes without", a.Stop(wait.Context(s.t, time.Minute)), "")
}

// TestAllowedDirectory checks that an agent outside its provider's directory is not run, even through a
// symbolic link.
func TestAllowedDirectory(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	a := s.installAgent("", portParam)
	outside := filepath.Join(t.TempDir(), "evil")
	if err := errors.Join(os.Rename(a.path, outside), os.Symlink(outside, a.path)); err != nil {
		t.Fatal(err)
	}
	checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "which is outside")
	checkError(t, "stop of what was never run", a.Stop(wait.Context(s.t, time.Minute)), "")
	for _, n := range []string{"", "../x", "a/b", ".x", "a b", strings.Repeat("x", 64)} {
		if _, err := New(Options{Provider: "heartbeat", Agent: n, Instance: "x"}); err == nil {
			t.Errorf("%q was accepted", n)
		}
	}
}

// TestShims checks that, without a Cluster, the shims answer for the local node and keep attributes in files.
func TestShims(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	a := s.installAgent(`start) { crm_node -n; crm_node -l; $HA_SBIN_DIR/crm_node -i
crm_attribute -N node1 -n a -l reboot -q -G; echo $?; crm_attribute -n a -G -q -d none; crm_attribute --node=node1 --name=a --lifetime=reboot -v "1 2"; crm_attribute -N x -n a -l reboot --query --quiet; crm_attribute --name a --query
crm_master -l reboot -v 10; crm_attribute -p -G -q; crm_attribute --promotion -D; crm_master -G; echo $?
attrd_updater -n b -U 3 -d 5s; attrd_updater -n b -Q; attrd_updater -D -n b; attrd_updater -n b -Q; echo $?
crm_resource --ban; echo $?; crm_attribute -n ../../x -v evil; crm_attribute -n ../../x -G -q; crm_attribute -G; echo $?; } >$D/said 2>/dev/null ;;
monitor) exit 0 ;;`, portParam)
	checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
	want := `node1
1 node1 member
1
105
none
1 2
scope=status  name=a value=1 2
10
105
name="b" host="node1" value="3"
105
1
64`
	got := s.readFile("said")
	// An attribute name with ".." must not refer to a file outside the attribute directory.
	if got != want && got != strings.Replace(want, "\n1\n64", "\n1\nevil\n64", 1) {
		t.Errorf("the shims printed\n%s\nwant\n%s", got, want)
	}
	list, _ := filepath.Glob(filepath.Join(s.dirs.Tmp, "..", "x"))
	if len(list) > 0 {
		t.Error("an attribute was written outside its directory")
	}
}

// TestSbinDirLinks checks that HA_SBIN_DIR contains both the shims and the system programs, including a program
// that was installed after the shims.
func TestSbinDirLinks(t *testing.T) {
	was := programDirs
	t.Cleanup(func() { programDirs = was })
	programDirs = append([]string{t.TempDir()}, systemProgramDirs...)
	s := newFixture(t)
	tryStart := func(name string) string {
		t.Helper()
		a := s.installAgent("start) [ -x $HA_SBIN_DIR/"+name+" ] && [ -x $HA_SBIN_DIR/crm_node ] || exit 5; : >$D/pid ;; stop) rm -f $D/pid ;; monitor) [ -e $D/pid ] || exit 7 ;;", portParam)
		err := a.Start(wait.Context(s.t, time.Minute), 1, false)
		if serr := a.Stop(wait.Context(s.t, time.Minute)); serr != nil {
			t.Error(serr)
		}
		return fmt.Sprint(err)
	}
	if got := tryStart("sm-notify-of-a-test"); !strings.Contains(got, "start exited with code 5") {
		t.Error(got)
	}
	program := filepath.Join(programDirs[0], "sm-notify-of-a-test")
	if err := proctest.WriteExecutable(program, []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	if got := tryStart("sm-notify-of-a-test"); got != "<nil>" {
		t.Error(got)
	}
	if list, err := os.ReadDir("/usr/sbin"); err == nil && len(list) > 0 {
		name := list[0].Name()
		if to, err := os.Readlink(filepath.Join(s.dirs.Shims, sbinDir, name)); err != nil || to != "/usr/sbin/"+name {
			t.Errorf("link %s points to %q (error: %v), want the same name in /usr/sbin", name, to, err)
		}
	}
}

// TestDegraded checks that a degraded resource counts as running and is logged only once.
func TestDegraded(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	a := s.installAgent("monitor) echo 'ocf-exit-reason:one disk of two' >&2; exit 190 ;;", portParam)
	for range 3 {
		checkError(t, "monitor", a.Monitor(wait.Context(s.t, time.Minute)), "")
	}
	if n := strings.Count(s.log.String(), "degraded"); n != 1 || !strings.Contains(s.log.String(), "one disk of two") {
		t.Errorf("the degraded state was logged %d times, want once with the agent's reason: %s", n, s.log)
	}
}

func TestMetadata(t *testing.T) {
	head := defaultAgentCases[strings.Index(defaultAgentCases, "<?xml"):strings.Index(defaultAgentCases, "END\n;;")]
	m, err := ParseMetadata([]byte(head))
	if err != nil {
		t.Fatal(err)
	}
	p := m.Param("mode")
	if m.Name != "Fake" || m.API != "1.1" || len(m.Params) != 4 || p == nil || p.Type != "select" || len(p.Options) != 2 || !m.Param("port").Required || p.Required {
		t.Errorf("%+v", m)
	}
	for i, want := range []time.Duration{20 * time.Second, time.Minute, 20 * time.Second, 0} {
		if m.Actions[i].Timeout != want {
			t.Errorf("%s: timeout %v, want %v", m.Actions[i].Name, m.Actions[i].Timeout, want)
		}
	}
	for s, want := range map[string]time.Duration{"100ms": 100 * time.Millisecond, "2h": 2 * time.Hour, "": 0, "soon": 0, "-1": 0, "5 parsecs": 0, "999999999h": 0} {
		if got := parseAdvisedDuration(s); got != want {
			t.Errorf("%q: %v", s, got)
		}
	}
}

// FuzzMetadata checks that arbitrary metadata yields only single-line errors without escape characters, and
// that parse errors are short.
func FuzzMetadata(f *testing.F) {
	f.Add([]byte(defaultAgentCases[strings.Index(defaultAgentCases, "<?xml"):strings.Index(defaultAgentCases, "END\n;;")]), "port", "80")
	f.Fuzz(func(t *testing.T, b []byte, name, value string) {
		m, err := ParseMetadata(b)
		if err != nil {
			if len(err.Error()) > 600 || strings.ContainsAny(err.Error(), "\n\x1b") {
				t.Errorf("%q", err)
			}
			return
		}
		if err := m.Check([]state.Param{{Name: name, Value: value}}); err != nil && strings.ContainsAny(err.Error(), "\n\x1b") {
			t.Errorf("%q", err)
		}
	})
}

// FuzzNamesAndExitReasons checks the validation of agent and parameter names, and the sanitizing of an agent's exit reason.
func FuzzNamesAndExitReasons(f *testing.F) {
	f.Add("heartbeat", "ocf-exit-reason:no\n", "/etc/picket/x", 7)
	f.Fuzz(func(t *testing.T, name, text, path string, code int) {
		if CheckName(name) == nil && strings.ContainsAny(name, "/ \n:") {
			t.Errorf("%q", name)
		}
		if CheckParam(state.Param{Name: name, File: path}) == nil && strings.ContainsAny(name, "=\x00\n") {
			t.Errorf("%q", name)
		}
		if s := (&Agent{}).exitReason(process.Outcome{Stderr: text}); strings.ContainsAny(s, "\n\x1b") || describeExitCode(code) == "" {
			t.Errorf("%q", s)
		}
	})
}

// TestSetMonitorInterval checks that an agent receives a changed interval together with the epoch of its start.
func TestSetMonitorInterval(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	a := s.installAgent("start) ;;\nmonitor) echo $PICKET_EPOCH $OCF_RESKEY_CRM_meta_interval >>$D/seen ;;\n", portParam)
	checkError(t, "Start", a.Start(t.Context(), 7, false), "")
	a.SetMonitorInterval(3 * time.Second)
	checkError(t, "Monitor", a.Monitor(t.Context()), "")
	if got := s.readFile("seen"); !strings.Contains(got, "7 3000") {
		t.Errorf("the agent received the epoch and interval %q, want 7 and 3000", got)
	}
}
