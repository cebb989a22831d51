package headline

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
)

// sameCauseWindow is the maximum time between incidents that may have a common cause. sameIncidentWindow is the
// maximum time between incidents that are reported as one.
const sameCauseWindow, sameIncidentWindow = 2 * time.Minute, 10 * time.Second

// mergeSameIncidents merges the entries of groups that had the same incident at about the same time, and states each
// cause only once.
func mergeSameIncidents(list []control.Happening) []control.Happening {
	out := []control.Happening{}
	var groups [][]string
	for _, h := range list {
		i := slices.IndexFunc(out, func(o control.Happening) bool {
			hasKnownCause := h.Signature != "" || h.Code != ""
			return hasKnownCause && h.Group != "" && o.Group != "" && o.Time.Sub(h.Time).Abs() < sameIncidentWindow && o.IsLike(h)
		})
		if i < 0 {
			out, groups = append(out, h), append(groups, []string{h.Group})
			continue
		}
		groups[i] = append(groups[i], h.Group)
		if last := out[i].WithNewestOutage(); last.Last != nil || h.Last != nil {
			last.KeepLongerOutage(h.WithNewestOutage())
			out[i].Last = &control.Downtime{DownMS: last.DownMS, MostMS: last.MostMS}
		}
		out[i].KeepLongerOutage(h)
	}
	var seen reason.Seen
	for i := range out {
		h := &out[i]
		if i > 0 && out[i-1].Time.Sub(h.Time).Abs() >= sameCauseWindow {
			seen = nil
		}
		slices.Sort(groups[i])
		if len(groups[i]) > 1 {
			rest := strings.TrimPrefix(h.Text, h.Group)
			h.Group, h.Text = "", display.AndMore(groups[i], 3)+rest
		}
		h.Text = seen.OmitDetails(h.Text)
		seen = append(seen, reason.Remark("{why}", "why", h.Cause))
	}
	return out
}

// FormatDowntime formats the downtime of an incident, or returns "" if it is unknown.
func FormatDowntime(h control.Happening) string {
	if h.DownMS == 0 && h.MostMS > 0 {
		return "at most " + formatDuration(time.Duration(h.MostMS)*time.Millisecond)
	}
	return FormatOutage(time.Duration(h.DownMS)*time.Millisecond, time.Duration(h.MostMS)*time.Millisecond)
}

// DescribeRecurrence returns a clause that says how often an incident happened and how long the longest outage was. It returns "" for
// an incident that happened once.
func DescribeRecurrence(h control.Happening) string {
	if h.Count < 2 {
		return ""
	}
	text := fmt.Sprintf(", %d times in the last 24 hours", h.Count)
	if longest := FormatDowntime(h); longest != FormatDowntime(h.WithNewestOutage()) {
		text += ", the longest for " + longest
	}
	return text
}

// failedOverGroups returns the sorted groups that are running again after the most recent loss of the node,
// ignoring outages that began before since. incident describes that loss, with the longest downtime among the
// groups.
func failedOverGroups(s *control.Status, node string, since time.Time) (groups []string, incident control.Happening) {
	var lostAt time.Time
	for _, h := range s.Lately {
		h = h.WithNewestOutage()
		// Compare the start of the outage: one that an earlier boot caused may have ended after the current
		// boot came up, but cannot have begun since.
		began := h.Time.Add(-time.Duration(h.DownMS) * time.Millisecond)
		if h.Lost != node || h.Group == "" || began.Before(since) || slices.Contains(groups, h.Group) || runningOn(s, h.Group) == "" {
			continue
		}
		if len(groups) == 0 {
			incident, lostAt = h, began
		}
		if lostAt.Sub(began).Abs() < sameIncidentWindow { // Otherwise it belongs to an earlier loss.
			groups = append(groups, h.Group)
			incident.KeepLongerOutage(h)
		}
	}
	slices.Sort(groups)
	return groups, incident
}

// runningOn returns the node on which the status shows a group as running, or "".
func runningOn(s *control.Status, group string) string {
	for _, g := range s.Groups {
		if g.Name == group && g.Is(state.GroupRunning) {
			return g.Owner
		}
	}
	return ""
}
