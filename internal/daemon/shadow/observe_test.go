package shadow

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
)

var (
	vip = state.ResourceConfig{ID: "ip:10.0.0.200", IP: &state.IPResource{Prefix: netip.MustParsePrefix("10.0.0.200/24")}}
	web = state.ResourceConfig{ID: "systemd:nginx.service", Systemd: &state.SystemdResource{Unit: "nginx.service"}}
	job = state.ResourceConfig{ID: "script:/etc/init.d/foo", Script: &state.ScriptResource{Path: "/etc/init.d/foo"}}
)

// TestLocateGroup checks how complete, partial, uncertain and missing observations determine a group's
// location.
func TestLocateGroup(t *testing.T) {
	gc := state.GroupConfig{Name: "web", Nodes: []ids.Node{"node1", "node2"}, Resources: []state.ResourceConfig{vip, web}}
	has := func(list ...ids.Resource) Observation {
		s := Observation{Here: map[ids.Resource]bool{}, Unsure: map[ids.Resource]string{}}
		for _, r := range list {
			if r, unsure := strings.CutPrefix(string(r), "?"); unsure {
				s.Unsure[ids.Resource(r)] = "why"
			} else {
				s.Here[ids.Resource(r)] = true
			}
		}
		return s
	}
	for name, x := range map[string]struct {
		at                          map[ids.Node]Observation
		gone                        bool
		real, lacks, twice, unknown string
	}{
		"one, and the other has the program, too": {
			at:    map[ids.Node]Observation{"node1": has(vip.ID, web.ID), "node2": has(web.ID)},
			real:  "node1",
			lacks: ": node2 runs the group without ip:10.0.0.200",
		},
		"the address is on both": {
			at:    map[ids.Node]Observation{"node1": has(vip.ID, web.ID), "node2": has(vip.ID)},
			real:  "node1",
			twice: "ip:10.0.0.200 of web on node1 and node2",
			lacks: ": node2 runs the group without systemd:nginx.service",
		},
		"nobody":                 {at: map[ids.Node]Observation{"node1": has(), "node2": has()}},
		"one node is unobserved": {at: map[ids.Node]Observation{"node2": has()}, unknown: "the group may be running on node1, where picket is not responding"},
		"one node is unobserved, the other runs it": {at: map[ids.Node]Observation{"node2": has(vip.ID, web.ID)}, real: "node2"},
		"its machine is gone":                       {at: map[ids.Node]Observation{"node2": has()}, gone: true},
		"one resource is uncertain":                 {at: map[ids.Node]Observation{"node1": has(vip.ID, "?"+web.ID), "node2": has("?" + web.ID)}, real: "node1"},
		"not known yet": {
			at:      map[ids.Node]Observation{"node1": has("?"+vip.ID, "?"+web.ID), "node2": has("?"+vip.ID, "?"+web.ID)},
			unknown: "it is not known yet where the group runs",
		},
	} {
		g := locateGroup(gc, x.at, func(ids.Node) bool { return x.gone })
		twice := g.Twice
		if twice != "" {
			twice += " on " + display.And(g.Where)
		}
		if display.And(g.Real) != x.real || g.Lacks != x.lacks || twice != x.twice || g.Unknown != x.unknown {
			t.Errorf("%s: %+v", name, g)
		}
	}
}

// TestProgramProbesRunInBackground checks that a probe that runs a program does not block the caller and is not
// repeated before programInterval.
func TestProgramProbesRunInBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := 0
		e := &observer{isRunning: func(_ context.Context, c state.ResourceConfig) (bool, error) {
			if runs++; c.Script == nil {
				return false, errors.New("only the script is asked")
			}
			time.Sleep(3 * time.Second)
			return true, nil
		}}
		s := state.State{Config: state.Config{Groups: []state.GroupConfig{{
			Name:      "web",
			Nodes:     []ids.Node{"node1"},
			Resources: []state.ResourceConfig{job},
		}, {Name: "far", Nodes: []ids.Node{"node2"}, Resources: []state.ResourceConfig{web}}}}}
		began := time.Now()
		if got := e.probeAll(t.Context(), s, "node1"); got.Unsure[job.ID] != errFirstProbePending.Error() || time.Since(began) > 0 {
			t.Errorf("the first probe returned %+v after %v, want a pending result immediately", got, time.Since(began))
		}
		for range 9 {
			time.Sleep(time.Second)
			e.probeAll(t.Context(), s, "node1")
		}
		if got := e.probeAll(t.Context(), s, "node1"); !got.Here[job.ID] || runs != 1 {
			t.Errorf("got %+v after %d runs of the probe, want the resource found after 1 run", got, runs)
		}
		time.Sleep(programInterval)
		e.probeAll(t.Context(), s, "node1")
		synctest.Wait()
		if runs != 2 {
			t.Errorf("the probe ran %d times, want 2", runs)
		}
		time.Sleep(programTimeout)
	})
}

// TestProgramProbesExpeditedDuringMove checks that a script that starts just after its group's address is
// detected within a second, and that the normal interval applies again afterward.
func TestProgramProbesExpeditedDuringMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var address, script atomic.Bool
		var runs atomic.Int32
		e := &observer{isRunning: func(_ context.Context, c state.ResourceConfig) (bool, error) {
			if c.Script == nil {
				return address.Load(), nil
			}
			runs.Add(1)
			return script.Load(), nil
		}}
		s := state.State{Config: state.Config{Groups: []state.GroupConfig{
			{Name: "web", Nodes: []ids.Node{"node1"}, Resources: []state.ResourceConfig{vip, job}},
		}}}
		watch := func(d time.Duration) (last Observation) {
			for range d / (200 * time.Millisecond) {
				last = e.observe(t.Context(), s, "node1")
				time.Sleep(200 * time.Millisecond)
			}
			return last
		}
		watch(2 * time.Second)
		address.Store(true)
		watch(time.Second)
		script.Store(true)
		if got := watch(time.Second); !got.Here[job.ID] {
			t.Errorf("got %+v one second after the script started, want it reported as running", got)
		}
		watch(programInterval)
		runs.Store(0)
		if watch(3 * programInterval); runs.Load() > 3 {
			t.Errorf("the idle script was probed %d times in three intervals", runs.Load())
		}
	})
}
