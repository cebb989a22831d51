package reason_test

import (
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
)

func TestParseResourceError(t *testing.T) {
	if cause, fix := reason.ParseResourceError("exit status 1"); cause != "exit status 1" || fix.Exists() {
		t.Errorf("an error without advice is split into %q and %q", cause, fix)
	}
	for _, c := range []struct {
		message, cause string
		fix            reason.Step
	}{
		{"/bin/web is not executable on this node: chmod +x /bin/web", "/bin/web is not executable", reason.Run("on a and b, run", "chmod +x /bin/web")},
		{"web is enabled; run on each node: systemctl disable web", "web is enabled", reason.Run("run on each node", "systemctl disable web")},
		{"/db has another owner; if it is right, run: install -d /db", "/db has another owner", reason.Run("on a and b, if it is right, run", "install -d /db")},
		{"it failed; it cannot run: chmod +x /bin/web", "it failed; it cannot run", reason.Run("on a and b, run", "chmod +x /bin/web")},
		{"web is not installed: install its package", "web is not installed", reason.Do("on a and b, install its package")},
		{"/db has mode 0777 (run: chmod go= /db)", "/db has mode 0777", reason.Run("on a and b, run", "chmod go= /db")},
		{"no such device (the type is unknown: install its module)", "no such device (the type is unknown)", reason.Do("on a and b, install its module")},
	} {
		if cause, fix := reason.ParseResourceError(c.message); cause != c.cause || fix.On("a", "b") != c.fix {
			t.Errorf("ParseResourceError(%q) = %q, %#v, want %q, %#v", c.message, cause, fix.On("a", "b"), c.cause, c.fix)
		}
	}
}
