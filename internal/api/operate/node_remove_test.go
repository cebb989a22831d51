package operate

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestDescribeRemovalListsSecrets checks that the answer gives the location of each secret, including the
// password of the removed node's own BMC, and never the secret itself.
func TestDescribeRemovalListsSecrets(t *testing.T) {
	const now = `cluster: demo
nodes:
  node1: {fence: [{ipmitool: -I lanplus -H 10.0.0.1 -U admin -f /etc/picket/node1.bmc}]}
`
	const before = now + `  node3: {fence: [{ipmitool: -I lanplus -H 10.0.0.3 -U admin -f /etc/picket/node3.bmc}]}
groups:
  db:
    resources:
      - {ocf: "heartbeat:mysql", params: {replication_passwd: hunter2-hunter2}}
`
	s := state.State{Format: state.Format, Config: state.Config{Source: now}, History: []state.Revision{{Source: before}, {}}}
	text := describeRemoval(s, "node3")
	for _, want := range []string{"/var/lib/picket", "/etc/picket/node1.bmc", "/etc/picket/node3.bmc", "picket ca rotate",
		"groups.db.resources.params.replication_passwd"} {
		if !strings.Contains(text, want) {
			t.Errorf("the removal description does not mention %s:\n%s", want, text)
		}
	}
	if strings.Contains(text, "hunter2") {
		t.Errorf("the removal description contains a password:\n%s", text)
	}
}
