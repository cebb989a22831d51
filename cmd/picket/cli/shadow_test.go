package cli

import (
	"context"
	"fmt"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/config"
)

// cannedShadow returns a shadow report that has a record of each kind.
func cannedShadow() control.Shadow {
	return control.Shadow{
		Cluster:     "prod",
		Since:       testTime(-3 * 86400),
		Decisions:   4,
		Differences: 3,
		Groups: []control.ShadowGroup{{Group: "db", On: []string{}, Text: "the group may be running on node3, where picket is not responding"},
			{Group: "web", On: []string{"node1"}, Picket: "node2"}},
		Records: []control.ShadowRecord{
			{
				ID:           "web@1",
				Time:         testTime(-7200),
				Kind:         control.ShadowMove,
				Group:        "web",
				Other:        "moved it from node1 to node2",
				Picket:       "would have done the same",
				OtherDownMS:  3600,
				PicketDownMS: 500,
				Same:         true,
				Times:        1,
			},
			{
				ID:     "web@2",
				Time:   testTime(-3600),
				Kind:   control.ShadowMove,
				Group:  "web",
				Other:  "left it on node1",
				Picket: "would run it on node2",
				Why:    "node1 reaches none of the ping nodes",
				Times:  3,
			},
			{
				ID:     "web@3 twice",
				Time:   testTime(-1800),
				Kind:   control.ShadowTwice,
				Group:  "web",
				Times:  1,
				Other:  "had ip:192.168.60.200 of web on node1 and node2 at the same time for 12s",
				Picket: "would have run it on only one node",
			},
			{
				ID:     "fence-7",
				Time:   testTime(-60),
				Kind:   control.ShadowFence,
				Node:   "node1",
				Other:  "left it running",
				Times:  1,
				Picket: "would have fenced it: its fence device ipmi-1 would have succeeded",
				Why:    "no heartbeat of node1 on any link",
			}},
	}
}

func TestRenderShadow(t *testing.T) {
	quiet := control.Shadow{Cluster: "p\x1b]0;x\a", Since: testTime(0)}
	e := cannedWhy()
	e.Shadow = true
	s := cannedStatus()
	s.Shadow = true
	for name, got := range map[string]string{
		"shadow.txt":        renderShadow(cannedShadow(), testTime(60)),
		"shadow_quiet.txt":  renderShadow(quiet, testTime(60)),
		"shadow_why.txt":    renderWhy(e, testTime(60)),
		"shadow_status.txt": renderStatus(withHeadlines(s), testTime(60), false),
	} {
		got = colorize(fitToWidth(got, defaultWidth), nil)
		checkConsoleText(t, got)
		checkGolden(t, name, got)
	}
}

// fakeEndShadow is a fake for Hooks.EndShadow.
func fakeEndShadow(_ context.Context, p config.Paths) ([]string, error) {
	if p.StateDir == "/real" {
		return nil, fmt.Errorf("this machine is a node of prod, which is no shadow cluster: nothing was removed")
	}
	return []string{"The shadow is gone from " + p.StateDir}, nil
}
