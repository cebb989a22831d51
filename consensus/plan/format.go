package plan

import (
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/display"
)

// maxListedGroups is the number of group names after which FormatGroups abbreviates a list.
const maxListedGroups = 5

// FormatGroups formats group names for a sentence, as in "a, b and c". It abbreviates a long list to its first
// names and a count of the rest.
func FormatGroups(list []ids.Group) string {
	return display.AndMore(strings.Split(joinGroups(list), ","), maxListedGroups)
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
