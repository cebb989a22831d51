package state

import "testing"

func TestRedactRecipientWithLogin(t *testing.T) {
	if got := RedactTargets("program:/bin/tell:https://app:canary@example.org/"); got != "program:/bin/tell:https://app:***@example.org/" {
		t.Errorf("got %q", got)
	}
}
