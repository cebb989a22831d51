package core

import (
	"sort"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// reports are the commands that this node wants in the log, each repeated until its effect shows in the state.
type reports struct {
	*shared
	list map[string]*report
}

type report struct {
	cmd  state.Command
	of   time.Duration // when what it tells of began
	sent time.Duration
	ever bool
}

func newReports(s *shared) *reports { return &reports{s, map[string]*report{}} }

// say wants a command in the log. A report of the same key that is not settled yet stands: it says the
// same thing, and the newest incarnation is put in when it is sent.
func (r *reports) say(key string, cmd state.Command) {
	if _, ok := r.list[key]; !ok {
		r.list[key] = &report{cmd: cmd, of: r.now}
	}
}

// sayOf is say for what began at some moment before.
func (r *reports) sayOf(key string, at time.Duration, cmd state.Command) {
	r.say(key, cmd)
	r.list[key].of = at
}

// correct is say for what may have changed since it was first said.
func (r *reports) correct(key string, cmd state.Command) {
	r.say(key, cmd)
	r.list[key].cmd = cmd
}

// open is the command of a report that is not settled yet, nil for none.
func (r *reports) open(key string) state.Command {
	if rep := r.list[key]; rep != nil {
		return rep.cmd
	}
	return nil
}

func (r *reports) drop(key string) { delete(r.list, key) }

// anew has everything said at once to a new leader.
func (r *reports) anew() {
	for _, rep := range r.list {
		rep.ever = false
	}
}

// step sends every report that is due to the leader, in order of their keys, and forgets those whose effect is there.
// A report that is delayed waits for another one. asNow puts into a command what is so by now, that long after what it tells of.
func (r *reports) step(delayed, settled func(state.Command) bool, asNow func(state.Command, time.Duration) state.Command) {
	var keys []string
	for k := range r.list {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	for _, k := range keys {
		rep := r.list[k]
		if settled(rep.cmd) {
			delete(r.list, k)
			continue
		}
		if r.leader == "" || delayed(rep.cmd) || (rep.ever && !r.passed(rep.sent, r.timing.Retry)) {
			continue
		}
		b, err := state.Encode(state.Entry{Cmd: asNow(rep.cmd, r.now-rep.of)})
		if err != nil {
			delete(r.list, k) // cannot happen: reports are built here from bounded parts
			continue
		}
		rep.sent, rep.ever = r.now, true
		if state.Author(rep.cmd) != "" && !r.st.FormatEnabled(9) && !r.leads() {
			r.do(ReportByCall{r.leader, b})
			continue
		}
		r.do(Send{r.leader, Message{Report: &Report{b}}})
	}
}
