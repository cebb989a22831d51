package postgresql

import (
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

const (
	// A file system is almost full below a twentieth of its size, and not before leastRoom is left.
	leastRoom, leastPart = 1 << 30, 20
	// mostBacklog is how much WAL a standby may have received and not replayed.
	mostBacklog = 1 << 30

	whyPaused = "WAL replay is paused, so a failover would first have to replay the backlog; to resume it, run: " +
		"select pg_wal_replay_resume()"
	whyFull = "the file system of the data directory is almost full, and PostgreSQL shuts down when it cannot write WAL"
)

var whyBacklog = "the standby has more than " + state.FormatBytes(mostBacklog) + " of WAL to replay, which would delay a failover"

// ailments says what will go wrong with a copy that works; "" for nothing. What was said before ends only at half of
// its cause, so that a number near its limit does not fill the log.
func ailments(before string, st status, size, free int64) string {
	slack := func(why string) int64 {
		if strings.Contains(before, why) {
			return 2
		}
		return 1
	}
	var all []string
	if free < min(leastRoom, size/leastPart)*slack(whyFull) {
		all = append(all, whyFull)
	}
	switch {
	case st.paused:
		all = append(all, whyPaused)
	case (st.received-st.replayed)*slack(whyBacklog) > mostBacklog:
		all = append(all, whyBacklog)
	}
	return strings.Join(all, "; ")
}
