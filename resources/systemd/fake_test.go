package systemd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// fakeManager is an in-memory Manager that simulates units and jobs and records its calls.
type fakeManager struct {
	mu    sync.Mutex
	root  string
	units map[string]*Props
	// groups maps unit names to their cgroups.
	groups map[string]string
	// startResult and stopResult are the results of start and stop jobs. An empty result means that the job
	// stays pending until the unit is killed.
	startResult, stopResult string
	stateAfterStart         string // ActiveState after a start job
	dropResults             bool   // job results are never delivered
	stopping                bool
	killed                  bool
	mainPID                 int   // main process of every unit
	failingQueries          int   // number of further queries that lose the connection
	stopErr                 error // reply to the stop of a unit that has just exited
	calls                   []string
	jobs                    map[string]chan string
	openConns               int
	onReload                func() // simulates generators during a reload
	// startLimit and stopLimit are the timeouts of every unit.
	startLimit, stopLimit time.Duration
}

func newFakeManager(t *testing.T, units ...Props) *fakeManager {
	m := &fakeManager{
		root:            t.TempDir(),
		units:           map[string]*Props{},
		startResult:     "done",
		stopResult:      "done",
		stateAfterStart: "active",
		jobs:            map[string]chan string{},
	}
	for _, p := range units {
		if p.LoadState == "" {
			p.LoadState = "loaded"
		}
		if p.ActiveState == "" {
			p.ActiveState = "inactive"
		}
		p.Condition = true
		if p.Restart == "" {
			p.Restart = "no"
		}
		m.units[p.ID] = &p
	}
	m.writeFile(t, "/proc/self/mountinfo",
		"29 22 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n")
	t.Cleanup(func() {
		if m.openConns != 0 {
			t.Errorf("%d connections were not closed", m.openConns)
		}
	})
	return m
}

func (m *fakeManager) writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(m.root+path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(m.root+path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func (m *fakeManager) newUnit(t *testing.T, name string) *Unit {
	t.Helper()
	u, err := New(Options{ID: "systemd:x", Unit: name, Root: m.root, Dial: func(context.Context) (Manager, error) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.openConns++
		return m, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func (m *fakeManager) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.openConns--
}

func (m *fakeManager) Unit(_ context.Context, name string) (Props, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failingQueries--; m.failingQueries >= 0 {
		return Props{}, errNoResponse
	}
	if p := m.units[name]; p != nil {
		return *p, nil
	}
	if name == resourcesTarget {
		return Props{ID: name, LoadState: "loaded", ActiveState: "inactive"}, nil
	}
	return Props{ID: name, LoadState: "not-found", ActiveState: "inactive"}, nil
}

func (m *fakeManager) State(ctx context.Context, name string) (Props, error) {
	return m.Unit(ctx, name)
}

func (m *fakeManager) Service(ctx context.Context, name string, p *Props) (err error) {
	*p, err = m.Unit(ctx, name)
	return err
}

func (m *fakeManager) Group(_ context.Context, name string) (string, int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.groups[name], m.mainPID, nil
}

func (m *fakeManager) Limits(_ context.Context, name string) (start, stop time.Duration, err error) {
	if m.units[name] == nil {
		return 0, 0, nil
	}
	return m.startLimit, m.stopLimit, nil
}

// queueJob simulates a job that ends with result and leaves the unit in state. If result is empty, the job
// stays pending.
func (m *fakeManager) queueJob(name, result, state string) <-chan string {
	c := make(chan string, 1)
	p := m.units[name]
	if p == nil { // The only unit started without being defined is resourcesTarget.
		m.units[name] = &Props{ID: name, LoadState: "loaded", ActiveState: "active"}
		c <- "done"
		return c
	}
	if result == "" {
		p.Job, m.jobs[name] = 7, c
		return c
	}
	p.ActiveState = state
	if !m.dropResults {
		c <- result
	}
	return c
}

func (m *fakeManager) Start(_ context.Context, name string) (<-chan string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls = append(m.calls, "start "+name)
	return m.queueJob(name, m.startResult, m.stateAfterStart), nil
}

func (m *fakeManager) Stop(_ context.Context, name, mode string) (<-chan string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls = append(m.calls, "stop "+name+" "+mode)
	if m.stopErr != nil {
		m.units[name].ActiveState = "inactive"
		return nil, m.stopErr
	}
	if m.stopResult == "" {
		m.units[name].ActiveState = "deactivating"
	}
	return m.queueJob(name, m.stopResult, "inactive"), nil
}

func (m *fakeManager) Kill(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls, m.killed = append(m.calls, "kill "+name), true
	m.units[name].Job, m.units[name].ActiveState = 0, "failed"
	return nil
}

func (m *fakeManager) ResetFailed(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls = append(m.calls, "reset-failed "+name)
	return nil
}

// Reload loads the existing drop-ins in name order and applies their Restart= settings.
func (m *fakeManager) Reload(context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls = append(m.calls, "reload")
	if m.onReload != nil {
		m.onReload()
	}
	for name, p := range m.units {
		var found []string
		for _, dir := range []string{"/etc/systemd/system/", "/run/systemd/system/"} {
			for _, d := range []string{"service.d", name + ".d"} {
				l, err := filepath.Glob(m.root + dir + d + "/*.conf")
				if err != nil {
					return err
				}
				found = append(found, l...)
			}
		}
		slices.SortFunc(found, func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) })
		p.DropIns, p.NeedReload = nil, false
		for _, f := range found {
			b, err := os.ReadFile(f)
			if err != nil {
				return err
			}
			for l := range strings.Lines(string(b)) {
				if v, ok := strings.CutPrefix(strings.TrimSpace(l), "Restart="); ok {
					p.Restart = v
				}
			}
			p.DropIns = append(p.DropIns, strings.TrimPrefix(f, m.root))
		}
	}
	return nil
}

func (m *fakeManager) Stopping(context.Context) (bool, error) { return m.stopping, nil }

func (m *fakeManager) countCalls(prefix string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for _, c := range m.calls {
		if strings.HasPrefix(c, prefix) {
			n++
		}
	}
	return n
}

func (m *fakeManager) hasCall(call string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.calls, call)
}

var errDial = errors.New("connection refused")
