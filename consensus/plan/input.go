package plan

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// InputFormat is the format of a saved decision input.
const InputFormat = 1

// MaxInput is the largest saved input that is read, in bytes.
const MaxInput = 64 << 20

// Input is one decision of a leader: what it was made from, and what came of it. Nothing else is needed to
// make it again, anywhere: Decide knows no clock but the ages among the facts.
type Input struct {
	Format int `json:"format"`
	// Version is the product version that decided; Node the leader, of that raft term.
	Version string   `json:"version"`
	Node    ids.Node `json:"node"`
	Term    uint64   `json:"term"`
	// At is the leader's wall clock (ms since 1970); for display only.
	At int64 `json:"at"`
	// Missed counts the decisions before this one, of the same process, that could not be saved.
	Missed int `json:"missed,omitempty"`
	// State is what the leader had applied, without what decides nothing here: join tokens, keys, notes, alerts and
	// the texts of the cluster file.
	State state.State `json:"state"`
	Facts Facts       `json:"facts"`
	// Decided is the plan as it was then, in the lines of Render.
	Decided []string `json:"decided"`
	// Refused is an entry that the leader did not write after this decision, since it would break an invariant.
	Refused string `json:"refused,omitempty"`
}

// NewInput makes an input to be saved of a decision.
func NewInput(s state.State, f Facts, p Plan) Input {
	s.Tokens = nil
	s.Notes = nil
	s.History = nil
	s.Keys = state.KeyRing{}
	s.Alerts, s.Config.Alerts = state.Alerts{}, nil
	s.Config.Source = ""
	return Input{Format: InputFormat, State: s, Facts: f, Decided: renderLines(p)}
}

// EncodeInput renders an input as one JSON object.
func EncodeInput(in Input) ([]byte, error) {
	b, err := json.MarshalIndent(in, "", " ")
	if err != nil {
		return nil, fmt.Errorf("encode decision input: %w", err)
	}
	return append(b, '\n'), nil
}

// DecodeInput reads what EncodeInput wrote. One of a version that says more than this one knows is an error:
// what decided there would be left out here.
func DecodeInput(b []byte) (Input, error) {
	var head struct {
		Format  int    `json:"format"`
		Version string `json:"version"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return Input{}, fmt.Errorf("decode decision input: %w", err)
	}
	if head.Format != InputFormat {
		return Input{}, fmt.Errorf("decode decision input: format %d, written by version %q, is not supported; this version reads format %d", head.Format, head.Version, InputFormat)
	}
	var in Input
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&in); err != nil {
		return Input{}, fmt.Errorf("decode decision input of version %q: %w", head.Version, err)
	}
	if _, err := d.Token(); err != io.EOF {
		return Input{}, fmt.Errorf("decode decision input: unexpected data after the end of the input")
	}
	return in, in.validate()
}

// validate refuses a state that no log can have made: the planner relies on what Apply keeps.
func (in Input) validate() error {
	for _, v := range state.Check(in.State) {
		return fmt.Errorf("decode decision input: the state violates invariant %s: %s", v.Rule, v.Text)
	}
	if !slices.IsSortedFunc(in.State.Nodes, func(a, b state.Node) int { return strings.Compare(string(a.Name), string(b.Name)) }) ||
		!slices.IsSortedFunc(in.State.Groups, func(a, b state.Group) int { return strings.Compare(string(a.Name), string(b.Name)) }) {
		return fmt.Errorf("decode decision input: the nodes or groups are not sorted")
	}
	for _, f := range in.State.Fences {
		if (f.Confirmed == 0) != (f.Evidence == nil) {
			return fmt.Errorf("decode decision input: fence %d is closed without evidence, or open with it", f.ID)
		}
		for _, a := range f.Attempts {
			if (a.End == 0) != (a.Report == nil) {
				return fmt.Errorf("decode decision input: attempt %d of fence %d has ended without a report, or has a report but has not ended", a.N, f.ID)
			}
		}
	}
	return nil
}

// Equivalent reports whether two plans differ in numbers only, such as ages: the same things to be done, and the
// same verdicts on everything.
func (p Plan) Equivalent(q Plan) bool {
	return slices.EqualFunc(p.Ops, q.Ops, func(a, b Op) bool { return a.Key == b.Key }) &&
		slices.EqualFunc(p.Nodes, q.Nodes, func(a, b NodeView) bool {
			return a.Name == b.Name && a.State == b.State && a.Reason.Code == b.Reason.Code
		}) &&
		slices.EqualFunc(p.Groups, q.Groups, func(a, b GroupView) bool {
			return a.Name == b.Name && a.State == b.State && a.Reason.Code == b.Reason.Code &&
				slices.EqualFunc(a.Nodes, b.Nodes, func(x, y Verdict) bool { return x.Node == y.Node && x.Is == y.Is && x.Reason.Code == y.Reason.Code })
		}) &&
		slices.EqualFunc(p.Conditions, q.Conditions, func(a, b Condition) bool { return a.Subject == b.Subject && a.Reason.Code == b.Reason.Code })
}

func renderLines(p Plan) []string { return strings.Split(strings.TrimSuffix(Render(p), "\n"), "\n") }

// Render shows a plan, one line for each thing to do, node, group, verdict and condition, each with its
// reason: the form of the golden stories and of saved inputs.
func Render(p Plan) string {
	var b strings.Builder
	for _, op := range p.Ops {
		fmt.Fprintf(&b, "do %s: %s\n", op.Key, state.DescribePlanned(op.Cmd))
	}
	for _, n := range p.Nodes {
		fmt.Fprintf(&b, "node %s %s", n.Name, n.State)
		if !n.Reason.IsZero() {
			fmt.Fprintf(&b, " [%s]", n.Reason)
		}
		b.WriteString("\n")
	}
	for _, g := range p.Groups {
		fmt.Fprintf(&b, "group %s %s [%s]\n", g.Name, g.State, g.Reason)
		for _, v := range g.Nodes {
			fmt.Fprintf(&b, "  %s %s [%s]\n", v.Node, v.Is, v.Reason)
		}
	}
	for _, c := range p.Conditions {
		fmt.Fprintf(&b, "condition %s [%s]\n", c.Subject, c.Reason)
	}
	return b.String()
}
