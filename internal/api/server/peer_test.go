package server

import (
	"testing"
)

// TestUserAndGroupLookup checks the lookup of known and unknown users and groups, and that a name is never
// interpreted as an option of getent.
func TestUserAndGroupLookup(t *testing.T) {
	if got := userName(0); got != "root" {
		t.Errorf("userName(0) = %q, want \"root\"", got)
	}
	if got := userName(4_000_000_000); got != "user" {
		t.Errorf("userName of an unknown uid = %q, want \"user\"", got)
	}
	for _, name := range []string{"--help", "no such group", ""} {
		if gid, err := groupID(name); err == nil {
			t.Errorf("groupID(%q) = %d, want an error", name, gid)
		}
	}
}
