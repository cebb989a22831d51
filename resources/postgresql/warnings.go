package postgresql

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

const (
	// maxReplayBacklog is the amount of WAL, in bytes, that a standby may have received but not replayed before
	// it causes a warning.
	maxReplayBacklog = 1 << 30

	warnReplayPaused = "WAL replay is paused, so a failover would first have to replay the backlog; to resume it, run: " +
		"select pg_wal_replay_resume()"
)

var warnReplayBacklog = "the standby has more than " + state.FormatBytes(maxReplayBacklog) +
	" of WAL to replay, which would delay a failover"

// warnings lists what is wrong with a replica that still works. A failover prefers a replica that has none.
type warnings struct {
	fullVolumes                             []volume
	replayPaused, replayBacklog, lacksSlots bool
	missingLocales                          []string
	// hang describes a standby that has ceased to respond.
	hang string
	// lacksAddress is an address on which a standby should listen, but does not.
	lacksAddress string
}

// update returns the warnings after a poll.
func (w warnings) update(st serverStatus, volumes []volume) warnings {
	before := w.fullVolumes
	w.fullVolumes = slices.DeleteFunc(slices.Clone(volumes), func(v volume) bool {
		return !v.isAlmostFull(slices.ContainsFunc(w.fullVolumes, func(o volume) bool { return o.dir == v.dir }))
	})
	for i, v := range w.fullVolumes {
		wasFull := slices.ContainsFunc(before, func(o volume) bool { return o.dir == v.dir && o.isFull })
		w.fullVolumes[i].isFull = v.failsWrites() || wasFull && v.free < recoveredDiskBytes
	}
	w.replayPaused = st.paused
	w.replayBacklog = !st.paused && (st.received-st.replayed)*hysteresis(w.replayBacklog) > maxReplayBacklog
	return w
}

// hysteresis returns the factor by which a value must be better than its threshold. A value near the threshold would
// otherwise flood the Raft log.
func hysteresis(isWarning bool) int64 {
	if isWarning {
		return 2
	}
	return 1
}

// String describes the warnings, or returns "" if there are none.
func (w warnings) String() string {
	var all []string
	add := func(applies bool, text string) {
		if applies {
			all = append(all, text)
		}
	}
	add(w.hang != "", w.hang)
	for _, v := range w.fullVolumes {
		all = append(all, v.describeFull())
	}
	add(w.replayPaused, warnReplayPaused)
	add(w.replayBacklog, warnReplayBacklog)
	add(len(w.missingLocales) > 0, "clients cannot connect to some databases, because this node lacks the locale "+
		strings.Join(w.missingLocales, ", ")+"; install it and restart the server")
	add(w.lacksAddress != "", "the server does not listen on "+w.lacksAddress+"; set the sysctl ip_nonlocal_bind to 1 and restart it")
	add(w.lacksSlots, "the standby has not synchronized all failover slots yet")
	return strings.Join(all, "; ")
}
