package config

import (
	"strings"
	"testing"
)

// TestSyntaxPitfalls checks mistakes that YAML parsers are known to misread, or to explain with the text of a password.
func TestSyntaxPitfalls(t *testing.T) {
	const head = "cluster: demo\nnodes:\n  node1:\ngroups:\n  web:\n    nodes: [node1]\n    resources:\n"
	const params = head + "      - ocf: heartbeat:mysql\n        params:\n          "
	const script = head + "      - script: /bin/app\n        args:"
	for name, c := range map[string]struct{ text, want string }{
		"password like an alias":    {params + "test_passwd: *canary\n", ":10:24: not valid YAML: anchors"},
		"password on the next line": {params + "test_passwd:\n            *canary\n", ":11:13: "},
		"password in braces":        {params + "test_passwd: {canary}\n", "unknown key '***'"},
		"password with a comma":     {params + "{test_passwd: a,canary}\n", "'***' has no value"},
		"space before the colon":    {params + "test_passwd\u00a0: canary\n", "U+00A0; replace it"},
		"appended UTF-16":           {params + strings.Join(strings.Split("test_passwd: canary", ""), "\x00"), ":10:12: the line contains a NUL"},
		"space before a comment":    {params + "config: /etc/my.cnf\u00a0# main\n", ":10:30: the line contains the invisible"},
		"byte-order mark inside":    {head + "\ufeff      - script: /bin/app\n", "U+FEFF; delete it,"},
		"reserved character":        {params + "test_passwd: @canary\n", "single quotes"},
		"address that ends in ::":   {params + "bind: fd00::\n", `write "fd00::"`},
		"such an address in a list": {script + " [fd00::]\n", `write "fd00::"`},
		"entry indented too far":    {script + "\n          - a\n           - b\n", ":11:1: this line continues"},
		"missing comma":             {script + " [a\n          b]\n", ":10:1: this line continues"},
		"key without a space":       {params + "a: b\n            c:3\n", ":11:1: this line continues"},
		"open quote":                {strings.Replace(head, "demo", `"demo`, 1) + "timing: \"fast\"\n", ":1:1: not valid YAML: a quotation mark"},
		"directive":                 {"%YAML 1.2\n---\n" + head, "directive or a code fence; remove it"},
	} {
		_, err := ParseCluster("c.yaml", []byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(strings.ReplaceAll(err.Error(), "?", ""), "canary") {
			t.Errorf("%s: want %q without the password, got: %v", name, c.want, err)
		}
	}
}
