package cli

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/operate"
)

// shellUnsafeName is a resource name that a shell would execute unless it is quoted.
const shellUnsafeName = "script:/opt/a b$(touch obeyed)`touch obeyed`;touch obeyed"

// requestCompletions requests completions as a shell does. It returns the offered words without their
// descriptions, followed by the directive.
func requestCompletions(t *testing.T, line ...string) []string {
	t.Helper()
	var out, stderr bytes.Buffer
	args := append([]string{cobra.ShellCompRequestCmd}, line...)
	if code := Run(t.Context(), args, strings.NewReader(""), &out, &stderr, testHooks()); code != 0 {
		t.Fatalf("%q: exit %d: %s", line, code, stderr.String())
	}
	var words []string
	for _, l := range strings.Split(strings.TrimSpace(out.String()), "\n") {
		word, _, _ := strings.Cut(l, "\t")
		words = append(words, word)
	}
	return words
}

// TestComplete checks the completions for a range of command lines. The last word of each result is cobra's
// directive: 4 for no files, 0 for files, and 16 for directories.
func TestComplete(t *testing.T) {
	_, sock := serveFakeDaemon(t, "odd names")
	for _, c := range []struct{ line, want string }{
		{"why |", "web db node1 node2 node3 :4"},
		{"why web |", ":4"},
		{"group move |", "web db :4"},
		{"group move w|", "web :4"},
		{"group move web --to |", "node1 node2 node3 :4"},
		{"group move web --to=node1|", "node1 :4"},
		{"group ban web --node node2 --for 1|", "10m 1h :4"},
		{"group restart web --resource ip|", "ip:192.168.60.200 :4"},
		{"node fence n|", "node1 node2 node3 :4"},
		{"fence drill node2 --device |", "ipmi-1 ipmi-2 :4"},
		{"fence confirm node2 --confirm |", ":4"},
		{"simulate --lose node1,|", "node1,node2 node1,node3 :4"},
		{"simulate --replay |", "000000000017.json 000000000018.json 000000000019.json :4"},
		{"config rollback |", "7 6 5 :4"},
		{"config diff |", "7 6 5 :0"},
		{"config diff 5 |", "7 6 5 :4"},
		{"apply |", ":0"},
		{"apply x.yaml --revision |", "7 6 5 :4"},
		{"import heartbeat |", ":16"},
		{"import keepalived a.conf |", ":0"},
		{"debug profile |", "cpu heap :4"},
		{"explain FENCE_UNP|", "FENCE_UNPROVEN :4"},
		{"join 192.168.60.11 --role |", "member witness replica :4"},
		{"status --color |", "auto always never :4"},
		{"token create --t|", "--ttl :4"},
		{"wait group web --on |", "node1 node2 node3 :4"},
		{"wait safe-to-stop |", "node1 node2 node3 :4"},
		{"wait healthy --ignore FENCE_UNP|", "FENCE_UNPROVEN :4"},
		{"group start web --wait --timeout 1|", "10m 1h :4"},
		{"help grou|", "group :4"},
	} {
		line := append([]string{"--socket", sock}, strings.Split(strings.TrimSuffix(c.line, "|"), " ")...)
		if got := strings.Join(requestCompletions(t, line...), " "); got != c.want {
			t.Errorf("%s: %q, want %q", c.line, got, c.want)
		}
	}
}

// TestCompleteEveryVerb checks that every verb completes its node or group argument without any completion code
// of its own.
func TestCompleteEveryVerb(t *testing.T) {
	_, sock := serveFakeDaemon(t, control.StateOK)
	exampleNames := map[string]string{"node": "node1", "group": "web"}
	for _, v := range operate.Verbs() {
		if v.Line == nil || v.Object == "" || v.Object == "text" || v.Object == "address" {
			continue
		}
		line := []string{"--socket", sock}
		if v.Line.Parent != "" {
			line = append(line, v.Line.Parent)
		}
		line = append(line, strings.Fields(v.Line.Use)[0], "")
		if got := requestCompletions(t, line...); !slices.Contains(got, exampleNames[v.Object]) {
			t.Errorf("verb %s takes a %s, but its completions %q lack the example name", v.Kind, v.Object, got)
		}
	}
}

// TestCompleteWithoutDaemon checks that completion still offers reason codes, and does not fail, if no daemon
// is running.
func TestCompleteWithoutDaemon(t *testing.T) {
	if got := requestCompletions(t, "--socket", "/nowhere", "group", "move", ""); len(got) != 1 || got[0] != ":4" {
		t.Errorf("%q", got)
	}
	if got := requestCompletions(t, "--socket", "/nowhere", "explain", ""); len(got) != len(reason.All())+1 {
		t.Errorf("got %d completions, want all %d reason codes", len(got)-1, len(reason.All()))
	}
}
