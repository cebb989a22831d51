package main

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// A statusSample is what picket status and picket why reported on a node. The types below repeat the documented
// JSON, because the checkers import no picket code.
type statusSample struct {
	node     string
	from, to int64 // values of check.Now
	statusReport
	// why explains one group or node. It was requested between from and to as well.
	why explanation
}

type statusReport struct {
	State, Leader, Source string
	AsOf                  time.Time `json:"as_of"`
	Quorum                struct{ OK bool }
	Headlines             []statement
	Troubles, Conditions  []statement
	Nodes                 []nodeReport
	Groups                []groupReport
	Lately                []incident
}

// A statement is a headline, or an element of the troubles or conditions in the status.
type statement struct {
	Code, State, Text, Detail, Action, Risky string
	Groups                                   []string
}

type nodeReport struct{ Name, State string }

type groupReport struct{ Name, State, Owner string }

// incident is an outage that has ended.
type incident struct {
	Time   time.Time
	Group  string
	Count  int
	DownMS int64 `json:"down_ms"`
	MostMS int64 `json:"most_ms"`
	// Last has the duration of the newest outage if Count is above 1.
	Last *incident
}

type explanation struct {
	Subject, Source string
	Lines           []explanationLine
}

type explanationLine struct{ Name, Verdict, Text string }

// sampleStatus queries a node for its status and for an explanation of one subject. ok is false if the node is
// off.
func (lc *labCluster) sampleStatus(ctx context.Context, node, subject string) (sample statusSample, ok bool) {
	sample = statusSample{node: node, from: check.Now()}
	out, err := lc.Lab.Run(ctx, node, "sh", "-c", "picket status --json && picket why --json "+subject)
	sample.to = check.Now()
	// A daemon that is not running prints nothing, which leaves the state empty.
	decoder := json.NewDecoder(strings.NewReader(out.Stdout))
	if decoder.Decode(&sample.statusReport) == nil {
		_ = decoder.Decode(&sample.why)
	}
	return sample, err == nil
}

// isCurrent reports whether the sample describes the cluster, as opposed to a local view that the node knows
// may be stale.
func (s statusSample) isCurrent() bool {
	stale := func(c statement) bool { return c.Code == "CATCHING_UP" || c.Code == "STATUS_UNCONFIRMED" }
	return s.State != "no-quorum" && s.Source == "leader" && !slices.ContainsFunc(s.Conditions, stale)
}

// worstState returns the worst state that the sample reports for the service of a group: "down", "unknown",
// "danger" or "".
func (s statusSample) worstState(group string) string {
	for _, state := range []string{"down", "unknown", "danger"} {
		if slices.ContainsFunc(s.Troubles, func(t statement) bool { return t.State == state && slices.Contains(t.Groups, group) }) {
			return state
		}
	}
	return ""
}

func (s statusSample) group(name string) groupReport {
	if i := slices.IndexFunc(s.Groups, func(g groupReport) bool { return g.Name == name }); i >= 0 {
		return s.Groups[i]
	}
	return groupReport{}
}

// summary returns the state and the first headline on one line.
func (s statusSample) summary() string {
	if len(s.Headlines) == 0 {
		return s.State
	}
	h := s.Headlines[0]
	return strings.TrimSuffix(s.State+": "+h.Text+"; "+h.Detail, "; ")
}
