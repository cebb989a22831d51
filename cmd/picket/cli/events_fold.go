package cli

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/display"
)

// combineSimilarEvents combines attempts that failed for the same cause into one event, and does the same for identical
// events of many groups.
func combineSimilarEvents(list []control.Event) []control.Event {
	return foldGroupEvents(foldFailedAttempts(list))
}

// foldFailedAttempts keeps all events of the first attempt that failed for a given cause. It drops later
// attempts that failed for the same cause, and appends their count to the first failure. It keeps attempts that
// succeeded or failed for another cause, and any operator actions in between.
func foldFailedAttempts(list []control.Event) (out []control.Event) {
	type series struct {
		first, tries int
		last         time.Time
	}
	var all []*series
	open := map[string]map[string]*series{} // by subject and cause
	attempt := map[string][]int{}           // indexes of the current attempt's events, by subject
	dropped := make([]bool, len(list))
	for i, e := range list {
		subject := cmp.Or(e.Group, e.Kind+" "+e.Node)
		switch s := open[subject][e.Cause]; {
		case e.StartsAttempt():
			attempt[subject] = []int{i}
		case e.EndsFailedAttempt() && s != nil:
			for _, j := range append(attempt[subject], i) {
				dropped[j] = true
			}
			s.tries, s.last, attempt[subject] = s.tries+1, e.Time, nil
		case e.EndsFailedAttempt() && e.Cause != "":
			if open[subject] == nil {
				open[subject] = map[string]*series{}
			}
			all = append(all, &series{first: i, tries: 1})
			open[subject][e.Cause], attempt[subject] = all[len(all)-1], nil
		case e.Code == string(reason.GroupRuns) || e.Kind == "fence":
			open[subject], attempt[subject] = nil, nil
		case e.Kind == "resource" && attempt[subject] != nil:
			attempt[subject] = append(attempt[subject], i)
		}
	}
	list = slices.Clone(list)
	for _, s := range all {
		if s.tries > 1 {
			list[s.first].Text += fmt.Sprintf(" (%d attempts failed this way, the last at %s)", s.tries, s.last.UTC().Format(utcSeconds))
		}
	}
	for i, e := range list {
		if !dropped[i] {
			out = append(out, e)
		}
	}
	return out
}

// batchWindow is the longest interval between consecutive events that foldGroupEvents still combines.
const batchWindow = 10 * time.Second

// foldGroupEvents combines events that have the same cause and affect more than maxSimilarGroups groups at
// about the same time. It keeps the first group's event and appends the names of the other groups to it.
func foldGroupEvents(list []control.Event) (out []control.Event) {
	newest := map[string]int{}          // by cause, the first event of the latest batch
	batches := make([][]int, len(list)) // indexed by the batch's first event
	for i, e := range list {
		if e.Kind == "config" || e.Kind == "operator" || e.Kind == "fence" {
			clear(newest) // Later events result from this one, so they start new batches.
		}
		first, ok := newest[e.Cause]
		if batch := batches[first]; !ok || e.Cause == "" || e.Group == "" || e.Time.Sub(list[batch[len(batch)-1]].Time) > batchWindow ||
			slices.ContainsFunc(batch, func(j int) bool { return list[j].Group == e.Group }) {
			first, newest[e.Cause] = i, i
		}
		batches[first] = append(batches[first], i)
	}
	dropped := make([]bool, len(list))
	for i, e := range list {
		if len(batches[i]) > maxSimilarGroups {
			var others []string
			for _, j := range batches[i][1:] {
				others, dropped[j] = append(others, list[j].Group), true
			}
			e.Text += " (also for " + display.AndMore(others, 3) + ")"
		}
		if !dropped[i] {
			out = append(out, e)
		}
	}
	return out
}
