//go:build integration

package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// Two of three machines are gone, and the third has booted: it tells what was in force when it last ran, and that this
// is what it knew last. Nothing is decided by it.
func TestRebootedWithoutAMajority(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	text := y.file("prod", "web", "db")
	y.apply(text)
	y.runs("web")
	y.runs("db")
	before := y.agree()
	for _, b := range y.boxes {
		b.crash()
		b.wipe()
	}
	b := y.boxes[0]
	b.newBoot()
	b.start()
	eventually(t, patience, "status names the services that it does not serve", func() bool {
		s, err := b.cli.Status(t.Context())
		return err == nil && s.Source == control.SourceStale && s.AgeMS >= 0 && len(s.Nodes) == 3 && len(s.Troubles) == 1 &&
			slices.Equal(s.Troubles[0].Groups, []string{"db", "web"}) && s.Troubles[0].State == control.TroubleUnknown
	})
	c, err := b.cli.Config(t.Context(), 0)
	if err != nil || c.Source != text || c.Revision != before.Revision || !c.LastKnown {
		t.Errorf("the cluster file: %+v, %v", c, err)
	}
	e, err := b.cli.Why(t.Context(), "web")
	if err != nil || e.Source != control.SourceStale || !strings.Contains(e.Verdict, "is unknown, because no leader has answered") {
		t.Errorf("why web: %+v, %v", e, err)
	}
	if s := b.running().replica.State(); s.Group("web") != nil {
		t.Error("what nobody has confirmed was applied")
	}
	for _, b := range y.boxes[1:] {
		b.newBoot()
		b.start()
	}
	y.settled(3)
	eventually(t, patience, "with a leader it is the cluster's own word", func() bool {
		c, err := b.cli.Config(t.Context(), 0)
		s, serr := b.cli.Status(t.Context())
		return err == nil && serr == nil && !c.LastKnown && s.Source == control.SourceLeader && len(s.Troubles) == 0
	})
}
