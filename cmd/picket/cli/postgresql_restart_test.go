package cli

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/postgresql"
)

// withDatabase returns s with one group, whose primary is on node1 and whose standby is on node2.
func withDatabase(s control.Status) control.Status {
	db := control.GroupStatus{Name: "db", Owner: "node1", State: string(state.GroupRunning)}
	for _, n := range []string{"node1", "node2"} {
		db.Copies = append(db.Copies, control.CopyStatus{Resource: "postgresql:15/main", Node: n, State: "ready", Complete: true})
	}
	s.Groups, s.Source, s.Quorum.OK = []control.GroupStatus{db}, control.SourceLeader, true
	return s
}

// answerAsDatabase answers the queries about a database that has a slot, and refuses every change.
func answerAsDatabase(op control.Operation) (control.Answer, error) {
	var result any
	switch strings.Join(op.Args[:min(1, len(op.Args))], "") {
	case postgresql.RequestReport:
		result = postgresql.ServerReport{Node: ids.Node(op.Node), Primary: op.Node == "node1", Streaming: op.Node != "node1"}
	case postgresql.RequestSwitchoverLoss:
		result = "the replication slots feed"
	default:
		return control.Answer{}, control.Refused("", "a restart has begun", "")
	}
	text, err := json.Marshal(result)
	return control.Answer{Text: string(text)}, err
}

// TestLossySwitchoverRestartsNothing checks that the refusal precedes the restart of the standbys.
func TestLossySwitchoverRestartsNothing(t *testing.T) {
	_, sock := serveFakeDaemon(t, "database")
	for flags, want := range map[string]string{
		"--switchover":               "would lose the replication slots feed",
		"--switchover --dry-run":     "would lose the replication slots feed",
		"--switchover --accept-loss": "a restart has begun",
		"--switchover --node node2":  "a restart has begun",
		"":                           "a restart has begun",
	} {
		var out bytes.Buffer
		exit := newRunner(strings.NewReader(""), &out, &out, Hooks{}).run(t.Context(), strings.Fields("--socket "+sock+" postgresql restart "+flags))
		if exit != control.ExitRefused || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("%q: exit %d, want %q in:\n%s", flags, exit, want, &out)
		}
	}
}
