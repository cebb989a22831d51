package config

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// TestStoredTextThatIsNotYAML checks revisions that 0.4.0 accepted, and the meanings that it gave them.
func TestStoredTextThatIsNotYAML(t *testing.T) {
	for stored, meant := range map[string]string{
		"- {systemd: web}#comment":                      "- systemd: web",
		"- {, systemd: web}":                            "- systemd: web",
		"- systemd: w\teb":                              "- systemd: web",
		"- {ocf: heartbeat:x, params: {format: a: b}}":  "- {ocf: heartbeat:x, params: {format: 'a: b'}}",
		"- ocf: heartbeat:x\n  params:\n    format: %s": "- {ocf: heartbeat:x, params: {format: '%s'}}",
	} {
		text := fillTemplate("resource", stored)
		if parseClusterText(text) == nil {
			t.Errorf("%q is accepted in a new file", stored)
		}
		want, _ := parseValid(t, fillTemplate("resource", meant))
		read, readErr := ParseStoredCluster("c.yaml", []byte(text))
		restored, restoreErr := ParseClusterUpdate("c.yaml", []byte(text), text)
		if want.Source = text; !reflect.DeepEqual(read.Config, want) || !reflect.DeepEqual(restored.Config, want) {
			t.Errorf("%q: got %+v (%v) and %+v (%v)", stored, read.Config, readErr, restored.Config, restoreErr)
		}
	}
	if s := FindSecrets(fillTemplate("resource", "- {, ocf: heartbeat:x, params: {password: canary}}")); len(s.Values) != 1 {
		t.Errorf("the secret of a stored revision was not found: %+v", s)
	}
}

// TestNodeFileInUse checks that the daemon starts with every node.yaml that 0.4.0 accepted.
func TestNodeFileInUse(t *testing.T) {
	const text = "cluster: \"prod\"\ncluster_id: 0123456789abcdef\nname: node-1\nlinks:\n  - interface: eth0\n    address: 10.0.0.1\n"
	want, err := ParseNode("node.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	for _, saved := range []string{
		strings.NewReplacer("  - ", "\t- ", "    address", "\t  address").Replace(text),
		strings.Replace(text, "    address", "\taddress", 1),
		strings.NewReplacer(`"prod"`, "\u201cprod\u201d", "node-1", "node\u20131", "name: ", "name\uff1a", " eth0", "\u00a0eth0\u200b").Replace(text),
		"```yaml\n" + text + "```\n",
		strings.ReplaceAll(text, "\n", "\r"),
		strings.Replace(text, `"prod"`, `"prod"#ours`, 1),
		string(encodeUTF16(text, binary.BigEndian)),
		text + "\x1a",
	} {
		path := filepath.Join(t.TempDir(), "node.yaml")
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadNode(path); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v", saved, got, err)
		}
	}
}
