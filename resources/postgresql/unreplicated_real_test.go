//go:build integration && slow

package postgresql

import (
	"strings"
	"testing"
)

// assertSwitchoverLoss checks what the primary answers at once, and waits until it reports the same.
func (m *testNode) assertSwitchoverLoss(want string) {
	m.p.Helper()
	matches := func(got string) bool { return strings.Contains(got, want) && (want != "" || got == "") }
	out, _, err := m.db.Answer(m.p.ctx(), "", []string{RequestSwitchoverLoss, ""})
	m.p.must(err)
	if got, err := decodeJSON[string]([]byte(out)); err != nil || !matches(got) {
		m.p.Fatalf("a switchover loses %s, want %q", out, want)
	}
	m.p.tendUntil("the report is "+want, func() bool { return matches(m.tend().Unreplicated) })
}

// TestSwitchoverLoss checks which objects count as data that a switchover would lose.
func TestSwitchoverLoss(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a := p.a
	a.sql("create unlogged table public.u (id serial primary key, note text)")
	a.sql("select pg_create_physical_replication_slot('passing', true, true)")
	a.assertSwitchoverLoss("")
	a.sql("insert into public.u (note) values ('x')")
	a.assertSwitchoverLoss("the rows of unlogged tables")
	a.sql("truncate public.u")
	a.sql("checkpoint")
	a.assertSwitchoverLoss("")
	a.sql("select pg_create_physical_replication_slot('barman', true)")
	a.assertSwitchoverLoss("the replication slots barman")
	if got := p.b.tend().Unreplicated; got != "" {
		p.Errorf("the standby reports %q", got)
	}
	p.switchOver(a, p.b)
	if got := a.tend().Unreplicated; got != "" {
		p.Errorf("the former primary reports %q", got)
	}
}
