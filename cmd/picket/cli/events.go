package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

func (r *runner) eventsCommand() *cobra.Command {
	var asJSON, follow, all bool
	var since string
	c := &cobra.Command{
		Use:     "events [--since WHEN] [--follow] [--all] [--json]",
		GroupID: "look",
		Short:   "Show or follow the cluster's events",
		Long: `Shows the cluster's events, oldest first, including those from before this daemon started and
from while this node was down. Times are printed in UTC. A time that you specify without a zone
is in this machine's time zone. Unless you use --all, attempts that fail for the same reason
are combined into one line, as are identical events for several groups.`,
		Example: "  picket events --since yesterday\n  picket events --since 03:00\n  picket events --since 2h --follow",
		Args:    exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			show := func(e control.Event) error {
				if !asJSON {
					r.printText(renderEvent(e))
					return nil
				}
				b, err := json.Marshal(e)
				if err == nil {
					r.printText(string(b))
				}
				return err
			}
			seq, from, err := parseSince(since, r.now())
			if err != nil {
				return err
			}
			if folded := !asJSON && !all; folded || !from.IsZero() {
				err = r.showSortedEvents(cmd.Context(), seq, from, follow, folded, show)
			} else {
				err = r.client().Events(cmd.Context(), seq, follow, show)
			}
			if follow && cmd.Context().Err() != nil {
				return nil // An interrupt is the normal way to end --follow.
			}
			return err
		}),
	}
	c.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events until interrupted")
	c.Flags().BoolVar(&all, "all", false, "print every event on its own line, without combining similar ones")
	c.Flags().StringVar(&since, "since", "", "show events since `WHEN`: yesterday, 2h, 03:00, 2026-12-20, or after a sequence number")
	c.Flags().BoolVar(&asJSON, "json", false, "print one JSON object per line (a stable format to which fields are only added)")
	return c
}

// parseSince parses the value of --since, which is either the sequence number of an event or a time.
func parseSince(s string, now time.Time) (seq uint64, from time.Time, err error) {
	if s == "" {
		return 0, from, nil
	}
	if seq, err = strconv.ParseUint(s, 10, 64); err == nil {
		return seq, from, nil
	}
	from, err = parseTime(s, now)
	return 0, from, err
}

// showSortedEvents calls show for each event that follows sequence number seq and is not before from. It sorts
// the events by time, because this node may have learned of some of them late, and combines similar ones if
// folded is set. If follow is set, it then shows new events as they arrive.
func (r *runner) showSortedEvents(ctx context.Context, seq uint64, from time.Time, follow, folded bool, show func(control.Event) error) error {
	var list []control.Event
	if err := r.client().Events(ctx, seq, false, func(e control.Event) error {
		if seq = max(seq, e.Seq); !e.Time.Before(from) {
			list = append(list, e)
		}
		return nil
	}); err != nil {
		return err
	}
	slices.SortStableFunc(list, func(a, b control.Event) int { return a.Time.Compare(b.Time) })
	if folded {
		list = combineSimilarEvents(list)
	}
	for _, e := range list {
		if err := show(e); err != nil {
			return err
		}
	}
	switch {
	case follow:
		return r.client().Events(ctx, seq, true, func(e control.Event) error {
			if e.Seq == 0 { // The event predates this daemon and has already been shown.
				return nil
			}
			return show(e)
		})
	case len(list) == 0 && !from.IsZero():
		r.notef("no events since %s", from.Format("2006-01-02 15:04 MST"))
	}
	return nil
}

func renderEvent(e control.Event) string {
	where := e.Node
	if e.Group != "" {
		where = strings.Trim(e.Node+"/"+e.Group, "/")
	}
	text := map[bool]string{true: "(shadow) "}[e.Shadow] + display.Line(e.Text)
	if e.Code != "" {
		text += " " + bracketReasonCode(e.Code)
	}
	switch reason.Code(e.Code).Severity() {
	case reason.Critical:
		text = markAsCritical(text)
	case reason.Warning:
		text = markAsWarning(text)
	}
	return fmt.Sprintf("%s  %-8s  %-12s  %s", faint(e.Time.UTC().Format(utcMillis)), orDash(e.Kind),
		orDash(where), text)
}

// timeLayouts lists the accepted time formats, beginning with those that include a date. A time without a zone
// is local time.
var timeLayouts = []string{time.RFC3339, "2006-01-02 15:04:05 MST", "2006-01-02T15:04:05", "2006-01-02T15:04",
	"2006-01-02 15:04:05", "2006-01-02 15:04", "2006-01-02", "2.1.2006 15:04", "2.1.2006", "15:04:05", "15:04"}

// relativeTimePattern matches a duration that may include weeks and days, which time.ParseDuration does not
// support.
var relativeTimePattern = lazyregexp.New(`^(?:(\d{1,3})w)?(?:(\d{1,4})d)?((?:\d{1,6}(?:h|m|s|min))*)$`)

// parseTime parses a time in the past, such as "yesterday", "2h", "3d", "03:00", "2026-12-20", "2026-12-20
// 03:00", or an RFC 3339 timestamp copied from an event.
func parseTime(s string, now time.Time) (time.Time, error) {
	text := strings.Join(strings.Fields(s), " ")
	midnight := func(days int) time.Time {
		y, m, d := now.Date()
		return time.Date(y, m, d-days, 0, 0, 0, 0, now.Location())
	}
	switch strings.ToLower(text) {
	case "today":
		return midnight(0), nil
	case "yesterday":
		return midnight(1), nil
	}
	short := strings.ReplaceAll(strings.TrimPrefix(strings.TrimSuffix(strings.ToLower(text), " ago"), "-"), " ", "")
	if m := relativeTimePattern.FindStringSubmatch(short); m != nil && short != "" {
		weeks, _ := strconv.Atoi(m[1])
		days, _ := strconv.Atoi(m[2])
		d, err := time.ParseDuration("0s" + strings.ReplaceAll(m[3], "min", "m"))
		if err == nil {
			return now.AddDate(0, 0, -7*weeks-days).Add(-d), nil
		}
	}
	for _, layout := range timeLayouts {
		t, err := time.ParseInLocation(layout, text, now.Location())
		if err != nil {
			continue
		}
		if t.Year() == 0 { // A time without a date means today, or yesterday if today's would be in the future.
			day := midnight(0)
			t = time.Date(day.Year(), day.Month(), day.Day(), t.Hour(), t.Minute(), t.Second(), 0, now.Location())
			if t.After(now) {
				t = t.AddDate(0, 0, -1)
			}
		}
		if t.After(now) {
			return t, control.Usage("'%s' is in the future: the current time is %s", display.Truncate(s, 40),
				now.Format("2006-01-02 15:04 MST"))
		}
		return t, nil
	}
	return time.Time{}, control.Usage("invalid time '%s': use a value such as yesterday, 2h, 3d, 03:00, 2026-12-20 or \"2026-12-20 03:00\"",
		display.Truncate(s, 40))
}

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
