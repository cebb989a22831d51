package control

import "testing"

func TestDecodeAnswer(t *testing.T) {
	for _, c := range []struct {
		op      Operation
		answer  string
		changed bool
	}{
		{Operation{Kind: "group-stop"}, `{"changed":true}`, true},
		{Operation{Kind: "web-revoke"}, `{"changed":false}`, false},
		// Older versions do not send the field.
		{Operation{Kind: "group-stop"}, `{"index":7}`, true},
		{Operation{Kind: "group-stop"}, `{"text":"nothing to change: group web is already set to stop","index":7}`, false},
		{Operation{Kind: "group-move"}, `{"text":"nothing to do"}`, false},
		{Operation{Kind: "upgrade-finalize"}, `{}`, false},
		{Operation{Kind: "reload"}, `{}`, true},
		{Operation{Kind: "token-list"}, `{}`, false},
		{Operation{Kind: "apply"}, `{"text":"nothing to change: this file is in force already","revision":7}`, false},
		{Operation{Kind: "apply-check"}, `{"text":"nothing to change: this file is in force already"}`, false},
		{Operation{Kind: "apply-check"}, `{"text":"the file is valid"}`, true},
		{Operation{Kind: "config-rollback", DryRun: true}, `{"text":"the file is valid"}`, true},
	} {
		if a, err := DecodeAnswer([]byte(c.answer), c.op); err != nil || a.Changed != c.changed {
			t.Errorf("%s: DecodeAnswer(%s) = %+v, %v; want changed %t", c.op.Kind, c.answer, a, err, c.changed)
		}
	}
}
