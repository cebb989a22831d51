package control

import (
	"testing"
)

// TestUserAndGroupLookup: whoever is not in /etc/passwd is asked for as the C library does, and nobody's name is an option of
// getent.
func TestUserAndGroupLookup(t *testing.T) {
	if got := userName(0); got != "root" {
		t.Errorf("uid 0 is %q", got)
	}
	if got := userName(4_000_000_000); got != "user" {
		t.Errorf("nobody is %q", got)
	}
	for _, name := range []string{"--help", "no such group", ""} {
		if gid, err := groupID(name); err == nil {
			t.Errorf("%q is group %d", name, gid)
		}
	}
}
