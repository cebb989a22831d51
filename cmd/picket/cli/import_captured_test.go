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

// TestImportCaptured checks that each importer produces the same cluster configuration from input that was
// captured from a terminal, an email or an Ansible log, and that its findings use the line numbers of the
// captured text.
func TestImportCaptured(t *testing.T) {
	dir := t.TempDir()
	run := func(manager, name, text string) (out, stderr string) {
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
		Run(context.Background(), []string{"import", manager, arg}, strings.NewReader(""), &o, &e, Hooks{})
		_, out, _ = strings.Cut(o.String(), "\n    nodes:") // Skip the comment above the group, which may contain a line number.
		return out, e.String()
	}
	// The second line of each input produces a finding.
	for _, c := range []struct{ manager, name, text, place string }{
		{"heartbeat", "haresources", "# web\na 10.0.0.1/24/eth0 httpd\n", "haresources:"},
		{"keepalived", "keepalived.conf", "vrrp_instance web {\nuse_vmac\nvirtual_ipaddress { 10.0.0.1/24 }\n}\n", "line "},
		{"pacemaker", "crm.txt", "node a\nprimitive web lsb:httpd\nnode b\n", "line "},
		{"pacemaker", "cib.xml", `<cib><configuration><nodes><node id="1" uname="a"/></nodes><resources>` + "\n" +
			`<primitive id="web" class="lsb" type="httpd" description="the “web”"/>` + "\n</resources></configuration></cib>\n", "line "},
	} {
		want, _ := run(c.manager, c.name, c.text)
		packed, _ := json.Marshal(c.text)
		for line, text := range map[string]string{
			"3": "\x1b[32mroot@a\x1b[0m:~# cat " + c.name + "\r\n" + strings.ReplaceAll(c.text, "\n", "\x1b[0m\r\n"),
			"5": "A wrote:\n\n> ```\n> " + strings.ReplaceAll(c.text, "\n", "\n> ") + "```\n",
			"4": "\nTASK [read] ***\n\nchanged: [a] => {\"rc\": 0, \"stdout\": " + string(packed) + "}\n",
		} {
			got, stderr := run(c.manager, c.name, text)
			if got != want || want == "" || !strings.Contains(stderr, "  "+c.place+line+" ") {
				t.Errorf("importing %q gave the wrong configuration or no finding at line %s:\n%s%s", text, line, got, stderr)
			}
		}
	}
}
