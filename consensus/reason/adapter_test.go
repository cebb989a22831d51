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

func TestMaskRunDetails(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"10:01:02 [emerg] 81#81: bind() failed", "10:01:07 [emerg] 1502#1502: bind() failed", true},
		{"[ALERT] (8112) : cannot bind", "[ALERT] (977) : cannot bind", true},
		{"81:M 10:01:02.123 # out of memory", "1502:M 10:01:07.456 # out of memory", true},
		{"the process with PID 81 has exited", "the process with PID 1502 has exited", true},
		{"pid=81 has exited", "pid=1502 has exited", true},
		{"exit status 1", "exit status 2", false},
		{"cannot bind 10.0.0.1:80", "cannot bind 10.0.0.1:443", false},
	} {
		if same := reason.MaskRunDetails(c.a) == reason.MaskRunDetails(c.b); same != c.same {
			t.Errorf("%q and %q count as the same error: %v, want %v", c.a, c.b, same, c.same)
		}
	}
}
