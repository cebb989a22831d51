package operate

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestCheck checks the usage errors for malformed operations.
func TestCheck(t *testing.T) {
	for _, x := range []struct {
		op   control.Operation
		want string
	}{
		{control.Operation{Kind: "fence-confirm", Node: "n", Confirm: "n", Reason: "cord pulled"}, ""},
		{control.Operation{Kind: "group-unban", Group: "web"}, ""},
		{control.Operation{Kind: "key-rotate"}, ""},
		{control.Operation{}, `operation "" is not known`},
		{control.Operation{Kind: "reboot-all"}, `operation "reboot-all" is not known`},
		{control.Operation{Kind: "fence"}, "operation fence requires the node argument"},
		{control.Operation{Kind: "apply"}, "operation apply requires the text argument"},
		{control.Operation{Kind: "group-move"}, "operation group-move requires the group argument"},
		{control.Operation{Kind: "group-ban", Group: "web"}, "operation group-ban requires a node (--node)"},
		{control.Operation{Kind: "config-rollback"}, "operation config-rollback requires a target revision"},
		{control.Operation{Kind: "fence", Node: "n", For: time.Hour}, "operation fence does not accept --for, which applies only to apply-unconfirmed, token-create, bootstrap-install, web-token, upgrade-postpone, node-standby, node-maintenance, group-move, group-ban, group-unmanage"},
		{control.Operation{Kind: "fence-confirm", Node: "n", Confirm: "m", Reason: "r"},
			"fence confirm requires the node's name a second time: add --confirm n"},
		{control.Operation{Kind: "fence-confirm", Node: "n", Confirm: "n"},
			"fence confirm requires --reason: explain how you know that n is off"},
		{control.Operation{Kind: "watchdog-drill", Node: "n"},
			"a watchdog test resets the machine, so it requires the node's name a second time: add --confirm n"},
		{control.Operation{Kind: "fence", Node: "n\nm"}, "a value in the request contains control characters"},
		{control.Operation{Kind: "fence", Node: "n", Reason: "\x1b[2J"}, "a value in the request contains control characters"},
		{control.Operation{Kind: "fence", Node: strings.Repeat("n", 300)}, "a name in the request is too long"},
		{control.Operation{Kind: "token-create", For: -1}, "invalid duration -1ns: it must be between 0 and 366 days"},
	} {
		err := Check(x.op)
		if (err == nil) != (x.want == "") || err != nil && (err.Text != x.want || err.Class != control.ClassUsage) {
			t.Errorf("%.80v: %v, want %q", x.op, err, x.want)
		}
	}
}

// TestVerbs checks that each kind has one verb, and that each verb has exactly one implementation.
func TestVerbs(t *testing.T) {
	seen := map[string]bool{}
	for _, v := range Verbs() {
		ways := 0
		for _, has := range []bool{v.Command != nil, v.Run != nil, v.RunHere != nil} {
			if has {
				ways++
			}
		}
		if v.Kind == "" || seen[v.Kind] || ways != 1 {
			t.Errorf("verb %q: duplicate = %t, %d handlers; want a unique, non-empty kind with one handler", v.Kind, seen[v.Kind], ways)
		}
		seen[v.Kind] = true
	}
}
