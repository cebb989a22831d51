package unitfiles

// Look is the former name of [NewPlan].
//
// Deprecated: Use [NewPlan] instead.
func Look(root string, self string) (Plan, error) { return NewPlan(root, self) }

// Hides is the former name of [Plan.DescribeOverride].
//
// Deprecated: Use [Plan.DescribeOverride] instead.
func (p Plan) Hides(path string) (string, string) { return p.DescribeOverride(path) }
