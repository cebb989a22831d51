package operate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/cluster/clustertest"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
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
			Look:      func(context.Context) (core.View, error) { return core.View{}, nil },
		}, cluster.CallMux{})
		s := state.State{Format: state.Format, Nodes: []state.Node{{Name: "node1", Role: state.Member}}}
		var a control.Answer
		_, err = r.ExamineConfig(t.Context(), &c, s, control.Operation{Force: true}, &a)
		if (err != nil) != refused || strings.Contains(fmt.Sprint(err, a.Warnings), "cgroup v1") != refused {
			t.Errorf("%s: got the error %v and the warnings %q", resources, err, a.Warnings)
		}
	}
}
