package reason_test

import (
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
)

func TestParseResourceError(t *testing.T) {
	for _, c := range []struct{ message, cause, fix string }{
		{"exit status 1", "exit status 1", ""},
		{"/bin/web is not executable on this node: chmod +x /bin/web", "/bin/web is not executable", "chmod +x /bin/web"},
		{"web.service is enabled; run on each node: systemctl disable web.service", "web.service is enabled", "systemctl disable web.service"},
		{"/db has another owner; if it is right, run: install -d /db", "/db has another owner", "if it is right, run install -d /db"},
		{"it failed; it cannot run: chmod +x /bin/web", "it failed; it cannot run", "chmod +x /bin/web"},
	} {
		if cause, fix := reason.ParseResourceError(c.message); cause != c.cause || fix != c.fix {
			t.Errorf("ParseResourceError(%q) = %q, %q, want %q, %q", c.message, cause, fix, c.cause, c.fix)
		}
	}
}
