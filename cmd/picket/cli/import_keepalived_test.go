package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestImportKeepalived checks that nodes are named after their directories or by NODE=, that referenced files
// in the same directory are read, and that no symbolic link or pattern can make the import read a file outside
// it.
func TestImportKeepalived(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	const conf = "include conf.d/*.conf\ninclude ../outside.conf\nvrrp_script chk { script \"/etc/keepalived/chk.sh\" }\n"
	instance := func(name, addr string) string {
		return "vrrp_instance " + name + " {\n interface eth0\n virtual_ipaddress { " + addr + " }\n track_script { chk }\n}\n"
	}
	write("outside.conf", instance("OUTSIDE", "10.0.0.99"))
	for _, n := range []string{"lb1", "lb2"} {
		write(n+"/keepalived.conf", conf)
		write(n+"/conf.d/web.conf", instance("WEB", "10.0.0.7/24"))
		write(n+"/chk.sh", "pidof nginx || systemctl stop keepalived\n")
		if err := os.Symlink("../../outside.conf", filepath.Join(dir, n, "conf.d/link.conf")); err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) (code int, out, stderr string) {
		var o, e bytes.Buffer
		code = Run(context.Background(), append([]string{"import", "keepalived"}, args...), strings.NewReader(""), &o, &e, Hooks{})
		return code, o.String(), e.String()
	}
	for _, x := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{dir + "/lb1/keepalived.conf", dir + "/lb2"}, 1, "nodes: [lb1, lb2]"},
		{[]string{"b=" + dir + "/lb1/keepalived.conf", "a=" + dir + "/lb2/keepalived.conf"}, 1, "nodes: [b, a]"},
		{[]string{dir + "/lb1/keepalived.conf"}, 1, "systemd: nginx.service"},
		{[]string{"--cluster", "No", dir + "/lb1"}, 2, "--cluster"},
		{[]string{dir + "/lb3"}, 2, "lb3"},
		{[]string{dir + "/lb1/conf.d/gone.conf"}, 2, "specify a node's keepalived.conf"},
		{nil, 2, "FILE"},
	} {
		code, out, stderr := run(x.args...)
		if code != x.code || !strings.Contains(out+stderr, x.want) {
			t.Errorf("%q: got exit code %d, want output containing %q:\n%s%s", x.args, code, x.want, out, stderr)
		}
		if strings.Contains(out, "10.0.0.99") {
			t.Errorf("%q: a file outside of its directory was read", x.args)
		}
		if code == 1 && !strings.Contains(stderr, "outside.conf was not found") {
			t.Errorf("%q: the file that was not read is not named:\n%s", x.args, stderr)
		}
	}
	write("lb1/keepalived.conf", strings.Replace(conf, "include ../outside.conf\n", "", 1))
	if code, out, stderr := run(dir + "/lb1"); code != 0 {
		t.Errorf("with all included files present: got exit code %d, want 0:\n%s%s", code, out, stderr)
	}
}
