package plan

import (
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// maxListedGroups is the number of group names after which FormatGroups abbreviates a list.
const maxListedGroups = 5

// FormatGroups formats group names for a sentence, as in "a, b and c". It abbreviates a long list to its first
// names and a count of the rest.
func FormatGroups(list []ids.Group) string {
	names := strings.Split(joinGroups(list), ",")
	if more := len(names) - maxListedGroups; more > 1 {
		names = append(names[:maxListedGroups:maxListedGroups], fmt.Sprintf("%d more", more))
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return names[0]
}

func joinGroups(g []ids.Group) string {
	s := make([]string, len(g))
	for i := range g {
		s[i] = string(g[i])
	}
	return strings.Join(s, ",")
}

// formatDuration formats d for messages. It rounds to milliseconds below ten seconds, and to seconds otherwise.
func formatDuration(d time.Duration) string {
	if d < 10*time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}
