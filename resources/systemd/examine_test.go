package systemd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestExamine checks that Examine reports the problems that Start would report, without queuing a job.
func TestExamine(t *testing.T) {
	for want, p := range map[string]Props{
		"":                                 {ID: webUnit},
		"is not installed on this node":    {ID: webUnit, LoadState: "not-found"},
		"is masked: run 'systemctl unmask": {ID: webUnit, LoadState: "masked"},
		"is enabled at boot":               {ID: webUnit, UnitFileState: "enabled"},
		"is started by multi-user.target,": {ID: webUnit, PulledBy: []string{"multi-user.target"}},
	} {
		m := newFakeManager(t, p)
		o := m.newUnit(t, webUnit).Examine(wait.Context(t, time.Minute))
		if (o == nil) != (want == "") ||
			o != nil && (!strings.Contains(o.Text, want) || !o.Sure || o.Absent != (p.LoadState == "not-found") || o.Uninstalled != o.Absent) {
			t.Errorf("%q: %+v", want, o)
		}
		if m.countCalls("start "+webUnit) > 0 {
			t.Errorf("%q: Examine started the unit", want)
		}
	}
}

// TestExamineLinked checks that a missing unit is not reported as uninstalled if its file is a link, which may
// point to a disk that the group mounts first.
func TestExamineLinked(t *testing.T) {
	u := newFakeManager(t, Props{ID: webUnit, LoadState: "not-found"}).newUnit(t, webUnit)
	u.opt.Root = t.TempDir()
	dir := u.opt.Root + configDir
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.Symlink("/srv/units/"+webUnit, filepath.Join(dir, webUnit))); err != nil {
		t.Fatal(err)
	}
	if o := u.Examine(wait.Context(t, time.Minute)); o == nil || !o.Absent || o.Uninstalled {
		t.Errorf("%+v", o)
	}
}

// TestCloneMayBeEnabled checks that the unit of a clone may be enabled, because it runs on every node anyway.
func TestCloneMayBeEnabled(t *testing.T) {
	u := newFakeManager(t, Props{ID: webUnit, UnitFileState: "enabled"}).newUnit(t, webUnit)
	u.opt.Clone = true
	ctx := wait.Context(t, time.Minute)
	if o, err := u.Examine(ctx), u.Start(ctx, 0, true); o != nil || err != nil {
		t.Errorf("%+v, %v", o, err)
	}
}
