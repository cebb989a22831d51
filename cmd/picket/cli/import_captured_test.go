package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestImportCaptured checks that no importer misreads a configuration within a terminal session, an email, a numbered
// listing or an Ansible log. It must fail, or else give the same result as for the configuration alone.
func TestImportCaptured(t *testing.T) {
	dir := t.TempDir()
	run := func(manager, name, text string) (out string, code int) {
		t.Helper()
		arg := filepath.Join(dir, name)
		for path, text := range map[string]string{arg: text, filepath.Join(dir, "ha.cf"): "node a b\nbcast eth0\n"} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if manager == "heartbeat" {
			arg = dir
		}
		var o, e bytes.Buffer
		code = Run(context.Background(), []string{"import", manager, arg}, strings.NewReader(""), &o, &e, Hooks{})
		_, out, _ = strings.Cut(o.String(), "\n    nodes:") // Skip the comment above the group, which may contain a line number.
		return out, code
	}
	for _, c := range []struct{ manager, name, text string }{
		{"heartbeat", "haresources", "# web\na 10.0.0.1/24/eth0 httpd\n"},
		{"keepalived", "keepalived.conf", "vrrp_instance web {\nuse_vmac\nvirtual_ipaddress { 10.0.0.1/24 }\n}\n"},
		{"pacemaker", "crm.txt", "node a\nprimitive web lsb:httpd\nnode b\n"},
		{"pacemaker", "cib.xml", `<cib><configuration><nodes><node id="1" uname="a"/></nodes><resources>` + "\n" +
			`<primitive id="web" class="lsb" type="httpd" description="the “web”"/>` + "\n</resources></configuration></cib>\n"},
	} {
		want, _ := run(c.manager, c.name, c.text)
		packed, _ := json.Marshal(c.text)
		for _, text := range []string{
			"root@a:~# cat " + c.name + "\n" + c.text + "root@a:~# \n",
			"     1\t" + strings.ReplaceAll(c.text, "\n", "\n     2\t"),
			"\x1b[32mroot@a\x1b[0m:~# cat " + c.name + "\r\n" + strings.ReplaceAll(c.text, "\n", "\x1b[0m\r\n"),
			"A wrote:\n\n> ```\n> " + strings.ReplaceAll(c.text, "\n", "\n> ") + "```\n",
			"\nTASK [read] ***\n\nchanged: [a] => {\"rc\": 0, \"stdout\": " + string(packed) + "}\n",
		} {
			if got, code := run(c.manager, c.name, text); want == "" || code == 0 && got != want {
				t.Errorf("importing %q succeeded with the wrong configuration:\n%s", text, got)
			}
		}
	}
}
