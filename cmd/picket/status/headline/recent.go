package headline

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// sameCauseWindow is how far apart things may happen that have one cause, sameIncidentWindow how far those that are told with one time.
const sameCauseWindow, sameIncidentWindow = 2 * time.Minute, 10 * time.Second

// mergeRecent makes one entry of the groups that went the same way, and tells each cause once.
func mergeRecent(list []control.Happening) []control.Happening {
	out := []control.Happening{}
	var groups [][]string
	for _, h := range list {
		i := slices.IndexFunc(out, func(o control.Happening) bool {
			return h.Group != "" && o.Group != "" && o.Time.Sub(h.Time).Abs() < sameIncidentWindow && Normalize(o.Text, o.Group) == Normalize(h.Text, h.Group)
		})
		if i < 0 {
			out, groups = append(out, h), append(groups, []string{h.Group})
			continue
		}
		groups[i] = append(groups[i], h.Group)
		if last := out[i].Newest(); last.Last != nil || h.Last != nil {
			last.Widen(h.Newest())
			out[i].Last = &control.Downtime{DownMS: last.DownMS, MostMS: last.MostMS}
		}
		out[i].Widen(h)
	}
	seen := SeenClauses{}
	for i := range out {
		h := &out[i]
		if i > 0 && out[i-1].Time.Sub(h.Time).Abs() >= sameCauseWindow {
			seen = SeenClauses{}
		}
		if slices.Sort(groups[i]); len(groups[i]) > 1 {
			rest := strings.TrimPrefix(h.Text, h.Group)
			h.Group, h.Text = "", List(groups[i], 3)+rest
		}
		h.Text, _ = seen.DropSeen(h.Text)
	}
	return out
}

// FormatDowntime says how long a service was not served; "" where that is not known.
func FormatDowntime(h control.Happening) string {
	return FormatOutage(time.Duration(h.DownMS)*time.Millisecond, time.Duration(h.MostMS)*time.Millisecond)
}

// Recurrence returns a clause that says how often an incident happened and how long the longest outage was. It returns "" for
// an incident that happened once.
func Recurrence(h control.Happening) string {
	if h.Count < 2 {
		return ""
	}
	text := fmt.Sprintf(", %d times in the last 24 hours", h.Count)
	if longest := FormatDowntime(h); longest != FormatDowntime(h.Newest()) {
		text += ", the longest for " + longest
	}
	return text
}

// failedOverGroups lists the groups of a node that run again after its newest loss since a time. all has the longest outage.
func failedOverGroups(s *control.Status, node string, since time.Time) (groups []string, incident control.Happening) {
	var lostAt time.Time
	for _, h := range s.Lately {
		h = h.Newest()
		// What an earlier boot has cost may have ended after this one came up, but has not begun since.
		began := h.Time.Add(-time.Duration(h.DownMS) * time.Millisecond)
		if h.Lost != node || h.Group == "" || began.Before(since) || slices.Contains(groups, h.Group) || runningOn(s, h.Group) == "" {
			continue
		}
		if len(groups) == 0 {
			incident, lostAt = h, began
		}
		if lostAt.Sub(began).Abs() < sameIncidentWindow { // Otherwise it belongs to an earlier loss.
			groups = append(groups, h.Group)
			incident.Widen(h)
		}
	}
	slices.Sort(groups)
	return groups, incident
}

// runningOn returns the node on which the status shows a group as running, or "".
func runningOn(s *control.Status, group string) string {
	for _, g := range s.Groups {
		if g.Name == group && g.State == "running" {
			return g.Owner
		}
	}
	return ""
}
