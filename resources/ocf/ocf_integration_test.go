//go:build integration

package ocf

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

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
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	a := s.agent("", port)
	if a.Describe() != "agent ocf:test:Fake (one)" || a.opt.ID != "ocf:test:Fake:one" || Instance(a.opt.ID) != "one" {
		t.Error(a.Describe(), a.opt.ID)
	}
	wants(t, "monitor before", a.Monitor(wait.Context(s.t, time.Minute)), "ocf:test:Fake: monitor exited with code 7 (not running)")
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
	t.Parallel()
	proctest.Need(t, "setsid")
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
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	for want, params := range map[string][]state.Param{
		"requires the parameter 'port'": nil,
		"requires the parameter 'port'; the agent has no parameter 'prot' (known parameters: port, mode, deep, passwo": {
			{Name: "prot", Value: "1"},
		},
	} {
		wants(t, "start", s.agent("", params...).Start(wait.Context(s.t, time.Minute), 1, false), want)
	}
	for want, p := range map[string]state.Param{
		"the agent has no parameter 'prot' (known parameters: port": {Name: "prot", Value: "1"},
		"parameter 'port' must be an integer":                       {Name: "port", Value: "http"},
		"parameter 'mode' must be one of a, b, not 'safe'":          {Name: "mode", Value: "safe"},
		"parameter 'deep' must be true or false":                    {Name: "deep", Value: "maybe"},
		"":                                                          {Name: "trace_ra", Value: "1"},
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
	wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "validate-all exited with code 6 (the agent rejects its configuration): no such config")
	a = s.agent("meta-data) echo '<html/>' ;;", port)
	wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "not valid OCF XML")
	if s.read("pid") != "" {
		t.Error("something was started all the same")
	}
}

// An agent whose start returns before the service is ready has the time of the start; one whose service dies does not
// use it up.
func TestReadyLater(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	const slow = `start) setsid sh -c "sleep 1; %; exec sleep 1000" >/dev/null 2>&1 & echo $! >$D/pid ;;
monitor) [ -e $D/ready ] && exit 0; exit 7 ;;`
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct{ end, want string }{
		"slow": {": >$D/ready", ""},
		"dead": {"exit", "start succeeded, but ocf:test:Fake: monitor exited with code 7"},
	} {
		g.Run(name, func(t *testing.T) {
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
	t.Parallel()
	proctest.Need(t, "setsid")
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct{ cases, want string }{
		"leaves a process": {"stop) mv $D/pid $D/left ;;", ""},
		"fails":            {"stop) [ -e $D/pid ] || exit 0; kill -0 $(cat $D/pid) && exit 1; rm -f $D/pid ;;", ""},
		"hangs":            {"stop) while kill -0 $(cat $D/pid); do sleep 0.1; done; rm -f $D/pid ;;", ""},
		"lies":             {"stop) touch $D/lie ;; monitor) exit 0 ;;", ""},
		"lacks a program":  {"stop) kill -9 $(cat $D/pid); exit 5 ;;", ""},
		"always fails": {
			"stop) touch $D/bad; echo ocf-exit-reason:no >&2; exit 1 ;; monitor) [ ! -e $D/bad ] ; exit ;;",
			"stop exited with code 1 (generic error): no",
		},
	} {
		g.Run(name, func(t *testing.T) {
			s := newStage(t)
			a := s.agent(c.cases, port)
			wants(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
			pid := s.read("pid")
			wants(t, "stop", s.grace.Expire(t, 16*time.Second, a.Stop), c.want)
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

// A service whose stop outlives a daemon is not taken for one that runs.
func TestNotAdoptedWhileItIsStopped(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	a := s.agent("stop) : >$D/stopping; until [ -e $D/go ]; do sleep 0.05; done; kill -9 $(cat $D/pid); rm $D/pid ;;\n", port)
	wants(t, "start", a.Start(wait.Context(t, time.Minute), 1, false), "")
	stopped := make(chan error)
	go func() { stopped <- a.Stop(wait.Context(t, time.Minute)) }()
	wait.Until(t, time.Minute, "the stop has begun", func() bool { _, err := os.Stat(s.places.Tmp + "/stopping"); return err == nil })
	wants(t, "adoption", a.Start(wait.Context(t, time.Minute), 1, true), "was being stopped")
	wants(t, "its end", os.WriteFile(s.places.Tmp+"/go", nil, 0o600), "")
	wants(t, "stop", <-stopped, "")
}
