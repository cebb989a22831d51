package operate

import (
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

var groupUnmanage = Verb{
	Kind:      "group-unmanage",
	Object:    "group",
	Operators: true,
	MayExpire: true,
	Line: &Line{
		Parent: "group",
		Use:    "unmanage GROUP [--for TIME]",
		Flags:  forFlag,
		Short:  "Take picket's hands off a group",
		Long: `Nothing of GROUP is started or stopped, whatever fails, until "picket group manage
GROUP", or for a time; it is still watched. It stays its owner's, also if that dies:
nobody takes it over then. A node that loses its lease stops it all the same, and one
whose daemon is stopped ("systemctl stop picket") gives it up.`,
	},
	waits: func(o *outlook, op control.Operation) []wait { return o.untilLeftAlone(ids.Group(op.Group)) },
	Command: func(op control.Operation) (state.Command, string) {
		return state.GroupManage{Group: ids.Group(op.Group), Unmanaged: true, Operator: operatorName(op), For: op.For},
			fmt.Sprintf("group %s is unmanaged%s: picket will not start or stop it while the daemon runs on its node", op.Group, forHowLong(op))
	},
}
