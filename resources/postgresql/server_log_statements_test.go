package postgresql

import (
	"testing"
)

func TestStatementsAreOmitted(t *testing.T) {
	const kept = "[7] FATAL:  could not bind\n[7] DETAIL:  Permissions should be u=rwx\n"
	log := "[9] STATEMENT:  ALTER ROLE a\n\tPASSWORD 'x'\n[9] DETAIL:  Key (mail)=(a@b) already exists.\n" +
		"[9] ANWEISUNG:  alter role a password 'x'\n" + kept + "[7] DETAIL:  Failed process was running: SELECT 1\n"
	if got := statementLine.ReplaceAllString(log, ""); got != kept {
		t.Errorf("got %q, want %q", got, kept)
	}
}
