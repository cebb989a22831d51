package config

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

func TestAsyncNodes(t *testing.T) {
	const database = "resources: [{postgresql: 17/main, min_standbys: 0}], "
	file := func(keys string) string { return readGroupFile("failback: false", "nodes: [node1], "+keys) }
	c, _ := parseValid(t, file(database+"replay_delay: {node3: 90m}, async_nodes: [node2, node3]"))
	if got := c.Group("data").Async; !slices.Equal(got, []state.AsyncNode{{Node: "node2"}, {Node: "node3", Delay: 90 * time.Minute}}) {
		t.Errorf("got %+v", got)
	}
	if format, _ := state.RequiredFormat(&state.Config{Groups: c.Groups}); format != 10 {
		t.Errorf("got format %d", format)
	}
	for keys, want := range map[string]string{
		database + "async_nodes: [node1]":                                         "twice",
		database + "async_nodes: [node2, node2]":                                  "twice",
		database + "async_nodes: [node9]":                                         "not defined",
		database + "async_nodes: node2, replay_delay: {node1: 1h}":                "not an asynchronous node",
		database + "async_nodes: node2, replay_delay: 1h":                         "{node2: 1h}",
		database + "async_nodes: node2, replay_delay: {node2: 999h}":              "replay_delay of node2",
		"resources: [{drbd: r0}], async_nodes: node2":                             "requires a 'postgresql' resource",
		"resources: [{systemd: nginx}], async_nodes: node2":                       "requires a 'postgresql' resource",
		"resources: [{postgresql: 17/main, min_standbys: 1}], async_nodes: node2": "at least 2 nodes",
	} {
		if _, err := ParseCluster("c.yaml", []byte(file(keys))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", keys, err, want)
		}
	}
}
