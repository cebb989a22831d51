package postgresql

import (
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

const (
	// A file system is almost full below a twentieth of its size, and not before lowSpaceBytes is left.
	lowSpaceBytes, lowSpaceDivisor = 1 << 30, 20
	// maxReplayBacklog is how much WAL a standby may have received and not replayed.
	maxReplayBacklog = 1 << 30

	warnReplayPaused = "WAL replay is paused, so a failover would first have to replay the backlog; to resume it, run: " +
		"select pg_wal_replay_resume()"
	warnDiskFull = "the file system of the data directory is almost full, and PostgreSQL shuts down when it cannot write WAL"
)

var warnReplayBacklog = "the standby has more than " + state.FormatBytes(maxReplayBacklog) + " of WAL to replay, which would delay a failover"

// replicaWarnings says what will go wrong with a copy that works; "" for nothing. What was said before ends only at half of
// its cause, so that a number near its limit does not fill the log.
func replicaWarnings(previous string, st serverStatus, size, free int64) string {
	hysteresis := func(why string) int64 {
		if strings.Contains(previous, why) {
			return 2
		}
		return 1
	}
	var all []string
	if free < min(lowSpaceBytes, size/lowSpaceDivisor)*hysteresis(warnDiskFull) {
		all = append(all, warnDiskFull)
	}
	switch {
	case st.paused:
		all = append(all, warnReplayPaused)
	case (st.received-st.replayed)*hysteresis(warnReplayBacklog) > maxReplayBacklog:
		all = append(all, warnReplayBacklog)
	}
	return strings.Join(all, "; ")
}
