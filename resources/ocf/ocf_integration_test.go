//go:build integration

package ocf

import (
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

// isProcessAlive reports whether the process with the given PID exists and is not a zombie.
func (s *fixture) isProcessAlive(pid string) bool {
	n, err := strconv.Atoi(pid)
	return err == nil && proctest.IsAlive(n)
}

// TestLifecycle checks the actions and the environment that an agent gets when its resource is started,
// monitored, adopted and stopped.
func TestLifecycle(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	a := s.installAgent("", portParam)
	if a.Describe() != "agent ocf:test:Fake (one)" || a.opt.ID != "ocf:test:Fake:one" || Instance(a.opt.ID) != "one" {
		t.Error(a.Describe(), a.opt.ID)
	}
	checkError(t, "monitor before", a.Monitor(wait.Context(s.t, time.Minute)), "ocf:test:Fake: monitor exited with code 7 (not running)")
	a.Prepare(wait.Context(s.t, time.Minute))
	if strings.Contains(s.readFile("calls"), "start") {
		t.Error("Prepare ran the agent's start action")
	}
	checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 4102, false), "")
	for _, v := range []string{"OCF_RESKEY_port=8080", "OCF_ROOT=" + s.dirs.Root, "OCF_RA_VERSION_MAJOR=1", "OCF_RESOURCE_INSTANCE=one", "OCF_RESOURCE_TYPE=Fake", "OCF_RESOURCE_PROVIDER=test",
		"OCF_RESKEY_CRM_meta_interval=0", "OCF_RESKEY_CRM_meta_name=start", "OCF_RESKEY_CRM_meta_on_node=node1", "PICKET_EPOCH=4102", "PICKET_NODE=node1", "HA_RSCTMP=" + s.dirs.Tmp, "OCF_RESKEY_CRM_meta_timeout="} {
		if !strings.Contains("\n"+s.readFile("env")+"\n", "\n"+v) {
			t.Errorf("the agent's environment lacks %s; got\n%s", v, s.readFile("env"))
		}
	}
	pid := s.readFile("pid")
	checkError(t, "monitor", a.Monitor(wait.Context(s.t, time.Minute)), "")
	checkError(t, "deep monitor", a.MonitorDepth(wait.Context(s.t, time.Minute), 10), "")
	checkError(t, "adoption", a.Start(wait.Context(s.t, time.Minute), 4103, true), "")
	if s.readFile("pid") != pid || !s.isProcessAlive(pid) {
		t.Errorf("adoption did not keep the process running: pid %s before, %s after", pid, s.readFile("pid"))
	}
	want := strings.Join([]string{"monitor 10000 0", "validate-all 0 0", "monitor 0 0", "start 0 0", "monitor 10000 0",
		"monitor 10000 0", "monitor 10000 10"}, "\n")
	if s.readFile("calls") != want {
		t.Errorf("the calls were\n%s\nwant\n%s", s.readFile("calls"), want)
	}
	checkError(t, "stop", a.Stop(wait.Context(s.t, time.Minute)), "")
	checkError(t, "second stop", a.Stop(wait.Context(s.t, time.Minute)), "")
	if s.isProcessAlive(pid) {
		t.Error("the service still runs")
	}
}

// TestAdoptionWithBrokenAgent checks that a restarted daemon adopts a live service even if its agent is broken
// at that moment, but does not adopt a service that is gone.
func TestAdoptionWithBrokenAgent(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	a := s.installAgent("", portParam)
	checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
	broken := s.installAgent("syntax error", portParam)
	checkError(t, "adoption", broken.Start(wait.Context(s.t, time.Minute), 1, true), "")
	checkError(t, "stop", s.installAgent("", portParam).Stop(wait.Context(s.t, time.Minute)), "")
	checkError(t, "adoption of nothing", s.installAgent("syntax error", portParam).Start(wait.Context(s.t, time.Minute), 1, true), "Syntax error")
}

// TestValidation checks that a missing parameter or a failed validate-all prevents the start, and that a
// parameter which contradicts the metadata is logged and still passed to the agent.
func TestValidation(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	for want, params := range map[string][]state.Param{
		"requires the parameter 'port'": nil,
		"requires the parameter 'port'; the agent has no parameter 'prot' (known parameters: port, mode, deep, passwo": {
			{Name: "prot", Value: "1"},
		},
	} {
		checkError(t, "start", s.installAgent("", params...).Start(wait.Context(s.t, time.Minute), 1, false), want)
	}
	for want, p := range map[string]state.Param{
		"the agent has no parameter 'prot' (known parameters: port": {Name: "prot", Value: "1"},
		"parameter 'port' must be an integer":                       {Name: "port", Value: "http"},
		"parameter 'mode' must be one of a, b, not 'safe'":          {Name: "mode", Value: "safe"},
		"parameter 'deep' must be true or false":                    {Name: "deep", Value: "maybe"},
		"":                                                          {Name: "trace_ra", Value: "1"},
	} {
		s.log.Reset()
		params := []state.Param{portParam, p}
		if p.Name == portParam.Name {
			params = params[1:]
		}
		a := s.installAgent("", params...)
		o := a.Examine(wait.Context(s.t, time.Minute))
		if (o == nil) != (want == "") || o != nil && (!o.Works || !strings.Contains(o.Text, want)) {
			t.Errorf("%s: %+v", p.Name, o)
		}
		checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
		if !strings.Contains(s.readFile("env"), "OCF_RESKEY_"+p.Name+"="+p.Value) ||
			!strings.Contains(s.log.String(), want) {
			t.Errorf("%s: %s", p.Name, s.log)
		}
		checkError(t, "stop", a.Stop(wait.Context(s.t, time.Minute)), "")
	}
	a := s.installAgent(`validate-all) echo "ocf-exit-reason:no such config" >&2; echo later >&2; exit 6 ;;`, portParam)
	checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "validate-all exited with code 6 (the agent rejects its configuration): no such config")
	a = s.installAgent("meta-data) echo '<html/>' ;;", portParam)
	checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "not valid OCF XML")
	if s.readFile("pid") != "" {
		t.Error("the service was started although validation failed")
	}
}

// TestStartWaitsUntilReady checks that Start waits for a service that becomes ready after the start action has
// returned, and fails early if the service dies.
func TestStartWaitsUntilReady(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	const slow = `start) setsid sh -c "sleep 1; %; exec sleep 1000" >/dev/null 2>&1 & echo $! >$D/pid ;;
monitor) [ -e $D/ready ] && exit 0; exit 7 ;;`
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct{ end, want string }{
		"slow": {": >$D/ready", ""},
		"dead": {"exit", "start succeeded, but ocf:test:Fake: monitor exited with code 7"},
	} {
		g.Run(name, func(t *testing.T) {
			s := newFixture(t)
			a := s.installAgent(strings.Replace(slow, "%", c.end, 1), portParam)
			checkError(t, "start", a.Start(wait.Context(s.t, 10*time.Minute), 1, false), c.want)
			if err := os.RemoveAll(filepath.Join(s.dirs.Tmp, "ready")); err != nil {
				t.Fatal(err)
			}
			checkError(t, "stop", a.Stop(wait.Context(s.t, time.Minute)), "")
		})
	}
}

// TestStop checks that no process survives a stop action that fails, hangs, falsely reports success or leaves a
// process behind, and that Stop fails if the agent keeps failing.
func TestStop(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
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
			s := newFixture(t)
			a := s.installAgent(c.cases, portParam)
			checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), "")
			pid := s.readFile("pid")
			checkError(t, "stop", s.grace.RunWithShortGrace(t, 16*time.Second, a.Stop), c.want)
			if pid == "" || s.isProcessAlive(pid) {
				t.Errorf("process %s still runs", pid)
			}
		})
	}
	// If the agent is not installed, only leftover processes could make the stop fail.
	s := newFixture(t)
	a := s.installAgent("", portParam)
	if err := os.Remove(a.path); err != nil {
		t.Fatal(err)
	}
	checkError(t, "stop of nothing", a.Stop(wait.Context(s.t, time.Minute)), "")
	checkError(t, "start of nothing", a.Start(wait.Context(s.t, time.Minute), 1, false), "not installed on this node")
}

// TestNoAdoptionDuringStop checks that a service is not adopted while an earlier stop, such as one that
// outlived the daemon, is still in progress.
func TestNoAdoptionDuringStop(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	a := s.installAgent("stop) : >$D/stopping; until [ -e $D/go ]; do sleep 0.05; done; kill -9 $(cat $D/pid); rm $D/pid ;;\n", portParam)
	checkError(t, "start", a.Start(wait.Context(t, time.Minute), 1, false), "")
	stopped := make(chan error)
	go func() { stopped <- a.Stop(wait.Context(t, time.Minute)) }()
	wait.Until(t, time.Minute, "the stop has begun", func() bool { _, err := os.Stat(s.dirs.Tmp + "/stopping"); return err == nil })
	checkError(t, "adoption", a.Start(wait.Context(t, time.Minute), 1, true), "was being stopped")
	checkError(t, "its end", os.WriteFile(s.dirs.Tmp+"/go", nil, 0o600), "")
	checkError(t, "stop", <-stopped, "")
}
