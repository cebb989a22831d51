package cli

import (
	"bytes"
	"context"
	"strings"
	"testing"
)

// TestImportExitCodes checks that the exit code is 0 only if the result can replace the original configuration,
// and that the result is printed in every case.
func TestImportExitCodes(t *testing.T) {
	const web = "node a\nnode b\nprimitive web systemd:nginx\n"
	for _, c := range []struct {
		name, text string
		code       int
		said       string
	}{
		{"all is kept", web, 0, "can be applied"},
		{"stopped", web + "primitive old systemd:old meta target-role=Stopped", 0, "stays stopped"},
		{"a wish", web + "primitive db systemd:db\ncolocation c 50: web db", 0, "no optional constraints"},
		{"runs nowhere", web + "primitive t systemd:backup.timer", 1, "Missing from the cluster configuration:"},
		{"a primary stays one", web + "primitive db redis\nms dbs db", 0, "maintenance-mode --update true'. Then, on every node"},
		{"PostgreSQL", web + "primitive db pgsql params pgdata=/var/lib/postgresql/15/main\nms dbs db", 0, "added by pgsql RA"},
		{"replicated, and left out", web + "primitive db galera\nms dbs db", 6, "keep Pacemaker running"},
		{"replicated, and not started", web + "primitive db redis\nms dbs db meta is-managed=false", 6, "keep Pacemaker running"},
		{"left out, and did not run", web + "primitive db galera\nms dbs db meta target-role=Stopped", 0, "can be applied"},
		{"DRBD has no name", web + "primitive f Filesystem params device=/dev/drbd0 directory=/x", 6, "'drbd: RESOURCE'"},
		{"a ban is lost", web + "location l web rule -inf: not_defined healthy", 1, "do not continue until"},
		{"a value is missing", web + "primitive ip IPaddr2 params ip=10.0.0.7", 1, "is incomplete"},
	} {
		var out, said bytes.Buffer
		code := Run(context.Background(), []string{"import", "pacemaker", "-"}, strings.NewReader(c.text), &out, &said, Hooks{})
		if code != c.code || !strings.Contains(out.String(), "nginx.service") ||
			!strings.Contains(strings.Join(strings.Fields(said.String()), " "), c.said) ||
			code != 0 && strings.Contains(said.String(), "can be applied") ||
			code == 6 && strings.Contains(said.String(), "disable") {
			t.Errorf("%s: exit code %d\n%s%s", c.name, code, &out, &said)
		}
	}
}
