//go:build integration && slow

package postgresql

import "testing"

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
