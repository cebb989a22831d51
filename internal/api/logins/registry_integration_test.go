//go:build integration

package logins

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
)

// TestLoginEndsWithGroupMembership checks that a login ends when its creator leaves the operators group or is
// deleted. The test mounts a private user database and edits it as gpasswd and userdel would.
func TestLoginEndsWithGroupMembership(t *testing.T) {
	if !testns.ReexecTest(t, unix.CLONE_NEWNS) {
		return
	}
	dir := t.TempDir()
	writeUserDB := func(members string, users ...string) {
		t.Helper()
		passwd := "root:x:0:0::/root:/bin/sh\n"
		for _, u := range users {
			passwd += u + ":100::/:/bin/sh\n"
		}
		err := errors.Join(os.WriteFile(filepath.Join(dir, "passwd"), []byte(passwd), 0o644),
			os.WriteFile(filepath.Join(dir, "group"), []byte("root:x:0:\nusers:x:100:\noncall:x:900:"+members+"\n"), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
	both := []string{"alice:x:1000", "bob:x:1001"}
	writeUserDB("alice,bob", both...)
	for _, name := range []string{"passwd", "group"} {
		if err := unix.Mount(filepath.Join(dir, name), "/etc/"+name, "", unix.MS_BIND, ""); err != nil {
			t.Fatal(err)
		}
	}
	c, n1, n2, n3 := newTestCluster(t)
	n3.Operators = "root" // Neither alice nor bob is an operator on n3.
	poll := func(at ...*Registry) {
		for _, r := range at {
			r.endLoginsOfFormerOperators(t.Context())
			r.syncWithPeers(t.Context())
		}
	}
	ofAlice, ofBob, ofRoot := c.login(n1, alice, 8*time.Hour), c.login(n1, bob, 9*time.Hour), c.login(n1, root, 10*time.Hour)
	c.checkEvents("n3", "created by alice(uid 1000) on n1", "created by bob", "created by root")
	poll(n1, n2, n3)
	c.checkAdmitted(ofAlice, true, n1, n2, n3)

	writeUserDB("bob", both...)
	path := os.Getenv("PATH")
	t.Setenv("PATH", dir) // Make the user lookup fail.
	poll(n1)
	c.checkAdmitted(ofAlice, true, n1)
	t.Setenv("PATH", path)
	poll(n1)
	c.checkAdmitted(ofAlice, false, n1, n2, n3)
	c.checkAdmitted(ofBob, true, n1, n2, n3)
	c.checkEvents("n3", "has ended: alice is no longer a member of the Unix group oncall on n1")

	late := c.login(n1, alice, 8*time.Hour) // as if from a shell that still has the group
	if !late.Until.Equal(c.now.Add(maxUnwatchedTTL)) {
		t.Errorf("the login of a user outside the Unix group expires at %v, want after maxUnwatchedTTL", late.Until)
	}
	if _, err := n2.Revoke(t.Context(), alice, late.ID); err != nil {
		t.Errorf("an operator could not revoke her own login: %v", err)
	}

	c.calls["n1"] = nil
	poll(n2, n3)
	c.checkAdmitted(ofBob, true, n2, n3)
	writeUserDB("bob", both[0])
	poll(c.start("n2"))
	c.checkAdmitted(ofBob, false, n3)
	c.checkAdmitted(ofRoot, true, n3)
}
