//go:build integration && slow

package node

import (
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestCANotKept: a node that cannot write is named, and catches up when that is mended. If most cannot, nothing changes.
func TestCANotKept(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	mode := func(m fs.FileMode, boxes ...*box) {
		for _, b := range boxes {
			if err := os.Chmod(b.running().pkiDir(), m); err != nil {
				t.Fatal(err)
			}
		}
	}
	stuck := y.bystander(nil)
	second := y.bystander(stuck)
	mode(0o750, stuck, second)
	_, err := y.leading().operate(control.Operation{Kind: "ca-rotate"})
	if s := stuck.running().replica.State(); err == nil || !strings.Contains(err.Error(), "only 1 of 3 nodes") ||
		!strings.Contains(err.Error(), "chmod 700") || s.CA.Generation != 0 {
		t.Fatalf("with two nodes that cannot keep it: %v", err)
	}
	mode(0o700, second)
	if a := y.leading().must(control.Operation{Kind: "ca-rotate"}); !strings.Contains(a.Text, "not yet installed on "+stuck.name) {
		t.Errorf("the answer: %s", a.Text)
	}
	eventually(t, patience, "status names it", func() bool {
		c := second.condition("CA_NOT_TAKEN")
		return strings.Contains(c, stuck.name) && strings.Contains(c, "chmod 700")
	})
	mode(0o700, stuck)
	y.caIs(1, y.boxes...)
	y.ringIs(2, y.boxes...)
	eventually(t, patience, "the trouble is over", func() bool { return second.condition("CA_NOT_TAKEN") == "" })
}
