package examine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/resources"
)

// TestNodeWithoutCgroups checks that even --force does not give a service with data to a node that cannot silence it.
func TestNodeWithoutCgroups(t *testing.T) {
	const disk = "{filesystem: /srv, device: /dev/sdb, type: xfs, reserve: true}, "
	for resources, refused := range map[string]bool{
		disk + "{systemd: app}":                                true,
		disk + "{systemd: app, may_run_twice: true}":           false,
		"{ip: 10.0.0.9/24, interface: eth0}, {systemd: nginx}": false,
	} {
		c, err := config.ParseCluster("c.yaml", []byte("cluster: c\nnodes: [node1]\ngroups: {g: {nodes: [node1], proof: expiry, resources: ["+resources+"]}}"))
		if err != nil {
			t.Fatal(err)
		}
		r := NewExaminer(ExaminerOptions{
			Cluster:   &clustertest.Cluster{Name: "node1"},
			Resources: fakeInspector{},
			Deadline:  func(state.ResourceConfig) error { return errors.New("this machine uses cgroup v1") },
			Log:       slog.New(slog.DiscardHandler),
			Observer:  clustertest.ObserverFunc(func(context.Context) (core.View, error) { return core.View{}, nil }),
		}, cluster.CallMux{})
		s := state.State{Format: state.Format, Nodes: []state.Node{{Name: "node1", Role: state.Member}}}
		var a control.Answer
		_, err = r.ExamineConfig(t.Context(), &c, s, control.Operation{Force: true}, &a)
		if (err != nil) != refused || strings.Contains(fmt.Sprint(err, a.Warnings), "cgroup v1") != refused {
			t.Errorf("%s: got the error %v and the warnings %q", resources, err, a.Warnings)
		}
	}
}

// TestEscapedPrimary checks that only the change that begins to rely on the deadline of a running server is refused.
func TestEscapedPrimary(t *testing.T) {
	parse := func(keys string, hasDeadline bool) config.Cluster {
		c, err := config.ParseCluster("c.yaml", []byte("cluster: c\nnodes: [node1, node2, node3]\ngroups: {db: {nodes: [node1, node2, node3], "+
			"proof: replication, resources: [{postgresql: 15/main"+keys+"}, {ip: 10.0.0.9/24, interface: eth0}]}}"))
		if err != nil {
			t.Fatal(err)
		}
		if !hasDeadline { // as stored by 0.4.0
			c.Config.Groups[0].Resources[0].NetworkLife = 0
		}
		return c
	}
	for name, x := range map[string]struct {
		old, now         config.Cluster
		escapes, refused bool
	}{
		"gains the deadline":   {parse("", false), parse("", true), true, true},
		"also a new parameter": {parse("", false), parse(", parameters: {work_mem: 8MB}", true), true, true},
		"after the restart":    {parse("", false), parse("", true), false, false},
		"already uncovered":    {parse("", true), parse(", parameters: {work_mem: 8MB}", true), true, false},
		"waived":               {parse("", false), parse(", may_run_twice: true", true), true, false},
	} {
		found := map[ids.Resource]resources.Obstacle{x.now.Config.Groups[0].Resources[0].ID: {Text: "a note", Works: true, Escapes: x.escapes}}
		v := examineResults{responses: map[ids.Node]examineResponse{"node1": {Resources: found}}}.buildReport(x.now, x.old.Config)
		if (len(v.dangers) > 0) != x.refused || x.refused && !strings.HasSuffix(v.dangers[0], "picket group restart db") {
			t.Errorf("%s: the dangers are %q", name, v.dangers)
		}
	}
}
