package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
)

// IsOperatorClearable reports whether operatorClearableCodes contains code.
func IsOperatorClearable(code reason.Code) bool { return slices.Contains(operatorClearableCodes, code) }
