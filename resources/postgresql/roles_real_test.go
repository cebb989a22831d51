//go:build integration && slow

package postgresql

import (
	"strings"
	"testing"
)

// TestRolesAreRepairedOnlyIfNeeded checks that a start skips the work of createRoles only if nothing is missing.
func TestRolesAreRepairedOnlyIfNeeded(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	password, err := p.a.db.readPassword()
	p.must(err)
	for _, damage := range []string{
		"alter role " + remoteRole + " password 'other'",
		"alter role " + remoteRole + " noreplication",
		"alter role " + localRole + " password 'any'",
		"revoke connect on database postgres from " + remoteRole,
		"revoke execute on function pg_read_binary_file(text) from " + remoteRole,
	} {
		p.a.sql(damage)
		before := p.a.db.hasRoles(p.ctx(), password)
		p.must(p.a.db.createRoles(p.ctx()))
		if after := p.a.db.hasRoles(p.ctx(), password); before || !after {
			t.Errorf("after %q, hasRoles is %t, and %t after the repair", damage, before, after)
		}
	}
}

// TestVerifierIsNotRecorded sets the password of the replication role on a server that records every statement, and then fails to.
func TestVerifierIsNotRecorded(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a := p.a
	a.appendToConf("shared_preload_libraries = 'pg_stat_statements, passwordcheck'\npg_stat_statements.track = all\nlog_statement = all\nlog_min_duration_statement = 0")
	a.restart()
	p.awaitInSync()
	a.sql("create extension pg_stat_statements schema public; alter role " + remoteRole + " password null")
	p.must(a.db.createRoles(p.ctx()))
	for _, view := range []string{"public.pg_stat_statements", "pg_stat_activity"} {
		if got := a.sql("select query from " + view + " where query ~ 'SCRAM.SHA.256[$]'"); got != "" {
			t.Errorf("%s shows %s", view, got)
		}
	}

	p.must(a.db.writePassword(remoteRole)) // passwordcheck rejects that.
	p.mustFailWith(a.db.createRoles(p.ctx()), "user name")
	if log := p.sh("cat " + a.db.logFile()); !strings.Contains(log, "user name") || strings.Contains(log, "SCRAM-SHA-256$") {
		t.Errorf("the log lacks the error, or has the verifier: %s", log)
	}
}
