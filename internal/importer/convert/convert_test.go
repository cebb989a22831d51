package convert

import (
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/picket-ha/picket/internal/display"
)

// FuzzScalar checks that Scalar produces one line of ASCII from which YAML reads back the original string.
func FuzzScalar(f *testing.F) {
	for _, s := range []string{"", "eth0", "yes", "1.5", "0x1f", "-", "a: b #c", `"\`, "Zürich\t\n", "\U0001f600", "~", "null", "1e3"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		s = strings.ToValidUTF8(s, "?")
		text := YAMLScalar(s)
		if strings.IndexFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) >= 0 {
			t.Fatalf("%q is not printable", text)
		}
		var got map[string]any
		if err := yaml.Unmarshal([]byte("k: "+text+"\n"), &got); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if back, ok := got["k"].(string); ok && back != s {
			t.Fatalf("%q is read as %q", s, back)
		}
	})
}

// TestLogSortsFindings checks that findings are sorted by grade, then by the importer's file order, then by
// line, and that at most 20 errors are kept.
func TestLogSortsFindings(t *testing.T) {
	l := Log{Files: []string{"b", "a"}}
	l.NoteDropped("b", 1, "", "four")
	l.NoteTodo("a", 9, "do it", "three")
	l.NoteTodo("a", 2, "", "two")
	l.NoteTodo("b", 7, "", "one")
	var got []string
	for _, f := range l.SortedFindings() {
		got = append(got, f.String())
	}
	want := "to do b:7: one|to do a:2: two|to do a:9: three; do it|dropped b:1: four"
	if s := strings.Join(got, "|"); s != want {
		t.Errorf("%s, not %s", s, want)
	}
	for range 30 {
		l.Fail("", 3, "fix it", "no %s", "good")
	}
	if s := l.Errors().Error(); strings.Count(s, "\n") != 19 || !strings.HasPrefix(s, "line 3: no good; fix it\n") {
		t.Error(s)
	}
}

// TestMigrationSteps checks that two nodes get a witness, and that the old cluster manager is stopped just
// before the configuration is applied.
func TestMigrationSteps(t *testing.T) {
	bmc := BMC{Host: "h", User: "u", Port: 623}
	r := Result{
		Manager: "Other", Cluster: "c", Stop: "stop it", Disable: []string{"haproxy", "nginx"},
		Groups: []Group{{Name: "g", Nodes: []string{"a", "b"}}},
		Nodes:  []Node{{Host: "A.example", Name: "a", Fence: [][]Pair{bmc.FenceDeviceKeys("a")}}, {Host: "b", Name: "b"}},
	}
	all := strings.Join(r.MigrationSteps(), "\n")
	for _, want := range []string{
		"on A.example: picket init --cluster c --name a --link IF=ADDRESS", "on b: picket join", "--role witness",
		"/etc/picket/NODE.bmc", "--dry-run", "stop it\non every node, run 'systemctl disable --now haproxy nginx'", "\nrun 'picket apply FILE'",
		"picket group move g --to b",
	} {
		i := strings.Index(all, want)
		if i < 0 {
			t.Fatalf("migration step %q is missing or out of order", want)
		}
		all = all[i:]
	}
	if s := bmc.FenceDeviceKeys("a")[0].Value + display.Duration(90*time.Minute); s !=
		"-I lanplus -H h -U u -f /etc/picket/a.bmc1h30m" {
		t.Error(s)
	}
}

// TestBMCValid checks that a host or user name that is not a plain word is rejected, because it would be read
// as further options or corrupt the file.
func TestBMCValid(t *testing.T) {
	for host, want := range map[string]bool{
		"10.0.0.1": true, "bmc-1.example.org": true, "fd00::1": true,
		"": false, "-L": false, "10.0.0.1 x: y": false, "fe80::1%a: b": false,
	} {
		if got := (BMC{Host: host, User: "admin"}).IsSafeUnquoted(); got != want {
			t.Errorf("%q: %v", host, got)
		}
	}
	if (BMC{Host: "h", User: "a b"}).IsSafeUnquoted() {
		t.Error("Valid accepted a BMC user name that contains a space")
	}
}
