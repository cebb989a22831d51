package systemd

import "testing"

// TestIsUnitActive checks which states count as running, and that the check changes nothing in systemd.
func TestIsUnitActive(t *testing.T) {
	m := newFakeManager(t, Props{ID: "a.service", ActiveState: "active"}, Props{ID: "b.service", ActiveState: "reloading"},
		Props{ID: "c.service", ActiveState: "activating"}, Props{ID: "d.service", ActiveState: "failed"})
	for name, want := range map[string]bool{"a.service": true, "b.service": true, "c.service": false, "d.service": false,
		"e.service": false} {
		if got, err := isUnitActive(t.Context(), m, name); got != want || err != nil {
			t.Errorf("isUnitActive(%s) = %v, want %v (error: %v)", name, got, want, err)
		}
	}
	if len(m.calls) > 0 {
		t.Errorf("systemd calls = %q, want none", m.calls)
	}
}
