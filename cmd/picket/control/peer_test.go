package control

import (
	"testing"
)

// TestUserAndGroupLookup checks the lookup of known and unknown users and groups, and that a name is never
// interpreted as an option of getent.
func TestUserAndGroupLookup(t *testing.T) {
	if got := userName(0); got != "root" {
		t.Errorf("uid 0 is %q", got)
	}
	if got := userName(4_000_000_000); got != "user" {
		t.Errorf("an unknown uid is %q", got)
	}
	for _, name := range []string{"--help", "no such group", ""} {
		if gid, err := groupID(name); err == nil {
			t.Errorf("%q is group %d", name, gid)
		}
	}
}
