package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestApplyRequiredTimes checks that timeouts omitted from the file are derived from the resources'
// requirements, and that explicit timeouts are kept.
func TestApplyRequiredTimes(t *testing.T) {
	pg, fs := ids.Resource("ocf:heartbeat:pgsql"), ids.Resource("filesystem:/data")
	required := map[ids.Resource]RequiredTimes{
		pg: {Start: 120 * time.Second, Stop: 120 * time.Second, Interval: 30 * time.Second, Asked: true},
		fs: {Start: time.Minute, Stop: time.Minute},
	}
	for _, c := range []struct {
		name, group, fs, pg string
		data                string
		start, stop         time.Duration // the group's timeouts
		pgStop              time.Duration
		warns               []string
	}{
		{name: "open", start: 200 * time.Second, stop: 210 * time.Second, pgStop: 130 * time.Second},
		{name: "side by side", group: "parallel: true", start: 140 * time.Second, stop: 140 * time.Second, pgStop: 130 * time.Second},
		{name: "the group's stop is a person's", group: "stop_timeout: 3m", start: 200 * time.Second, stop: 3 * time.Minute},
		{name: "the interval is a person's", pg: ", monitor: 2s", start: 200 * time.Second, stop: 210 * time.Second, pgStop: 130 * time.Second},
		{
			name:  "too short",
			group: "stop_timeout: 10s",
			start: 200 * time.Second,
			stop:  10 * time.Second,
			warns: []string{"c.yaml:8:9: the stop_timeout of ocf:heartbeat:pgsql is 10s, but the agent recommends at least 2m"},
		},
		{
			name:   "the resource's is a person's",
			pg:     ", stop_timeout: 20s",
			start:  200 * time.Second,
			stop:   100 * time.Second,
			pgStop: 20 * time.Second,
			warns:  []string{"the stop_timeout of ocf:heartbeat:pgsql is 20s"},
		},
		{name: "its data is disposable", group: "stop_timeout: 10s", data: dataDisposable, start: 200 * time.Second, stop: 10 * time.Second,
			warns: []string{"the stop_timeout of ocf:heartbeat:pgsql is 10s"}},
		{name: "nobody asked", group: "stop_timeout: 130s", fs: ", stop_timeout: 5s", start: 200 * time.Second, stop: 130 * time.Second},
	} {
		group := c.group
		if group == "" {
			group = "failback: false"
		}
		text := "cluster: demo\nnodes: {node1: {}, node2: {}}\ngroups:\n  db:\n    nodes: [node1, node2]\n    " + group +
			"\n    resources:\n      - {ocf: 'heartbeat:pgsql', data: " + cmp.Or(c.data, dataExternal) + c.pg + "}\n      - {filesystem: /data, device: /dev/sdx, type: ext4" + c.fs + "}\n"
		f, err := ParseCluster("c.yaml", []byte(text))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		before := f.Config.Groups[0].Resources[0]
		harmless, warns := f.ApplyRequiredTimes(required)
		if c.data == dataDisposable {
			harmless, warns = warns, harmless
		}
		if len(harmless) > 0 {
			t.Errorf("%s: these findings have the wrong severity: %q", c.name, harmless)
		}
		g := f.Config.Groups[0]
		if g.StartTimeout != c.start || g.StopTimeout != c.stop || g.Resources[0].StopTimeout != c.pgStop {
			t.Errorf("%s: got group start timeout %v, group stop timeout %v, database stop timeout %v", c.name, g.StartTimeout, g.StopTimeout,
				g.Resources[0].StopTimeout)
		}
		if every := g.Resources[0].Monitor; every != map[bool]time.Duration{true: 2 * time.Second, false: 30 * time.Second}[strings.Contains(c.pg, "monitor")] {
			t.Errorf("%s: the database has the wrong monitor interval %v", c.name, every)
		}
		if len(warns) != len(c.warns) || len(warns) == 1 && !strings.Contains(warns[0], c.warns[0]) {
			t.Errorf("%s: warnings %q, want %q", c.name, warns, c.warns)
		}
		if err := state.CheckConfig(&f.Config); err != nil {
			t.Errorf("%s: the resulting configuration is invalid: %v", c.name, err)
		}
		if !state.SameParameters(before, g.Resources[0]) {
			t.Errorf("%s: the resource's parameters changed, so it would be restarted", c.name)
		}
	}
}

// TestApplyRequiredTimesStaysInBounds checks that the configuration remains valid no matter how much time the
// resources require.
func TestApplyRequiredTimesStaysInBounds(t *testing.T) {
	text := "cluster: demo\nnodes: {node1: {}, node2: {}}\ngroups:\n  db:\n    nodes: [node1, node2]\n    resources:\n"
	required := map[ids.Resource]RequiredTimes{}
	for i := range MaxResources {
		name := fmt.Sprint("d", i)
		text += "      - {ocf: 'heartbeat:Dummy', name: " + name + "}\n"
		required[ids.Resource("ocf:heartbeat:Dummy:"+name)] = RequiredTimes{Start: 50 * time.Minute, Stop: time.Hour, Asked: true}
	}
	f, err := ParseCluster("c.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(f.Config.Groups[0].Resources, func(r state.ResourceConfig) bool { return required[r.ID].Asked }) {
		t.Fatalf("test setup: no resource ID has an entry in required; the first ID is %s", f.Config.Groups[0].Resources[0].ID)
	}
	f.ApplyRequiredTimes(required)
	if err := state.CheckConfig(&f.Config); err != nil {
		t.Error(err)
	}
}
