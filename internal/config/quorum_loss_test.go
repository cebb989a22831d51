package config

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

func TestOnQuorumLoss(t *testing.T) {
	const (
		vip      = "resources: [{ip: 192.168.60.200/24, interface: eth0}]"
		watchdog = "cluster: prod\nnodes:\n  node1: {fence: [{watchdog: {timeout: 10s}}]}\n  node2: {}\n"
	)
	for _, c := range []struct {
		head, group, wantErr string
		wantKept             bool
	}{
		{specimenNodes, "on_quorum_loss: keep, " + vip, "", true},
		{specimenNodes, "on_quorum_loss: stop, " + vip, "", false},
		{specimenNodes, "on_quorum_loss: ignore, " + vip, "use stop or keep", false},
		{specimenNodes, "on_quorum_loss: keep, proof: expiry, " + vip, "it can fail over without fencing", false},
		{specimenNodes, "on_quorum_loss: keep, resources: [{postgresql: 17/main, min_standbys: 0}]", "it depends on a replicated resource", false},
		{specimenNodes, "on_quorum_loss: keep, after: [db], " + vip, "it depends on group db", false},
		{watchdog, "on_quorum_loss: keep, " + vip, "its node node1 has a watchdog", false},
	} {
		text := c.head + "groups:\n  db: {nodes: [node1, node2], resources: [{systemd: db}]}\n  web: {nodes: [node1, node2], " + c.group + "}\n"
		f, err := ParseCluster("c.yaml", []byte(text))
		if c.wantErr != "" || err != nil {
			if c.wantErr == "" || err == nil || !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("%s: got error %v, want %q", c.group, err, c.wantErr)
			}
			continue
		}
		format, _ := state.RequiredFormat(&f.Config)
		if isKept := f.Config.Group("web").KeepWithoutQuorum; isKept != c.wantKept || (format == 10) != c.wantKept {
			t.Errorf("%s: got KeepWithoutQuorum %v and format %d", c.group, isKept, format)
		}
	}
}
