package ocf

import (
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/process"
)

func TestMain(m *testing.M) {
	if process.IsKeeper(os.Args) {
		os.Exit(process.Keep())
	}
	os.Exit(m.Run())
}

// stage is an OCF_ROOT of its own.
type stage struct {
	t      *testing.T
	places Places
	host   *process.Supervisor
	log    *strings.Builder
	id     ids.Resource // of Debian's agent that is run
	mark   string       // what that agent makes
}

func newStage(t *testing.T) *stage {
	t.Helper()
	h, err := process.NewSupervisor(process.Options{Dir: t.TempDir(), Space: fmt.Sprintf("t%d-%x", os.Getpid(), time.Now().UnixNano()), NoCgroup: true, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	if err != nil {
		t.Fatal(err)
	}
	s := &stage{t: t, places: Places{Root: t.TempDir(), Tmp: t.TempDir(), Shims: t.TempDir()}, host: h, log: &strings.Builder{}}
	if err := errors.Join(InstallShims(s.places.Shims), os.MkdirAll(s.dir(), 0o755)); err != nil {
		t.Fatal(err)
	}
	return s
}

// forever is a program that no other test runs with the same arguments: such a one could be the service, started anew.
func forever(of string) string { return fmt.Sprintf("sleep 1000.%d", crc32.ChecksumIEEE([]byte(of))) }

func (s *stage) dir() string { return filepath.Join(s.places.Root, "resource.d", "test") }

// D is where the agent of the tests keeps what it does.
func (s *stage) read(name string) string {
	b, _ := os.ReadFile(filepath.Join(s.places.Tmp, name))
	return strings.TrimSpace(string(b))
}

// agent installs an agent; its cases replace those of the good one.
func (s *stage) agent(cases string, params ...state.Param) *Agent {
	s.t.Helper()
	text := "#!/bin/sh\nD=$HA_RSCTMP\n[ $1 = meta-data ] || echo \"$1 $OCF_RESKEY_CRM_meta_interval $OCF_CHECK_LEVEL\" >>$D/calls\ncase $1 in\n" + cases + good
	text = strings.ReplaceAll(text, "sleep 1000", forever(s.places.Tmp))
	if err := os.WriteFile(filepath.Join(s.dir(), "Fake"), []byte(text), 0o755); err != nil {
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
		Places:     s.places,
		Supervisor: s.host,
		Logger:     slog.New(slog.NewTextHandler(s.log, nil)),
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return a
}

// good are the cases of an agent that does what it should; the service is deaf to SIGTERM.
const good = `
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

var port = state.Param{Name: "port", Value: "8080"}

func wants(t *testing.T, what string, err error, text string) {
	t.Helper()
	if text == "" && err != nil || text != "" && (err == nil || !strings.Contains(err.Error(), text)) {
		t.Errorf("%s: %v, want %q", what, err, text)
	}
}

// runs reports whether the process whose pid the agent has written runs.
func (s *stage) runs(pid string) bool {
	n, err := strconv.Atoi(pid)
	if err != nil {
		return false
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n))
	return err == nil && !strings.Contains(string(b), ") Z ")
}

// The life of a resource, and what its agent is told.
func TestLife(t *testing.T) {
	s := newStage(t)
	a := s.agent("", port)
	if a.Describe() != "agent ocf:test:Fake (one)" || a.opt.ID != "ocf:test:Fake:one" || Instance(a.opt.ID) != "one" {
		t.Error(a.Describe(), a.opt.ID)
	}
	wants(t, "monitor before", a.Monitor(wait.Context(s.t, time.Minute)), "ocf:test:Fake: monitor ended with 7, it does not run")
	a.Prepare(wait.Context(s.t, time.Minute))
	if strings.Contains(s.read("calls"), "start") {
		t.Error("the preparation has started something")
	}
	wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 4102, false), "")
	for _, v := range []string{"OCF_RESKEY_port=8080", "OCF_ROOT=" + s.places.Root, "OCF_RA_VERSION_MAJOR=1", "OCF_RESOURCE_INSTANCE=one", "OCF_RESOURCE_TYPE=Fake", "OCF_RESOURCE_PROVIDER=test",
		"OCF_RESKEY_CRM_meta_interval=0", "OCF_RESKEY_CRM_meta_name=start", "OCF_RESKEY_CRM_meta_on_node=node1", "PICKET_EPOCH=4102", "PICKET_NODE=node1", "HA_RSCTMP=" + s.places.Tmp, "OCF_RESKEY_CRM_meta_timeout="} {
		if !strings.Contains("\n"+s.read("env")+"\n", "\n"+v) {
			t.Errorf("the agent was not told %s; it got\n%s", v, s.read("env"))
		}
	}
	pid := s.read("pid")
	wants(t, "monitor", a.Monitor(wait.Context(s.t, time.Minute)), "")
	wants(t, "deep monitor", a.MonitorDepth(wait.Context(s.t, time.Minute), 10), "")
	wants(t, "adoption", a.Start(wait.Context(s.t, time.Minute), 4103, true), "")
	if s.read("pid") != pid || !s.runs(pid) {
		t.Errorf("adopted: process %s, then %s", pid, s.read("pid"))
	}
	want := strings.Join([]string{"monitor 10000 0", "validate-all 0 0", "monitor 0 0", "start 0 0", "monitor 10000 0",
		"monitor 10000 0", "monitor 10000 10"}, "\n")
	if s.read("calls") != want {
		t.Errorf("the calls were\n%s\nwant\n%s", s.read("calls"), want)
	}
	wants(t, "stop", a.Stop(wait.Context(s.t, time.Minute)), "")
	wants(t, "second stop", a.Stop(wait.Context(s.t, time.Minute)), "")
	if s.runs(pid) {
		t.Error("the service still runs")
	}
}

// A daemon that restarts takes over a service whose agent is broken just then. One that has died is not.
func TestAdoptedWithoutItsAgent(t *testing.T) {
	s := newStage(t)
	a := s.agent("", port)
	wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
	broken := s.agent("syntax error", port)
	wants(t, "adoption", broken.Start(wait.Context(s.t, time.Minute), 1, true), "")
	wants(t, "stop", s.agent("", port).Stop(wait.Context(s.t, time.Minute)), "")
	wants(t, "adoption of nothing", s.agent("syntax error", port).Start(wait.Context(s.t, time.Minute), 1, true), "Syntax error")
}

// What is missing is refused before anything is started, and what the agent itself refuses. What its metadata has no
// word for is told, and given to it.
func TestValidation(t *testing.T) {
	s := newStage(t)
	for want, params := range map[string][]state.Param{
		"it needs the parameter 'port'": nil,
		"it needs the parameter 'port'; it knows no parameter 'prot': write one of port, mode, deep, passwo": {
			{Name: "prot", Value: "1"},
		},
	} {
		wants(t, "start", s.agent("", params...).Start(wait.Context(s.t, time.Minute), 1, false), want)
	}
	for want, p := range map[string]state.Param{
		"it knows no parameter 'prot': write one of port": {Name: "prot", Value: "1"},
		"its parameter 'port' is a whole number":          {Name: "port", Value: "http"},
		"its parameter 'mode' is one of a, b, not 'safe'": {Name: "mode", Value: "safe"},
		"its parameter 'deep' is true or false":           {Name: "deep", Value: "maybe"},
		"":                                                {Name: "trace_ra", Value: "1"},
	} {
		s.log.Reset()
		params := []state.Param{port, p}
		if p.Name == port.Name {
			params = params[1:]
		}
		a := s.agent("", params...)
		o := a.Examine(wait.Context(s.t, time.Minute))
		if (o == nil) != (want == "") || o != nil && (!o.Works || !strings.Contains(o.Text, want)) {
			t.Errorf("%s: %+v", p.Name, o)
		}
		wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
		if !strings.Contains(s.read("env"), "OCF_RESKEY_"+p.Name+"="+p.Value) ||
			!strings.Contains(s.log.String(), want) {
			t.Errorf("%s: %s", p.Name, s.log)
		}
		wants(t, "stop", a.Stop(wait.Context(s.t, time.Minute)), "")
	}
	a := s.agent(`validate-all) echo "ocf-exit-reason:no such config" >&2; echo later >&2; exit 6 ;;`, port)
	wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "validate-all ended with 6, it calls its parameters wrong: no such config")
	a = s.agent("meta-data) echo '<html/>' ;;", port)
	wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "not the XML of an OCF agent")
	if s.read("pid") != "" {
		t.Error("something was started all the same")
	}
}

// An agent whose start returns before the service is ready has the time of the start; one whose service dies does not
// use it up.
func TestReadyLater(t *testing.T) {
	const slow = `start) setsid sh -c "sleep 1; %; exec sleep 1000" >/dev/null 2>&1 & echo $! >$D/pid ;;
monitor) [ -e $D/ready ] && exit 0; exit 7 ;;`
	for name, c := range map[string]struct{ end, want string }{
		"slow": {": >$D/ready", ""},
		"dead": {"exit", "start succeeded, but ocf:test:Fake: monitor ended with 7"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			a := s.agent(strings.Replace(slow, "%", c.end, 1), port)
			wants(t, "start", a.Start(wait.Context(s.t, 10*time.Minute), 1, false), c.want)
			if err := os.RemoveAll(filepath.Join(s.places.Tmp, "ready")); err != nil {
				t.Fatal(err)
			}
			wants(t, "stop", a.Stop(wait.Context(s.t, time.Minute)), "")
		})
	}
}

// A failed or hanging stop, one that lies, and one that leaves a process: nothing is left, or it is an error.
func TestStop(t *testing.T) {
	for name, c := range map[string]struct{ cases, want string }{
		"leaves a process": {"stop) mv $D/pid $D/left ;;", ""},
		"fails":            {"stop) [ -e $D/pid ] || exit 0; kill -0 $(cat $D/pid) && exit 1; rm -f $D/pid ;;", ""},
		"hangs":            {"stop) while kill -0 $(cat $D/pid); do sleep 0.01; done; rm -f $D/pid ;;", ""},
		"lies":             {"stop) touch $D/lie ;; monitor) exit 0 ;;", ""},
		"lacks a program":  {"stop) kill -9 $(cat $D/pid); exit 5 ;;", ""},
		"always fails": {
			"stop) touch $D/bad; echo ocf-exit-reason:no >&2; exit 1 ;; monitor) [ ! -e $D/bad ] ; exit ;;",
			"stop ended with 1, an error: no",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			a := s.agent(c.cases, port)
			wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
			pid := s.read("pid")
			wants(t, "stop", a.Stop(wait.Context(s.t, 16*time.Second)), c.want)
			if pid == "" || s.runs(pid) {
				t.Errorf("process %s still runs", pid)
			}
		})
	}
	// Not installed here: only processes could be left.
	s := newStage(t)
	a := s.agent("", port)
	if err := os.Remove(a.path); err != nil {
		t.Fatal(err)
	}
	wants(t, "stop of nothing", a.Stop(wait.Context(s.t, time.Minute)), "")
	wants(t, "start of nothing", a.Start(wait.Context(s.t, time.Minute), 1, false), "not installed on this node")
}

// A secret comes from a file, goes to the agent, and is shown nowhere: not in an error, a log, or an argument.
func TestSecret(t *testing.T) {
	s := newStage(t)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("canary\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a := s.agent(`start) echo "$OCF_RESKEY_password" >$D/got; echo "ocf-exit-reason:login with $OCF_RESKEY_password refused" >&2; cat /proc/$$/cmdline | tr '\0' ' ' >$D/argv; exit 1 ;;`,
		port, state.Param{Name: "password", File: file})
	err := a.Start(wait.Context(s.t, time.Minute), 1, false)
	wants(t, "start", err, "login with *** refused")
	if s.read("got") != "canary" || s.read("argv") == "" || strings.Contains(fmt.Sprint(err, s.log, s.read("argv"), a.Describe()), "canary") {
		t.Errorf("the agent got %q; shown: %v, log %s, arguments %s", s.read("got"), err, s.log, s.read("argv"))
	}
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "can be read by others: chmod 0600")
	wants(t, "a stop goes without", a.Stop(wait.Context(s.t, time.Minute)), "")
}

// Agents outside the directory of their provider are not run, wherever a link leads.
func TestAllowedDirectory(t *testing.T) {
	s := newStage(t)
	a := s.agent("", port)
	outside := filepath.Join(t.TempDir(), "evil")
	if err := errors.Join(os.Rename(a.path, outside), os.Symlink(outside, a.path)); err != nil {
		t.Fatal(err)
	}
	wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "outside of")
	wants(t, "stop of what was never run", a.Stop(wait.Context(s.t, time.Minute)), "")
	for _, n := range []string{"", "../x", "a/b", ".x", "a b", strings.Repeat("x", 64)} {
		if _, err := New(Options{Provider: "heartbeat", Agent: n, Instance: "x"}); err == nil {
			t.Errorf("%q was accepted", n)
		}
	}
}

// The tools in place of Pacemaker's answer for this node, and keep attributes of this boot.
func TestShims(t *testing.T) {
	s := newStage(t)
	a := s.agent(`start) { crm_node -n; crm_node -l; $HA_SBIN_DIR/crm_node -i
crm_attribute -N node1 -n a -l reboot -q -G; echo $?; crm_attribute -n a -G -q -d none; crm_attribute --node=node1 --name=a --lifetime=reboot -v "1 2"; crm_attribute -N x -n a -l reboot --query --quiet; crm_attribute --name a --query
crm_master -l reboot -v 10; crm_attribute -p -G -q; crm_attribute --promotion -D; crm_master -G; echo $?
attrd_updater -n b -U 3 -d 5s; attrd_updater -n b -Q; attrd_updater -D -n b; attrd_updater -n b -Q; echo $?
crm_resource --ban; echo $?; crm_attribute -n ../../x -v evil; crm_attribute -n ../../x -G -q; crm_attribute -G; echo $?; } >$D/said 2>/dev/null ;;
monitor) exit 0 ;;`, port)
	wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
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
	got := s.read("said")
	// A name that leads elsewhere names no file elsewhere.
	if got != want && got != strings.Replace(want, "\n1\n64", "\n1\nevil\n64", 1) {
		t.Errorf("they said\n%s\nwant\n%s", got, want)
	}
	list, _ := filepath.Glob(filepath.Join(s.places.Tmp, "..", "x"))
	if len(list) > 0 {
		t.Error("an attribute was written outside its directory")
	}
}

// HA_SBIN_DIR has what agents look for there: the system's own programs beside Pacemaker's tools, also one that was
// installed since.
func TestSbin(t *testing.T) {
	was := programs
	t.Cleanup(func() { programs = was })
	programs = append([]string{t.TempDir()}, was...)
	s := newStage(t)
	look := func(name string) string {
		t.Helper()
		a := s.agent("start) [ -x $HA_SBIN_DIR/"+name+" ] && [ -x $HA_SBIN_DIR/crm_node ] || exit 5; : >$D/pid ;; stop) rm -f $D/pid ;; monitor) [ -e $D/pid ] || exit 7 ;;", port)
		err := a.Start(wait.Context(s.t, time.Minute), 1, false)
		if serr := a.Stop(wait.Context(s.t, time.Minute)); serr != nil {
			t.Error(serr)
		}
		return fmt.Sprint(err)
	}
	if got := look("sm-notify-of-a-test"); !strings.Contains(got, "start ended with 5") {
		t.Error(got)
	}
	program := filepath.Join(programs[0], "sm-notify-of-a-test")
	if err := os.WriteFile(program, []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	if got := look("sm-notify-of-a-test"); got != "<nil>" {
		t.Error(got)
	}
	if list, err := os.ReadDir("/usr/sbin"); err == nil && len(list) > 0 {
		name := list[0].Name()
		if to, err := os.Readlink(filepath.Join(s.places.Shims, sbin, name)); err != nil || to != "/usr/sbin/"+name {
			t.Errorf("%s leads to %q: %v", name, to, err)
		}
	}
}

// A degraded resource runs; the log says it once.
func TestDegraded(t *testing.T) {
	s := newStage(t)
	a := s.agent("monitor) echo 'ocf-exit-reason:one disk of two' >&2; exit 190 ;;", port)
	for range 3 {
		wants(t, "monitor", a.Monitor(wait.Context(s.t, time.Minute)), "")
	}
	if n := strings.Count(s.log.String(), "degraded"); n != 1 || !strings.Contains(s.log.String(), "one disk of two") {
		t.Errorf("said %d times: %s", n, s.log)
	}
}

func TestMetadata(t *testing.T) {
	head := good[strings.Index(good, "<?xml"):strings.Index(good, "END\n;;")]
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
		if got := advice(s); got != want {
			t.Errorf("%q: %v", s, got)
		}
	}
}

// FuzzMetadata: what an agent prints is XML of anybody.
func FuzzMetadata(f *testing.F) {
	f.Add([]byte(good[strings.Index(good, "<?xml"):strings.Index(good, "END\n;;")]), "port", "80")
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

// FuzzWords: names and parameters of a cluster file, and what an agent says.
func FuzzWords(f *testing.F) {
	f.Add("heartbeat", "ocf-exit-reason:no\n", "/etc/picket/x", 7)
	f.Fuzz(func(t *testing.T, name, text, path string, code int) {
		if CheckName(name) == nil && strings.ContainsAny(name, "/ \n:") {
			t.Errorf("%q", name)
		}
		if CheckParam(state.Param{Name: name, File: path}) == nil && strings.ContainsAny(name, "=\x00\n") {
			t.Errorf("%q", name)
		}
		if s := (&Agent{}).reasonText(process.Outcome{Stderr: text}); strings.ContainsAny(s, "\n\x1b") || codeWords(code) == "" {
			t.Errorf("%q", s)
		}
	})
}

// A service whose stop outlives a daemon is not taken for one that runs.
func TestNotAdoptedWhileItIsStopped(t *testing.T) {
	s := newStage(t)
	a := s.agent("stop) : >$D/stopping; until [ -e $D/go ]; do sleep 0.05; done; kill -9 $(cat $D/pid); rm $D/pid ;;\n", port)
	wants(t, "start", a.Start(wait.Context(t, time.Minute), 1, false), "")
	stopped := make(chan error)
	go func() { stopped <- a.Stop(wait.Context(t, time.Minute)) }()
	wait.Until(t, time.Minute, "the stop has begun", func() bool { _, err := os.Stat(s.places.Tmp + "/stopping"); return err == nil })
	wants(t, "adoption", a.Start(wait.Context(t, time.Minute), 1, true), "it was being stopped")
	wants(t, "its end", os.WriteFile(s.places.Tmp+"/go", nil, 0o600), "")
	wants(t, "stop", <-stopped, "")
}
