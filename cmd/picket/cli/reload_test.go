package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestReloadWithoutQuorum checks that a reload succeeds although the new daemon cannot announce itself.
func TestReloadWithoutQuorum(t *testing.T) {
	b, sock := serveFakeDaemon(t, control.StateNoQuorum)
	var out bytes.Buffer
	if exit := Run(t.Context(), []string{"--socket", sock, "reload"}, nil, &out, &out, Hooks{}); exit != 0 {
		t.Errorf("exit %d: %s", exit, &out)
	}
	if n := b.statusCalls.Load(); n != 2 {
		t.Errorf("the status was requested %d times, want once before the reload and once after it", n)
	}
}

// TestStaleGroupAge checks that a stale group shows its age only if the age is known.
func TestStaleGroupAge(t *testing.T) {
	for ms, want := range map[int64]string{-1: "(STALE)", 14000: "(STALE 14s)"} {
		var b strings.Builder
		renderGroups(&b, control.Status{Groups: []control.GroupStatus{{Name: "web", Source: control.SourceStale, AgeMS: ms}}}, true)
		if !strings.Contains(b.String(), want) {
			t.Errorf("%d ms: want %s in:\n%s", ms, want, &b)
		}
	}
}
