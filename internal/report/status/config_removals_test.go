package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// stateWithHistory returns the state after applying one configuration for each of files, which are lists of
// group names. The revisions are an hour apart, and the last is an hour old.
func stateWithHistory(t *testing.T, now time.Time, files ...string) *state.State {
	t.Helper()
	s := &state.State{Format: state.Format}
	for i, groups := range files {
		text := "cluster: prod\nnodes: {node1: {}, node2: {}}\ngroups:\n"
		for j, g := range strings.Fields(groups) {
			text += fmt.Sprintf("  %s: {nodes: [node1, node2], resources: [{ip: 192.0.2.%d/24, interface: eth0}]}\n", g, j+1)
		}
		c, err := config.ParseCluster("c.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if i > 0 {
			s.History[i-1].Source = s.Config.Source
		}
		s.Config, s.Revision = c.Config, uint64(10*(i+1))
		s.History = append(s.History, state.Revision{
			Revision: s.Revision,
			Operator: "ann",
			At:       now.Add(-time.Duration(len(files)-i) * time.Hour).UnixMilli(),
		})
	}
	return s
}

// TestRecentRemovals checks that a removal is shown for a day with the command that undoes it, unless the group
// was added again.
func TestRecentRemovals(t *testing.T) {
	now := time.UnixMilli(1_000_000_000_000)
	for name, c := range map[string]struct {
		files []string
		after time.Duration
		want  string
	}{
		"nothing":     {files: []string{"web", "web shop"}},
		"a group":     {[]string{"web shop", "web"}, 0, "group shop was removed from the cluster configuration by ann (revision 20); to undo that, run: picket config rollback 10"},
		"a whole one": {[]string{"db shop", "web"}, 0, "groups db and shop were removed from the cluster configuration by ann (revision 20); to undo that, run: picket config rollback 10"},
		"more since":  {[]string{"web shop", "web", "web mail"}, 0, "group shop was removed from the cluster configuration by ann (revision 20); to see the previous configuration, run: picket config show 10"},
		"it is back":  {files: []string{"web shop", "web", "web shop"}},
		"a day later": {files: []string{"web shop", "web"}, after: 24 * time.Hour},
	} {
		s := stateWithHistory(t, now, c.files...)
		var got []string
		for _, h := range recentRemovals(findRemovals(s), s, nil, now.Add(c.after)) {
			got = append(got, h.Text)
		}
		if strings.Join(got, "\n") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// TestWhyListsRemovedResource checks that a group's explanation lists the resources that were removed from it.
func TestWhyListsRemovedResource(t *testing.T) {
	now := time.UnixMilli(1_000_000_000_000)
	s := stateWithHistory(t, now, "web", "web")
	s.History[0].Source = strings.Replace(s.Config.Source, "}]}", "}, {ip: 192.0.2.9/24, interface: eth0}]}", 1)
	got := removedResourceLines(findRemovals(s), s.Revision, "web", now)
	if len(got) != 1 || got[0].Name != "ip:192.0.2.9" || !strings.Contains(got[0].Text, "picket config rollback 10") {
		t.Errorf("got %+v", got)
	}
}

// TestWhyExplainsRemovedGroup checks that the explanation of a removed group says who removed it.
func TestWhyExplainsRemovedGroup(t *testing.T) {
	now := time.UnixMilli(1_000_000_000_000)
	s := stateWithHistory(t, now, "web shop", "web")
	e, ok := explainRemoved(findRemovals(s), s.Revision, "shop", now)
	if !ok || e.Verdict != "group shop was removed from the cluster configuration by ann (revision 20) 1h0m0s ago" ||
		e.Action != "to undo that, run: picket config rollback 10" {
		t.Errorf("got %+v", e)
	}
	if _, ok = explainRemoved(findRemovals(s), s.Revision, "shpo", now); ok {
		t.Error("a group that never existed is explained as removed")
	}
}
