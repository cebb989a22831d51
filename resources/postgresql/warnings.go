package postgresql

import (
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

const (
	// A file system is almost full when its free space is less than both lowSpaceBytes and 1/lowSpaceDivisor of
	// its size.
	lowSpaceBytes, lowSpaceDivisor = 1 << 30, 20
	// maxReplayBacklog is the amount of WAL, in bytes, that a standby may have received but not replayed before
	// it causes a warning.
	maxReplayBacklog = 1 << 30

	warnReplayPaused = "WAL replay is paused, so a failover would first have to replay the backlog; to resume it, run: " +
		"select pg_wal_replay_resume()"
	warnDiskFull = "the file system of the data directory is almost full, and PostgreSQL shuts down when it cannot write WAL"
)

var warnReplayBacklog = "the standby has more than " + state.FormatBytes(maxReplayBacklog) +
	" of WAL to replay, which would delay a failover"

// replicaWarnings returns the warnings for a working replica, or "" if there are none. size and free describe
// the file system of the data directory. A warning that appears in previous is cleared only when its value is
// better than the threshold by a factor of two, so that a value near the threshold does not flood the Raft log.
func replicaWarnings(previous string, st serverStatus, size, free int64, missingLocales []string) string {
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
	if len(missingLocales) > 0 {
		all = append(all, "clients cannot connect to some databases, because this node lacks the locale "+strings.Join(missingLocales, ", ")+
			"; install it and restart the server")
	}
	return strings.Join(all, "; ")
}
