package reason_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/consensus/reason"
)

var update = flag.Bool("update", false, "rewrite the manual's list of reason codes")

// TestReference checks that the manual's list of reason codes matches the catalogue. With -update it rewrites the page.
func TestReference(t *testing.T) {
	const page = "../../docs/reference/reason-codes.md"
	want := renderReference()
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(got), want); d != "" {
		t.Errorf("%s is stale; run go test ./consensus/reason -run TestReference -update (-page +catalogue):\n%s", page, d)
	}
}

const referenceIntro = `# Reason codes

<!-- Generated from the catalogue by: go test ./consensus/reason -run TestReference -update -->

A reason code identifies a message in ~picket status~, ~picket why~, events, alerts and the daemon's log. Codes are
stable, so scripts should match them instead of the text. ~picket explain CODE~ prints an entry from this page without a
running daemon. The [troubleshooting guide](../how-to/troubleshooting.md) covers the most common problems in more detail.

In an actual message, each placeholder such as {node} is replaced with its value.
`

func renderReference() string {
	escape := strings.NewReplacer(`\`, `\\`, "`", "\\`", "*", `\*`, "<", `\<`, "|", `\|`).Replace
	sections := map[reason.Severity]string{
		reason.Critical: "## Critical\n\nA service is down, blocked or at risk.",
		reason.Warning:  "## Warning\n\nSomething needs attention, such as a loss of redundancy.",
		reason.Info:     "## Information\n\nThese codes describe normal operation.",
	}
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(referenceIntro, "~", "`"))
	for severity := reason.Critical; severity >= reason.Info; severity-- {
		fmt.Fprintf(&b, "\n%s\n\n| Code | Message | What to do |\n|---|---|---|\n", sections[severity])
		for _, e := range reason.All() {
			if e.Severity == severity {
				fmt.Fprintf(&b, "| `%s` | %s | %s |\n", e.Code, escape(e.Text), escape(e.Action))
			}
		}
	}
	return b.String()
}
