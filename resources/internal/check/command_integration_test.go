//go:build integration

package check

import (
	"os"
	"os/user"
	"testing"

	"github.com/picket-ha/picket/resources/internal/proctest"
)

func TestCommandUser(t *testing.T) {
	proctest.SkipUnlessInstalled(t, "setpriv")
	nobody, err := user.Lookup("nobody")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("needs root and the user nobody")
	}
	for spec, gid := range map[string]string{"nobody": nobody.Gid, "nobody:root": "0"} {
		o := commandOptions{User: spec, Shell: `test "$(id -u):$(id -g):$HOME" = ` + nobody.Uid + ":" + gid + ":" + nobody.HomeDir}
		if err := newCommandProber(t, o).probe(t.Context(), ampleTime); err != nil {
			t.Errorf("as %s: %v", spec, err)
		}
	}
}
