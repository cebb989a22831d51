package config

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
)

// readPage returns a page of the manual, given its path below docs.
func readPage(t *testing.T, page string) string {
	t.Helper()
	b, err := os.ReadFile("../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// referenceText returns the text of the given reference pages on one line, so that a phrase is found regardless
// of line wrapping.
func referenceText(t *testing.T, pages ...string) string {
	t.Helper()
	var words []string
	for _, page := range pages {
		words = append(words, strings.Fields(readPage(t, "reference/"+page))...)
	}
	return strings.Join(words, " ")
}

// readTable returns the table rows of a manual page, keyed by their first cell. Cells are trimmed.
func readTable(t *testing.T, page string) map[string][]string {
	t.Helper()
	out := map[string][]string{}
	for _, l := range strings.Split(readPage(t, page), "\n") {
		if !strings.HasPrefix(l, "| ") {
			continue
		}
		cells := strings.Split(strings.Trim(l, "| "), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		out[strings.Trim(cells[0], "`")] = cells[1:]
	}
	return out
}

// TestTimingDocument checks the bounds that follow from each timing profile against
// docs/reference/cluster-configuration.md and docs/timing.md.
func TestTimingDocument(t *testing.T) {
	rows := readTable(t, "reference/cluster-configuration.md")
	guide := readTable(t, "timing.md")
	for i, name := range state.Profiles {
		p, err := state.Profile(name)
		if err != nil {
			t.Fatal(err)
		}
		// The last columns of a row hold one value for each profile.
		cell := func(row string) string {
			if len(rows[row]) < len(state.Profiles) {
				t.Fatalf("the manual has no row %q", row)
			}
			return rows[row][len(rows[row])-len(state.Profiles)+i]
		}
		p.AddressDeadline = p.EffectiveAddressDeadline()
		c := state.Config{Timing: p, Nodes: []state.NodeConfig{{Name: "node1", Watchdog: &state.WatchdogConfig{}}}}
		if err := state.CheckWatchdogs(&c); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		bound := c.WatchdogBound("node1", false)
		late := lease.WatchdogBound(lease.MaxResetDelay(p.Watchdog, p.WatchdogMargin, 2, lease.Drill{}), p.Drain, false)
		for row, v := range map[string]time.Duration{
			"Resets the node after one timeout":  bound,
			"Resets the node after two timeouts": late,
		} {
			if want := fmt.Sprintf("%.1f s", v.Seconds()); cell(row) != want {
				t.Errorf("%s, %s: docs/reference/cluster-configuration.md says %s, the code %s", row, name, cell(row), want)
			}
		}
		want := []string{
			fmt.Sprintf("%g s", p.Dead.Seconds()),
			fmt.Sprintf("%g s", (p.Dead - 2*p.Interval).Seconds()),
			fmt.Sprintf("%.1f s", bound.Seconds()),
			fmt.Sprintf("%.1f s", lease.DeadlineWait(p.AddressDeadline).Seconds()),
			fmt.Sprintf("%.1f s", lease.ExpiryWait(p.AddressLifetime()).Seconds()),
		}
		if got := guide[name]; len(got) == 0 || !slices.Equal(got[1:], want) {
			t.Errorf("profile %s: docs/timing.md says %v, but the code has %v", name, got, want)
		}
	}
}

// TestTimingKeys checks that every duration in state.Timing can be set by a key of the cluster configuration.
func TestTimingKeys(t *testing.T) {
	var p state.Timing
	for _, k := range slices.Concat(timingKeys, heartbeatKeys) {
		*k.field(&p) = time.Second
	}
	for _, w := range strings.Fields(strings.Trim(fmt.Sprintf("%+v", p), "{}"))[1:] {
		if !strings.HasSuffix(w, ":1s") {
			t.Errorf("no key of the cluster configuration sets %s", w)
		}
	}
}
