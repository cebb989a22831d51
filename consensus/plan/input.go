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

// InputFormat is the format version of a saved decision.
const InputFormat = 1

// MaxInput is the maximum size in bytes of a saved decision that is read.
const MaxInput = 64 << 20

// Input is a saved decision: the state and facts that a leader decided on, and the resulting plan. It is
// sufficient to replay the decision on any machine, because Decide reads no clock and takes all ages from the
// facts.
type Input struct {
	Format int `json:"format"`
	// Version is the picket version that made the decision. Node is the leader, and Term is its Raft term.
	Version string   `json:"version"`
	Node    ids.Node `json:"node"`
	Term    uint64   `json:"term"`
	// At is the leader's wall-clock time in Unix milliseconds. It is for display only.
	At int64 `json:"at"`
	// Missed is the number of earlier decisions of the same process that could not be saved.
	Missed int `json:"missed,omitempty"`
	// State is the state that the leader had applied, without the parts that do not affect the plan: join
	// tokens, keys, notes, alerts and the texts of the cluster configuration.
	State state.State `json:"state"`
	Facts Facts       `json:"facts"`
	// Decided is the original plan, as the lines that Render produced.
	Decided []string `json:"decided"`
	// Refused describes an entry that the leader did not propose after this decision because it would have
	// violated an invariant.
	Refused string `json:"refused,omitempty"`
}

// NewInput returns the Input for saving plan p, which was decided from s and f. The caller fills in the
// version, node, term and time.
func NewInput(s state.State, f Facts, p Plan) Input {
	s.Tokens = nil
	s.Notes = nil
	s.History = nil
	s.Keys = state.KeyRing{}
	s.Alerts, s.Config.Alerts = state.Alerts{}, nil
	s.Config.Source = ""
	if s.Confirmation != nil {
		p := *s.Confirmation
		p.Previous.Source, p.Previous.Alerts = "", nil
		s.Confirmation = &p
	}
	return Input{Format: InputFormat, State: s, Facts: f, Decided: renderLines(p)}
}

// EncodeInput encodes a saved decision as one JSON object.
func EncodeInput(in Input) ([]byte, error) {
	b, err := json.MarshalIndent(in, "", " ")
	if err != nil {
		return nil, fmt.Errorf("encode decision input: %w", err)
	}
	return append(b, '\n'), nil
}

// DecodeInput decodes and validates the output of EncodeInput. Unknown fields are an error, because a field
// from a newer version may have affected the decision and a replay would ignore it.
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

// validate rejects a state that no Raft log could have produced, because the planner relies on the invariants
// that state.Apply maintains.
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

// Equivalent reports whether two plans have the same operation keys, and the same states and reason codes for
// all nodes, groups, verdicts and conditions. It ignores the arguments of reasons, such as ages.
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

// Render formats a plan with one line for each operation, node, group, verdict and condition, including their
// reasons. Saved decisions and the golden test files use this format.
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
