package systemd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/resources"
)

var _ resources.Confiner = (*Unit)(nil)

// confinement describes the slice of a unit that has a service deadline. The unit's own cgroup cannot carry the packet filter, because
// systemd creates it together with the first process, and again at each "systemctl restart".
type confinement struct {
	slice, cgroup string // empty unless Confine has succeeded
	escape        string // what the unit files let escape
}

func (c confinement) dropInLine() string {
	if c.slice == "" {
		return ""
	}
	return "# The packet filter on this slice enforces the service deadline.\nSlice=" + c.slice + "\n"
}

const slicePrefix = "picket_"

// sliceSuffix returns the last component of the name of the unit's slice. It has no hyphen, which would add a level to the hierarchy.
func (u *Unit) sliceSuffix() string {
	sum := sha256.Sum256([]byte(u.opt.Unit))
	return fmt.Sprintf("%s%x.slice", slicePrefix, sum[:6])
}

// sliceBelow returns the unit's slice, given its Slice property. It is a child of the configured slice, whose limits thus still apply.
func (u *Unit) sliceBelow(current string) string {
	levels := strings.Split(strings.TrimSuffix(cmp.Or(current, "system"), ".slice"), "-")
	levels = slices.DeleteFunc(levels, func(level string) bool { return level == "" || strings.HasPrefix(level, slicePrefix) })
	return strings.Join(append(levels, u.sliceSuffix()), "-")
}

// releaseFormerParts takes the units that have left the family out of the slice, and reports whether there were any.
func (u *Unit) releaseFormerParts(f unitFamily) (changed bool) {
	if u.confinement.slice == "" {
		return false
	}
	files, _ := filepath.Glob(u.runtimePath("*.service.d/" + dropInName))
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(filepath.Dir(file)), ".d")
		text, _ := os.ReadFile(file)
		isMember := slices.ContainsFunc(f.requiredServices(), func(p familyMember) bool { return p.ID == name })
		if !isMember && strings.Contains(string(text), u.sliceSuffix()) {
			wrote, _ := writeIfChanged(file, dropInText) // The unit can start regardless.
			changed = changed || wrote
		}
	}
	return changed
}

// Confine implements [resources.Confiner]. It starts a slice, in which Start then places the required services.
func (u *Unit) Confine(ctx context.Context) (dir string, err error) {
	mounts := []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} // systemd mounts the hierarchy nowhere else
	i := slices.IndexFunc(mounts, func(dir string) bool { return u.pathExists(dir + "/cgroup.controllers") })
	if i < 0 {
		return "", errors.New("cgroup v2 is not mounted")
	}
	err = u.withConnection(ctx, func(m Manager) error {
		var p Props
		if err := m.Service(ctx, u.opt.Unit, &p); err != nil {
			return fmt.Errorf("cannot query systemd about %s: %w", u.opt.Unit, err)
		}
		slice := u.sliceBelow(p.Slice)
		cgroup, err := u.startSlice(ctx, m, slice)
		if err != nil {
			return fmt.Errorf("cannot start %s: %w", slice, err)
		}
		u.confinement = confinement{slice: slice, cgroup: cgroup}
		dir = filepath.Join(u.opt.Root+mounts[i], cgroup)
		return nil
	})
	return dir, err
}

func (u *Unit) startSlice(ctx context.Context, m Manager, slice string) (cgroup string, err error) {
	done, err := m.Start(ctx, slice)
	if err != nil {
		return "", err
	}
	if _, _, err := u.waitForJob(ctx, m, slice, done, time.Time{}); err != nil {
		return "", err
	}
	cgroup, _, err = m.Group(ctx, slice)
	if err == nil && !strings.HasSuffix(cgroup, slice) { // A filter on any other cgroup could silence the whole machine.
		return "", fmt.Errorf("systemd reports the cgroup %q", cgroup)
	}
	return cgroup, err
}

// sliceStopTimeout limits the wait for a slice to stop, on which the result of the unit's stop does not depend.
const sliceStopTimeout = time.Second

// stopSlice removes the cgroup of a stopped unit's slice, if it has one.
func (u *Unit) stopSlice(ctx context.Context, m Manager, f unitFamily) {
	if !strings.HasSuffix(f.root.Slice, u.sliceSuffix()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sliceStopTimeout)
	defer cancel()
	if done, err := m.Stop(ctx, f.root.Slice, modeIgnoreDependencies); err == nil {
		_, _, _ = u.waitForJob(ctx, m, f.root.Slice, done, time.Time{})
	}
}

// findFamilyEscape describes the first part of a family that does not run in the slice, or returns "".
func (u *Unit) findFamilyEscape(f unitFamily) string {
	for _, member := range f.requiredServices() {
		for _, argv := range member.Programs {
			if outsideContainerRemedy(argv) != "" {
				return member.ID + " runs a container outside the unit's cgroup; start it with 'podman run --cgroups=split'"
			}
		}
		for _, trigger := range member.Triggers {
			if strings.HasSuffix(trigger, ".socket") {
				return "the connections of " + trigger + " belong to systemd; let the service open its own sockets"
			}
		}
	}
	for _, member := range f.parts {
		if member.startedWithRoot && member.isService() && !member.required {
			return member.ID + " is only wanted by the unit, and keeps its own slice; list it under Requires="
		}
	}
	return ""
}

// Escape implements [resources.Confiner]. It queries systemd only about a service that someone has restarted.
func (u *Unit) Escape(ctx context.Context) (escape string, err error) {
	err = u.withLock(ctx, func(m *reconnectingManager) error {
		for i, r := range u.running {
			if r.mainPID == 0 || u.processStartTime(r.mainPID) != "" {
				continue
			}
			cgroup, mainPID, err := m.Group(ctx, r.name)
			if err != nil || mainPID == 0 {
				return cmp.Or(err, fmt.Errorf("%s is being restarted", r.name))
			}
			u.running[i].cgroup, u.running[i].mainPID = cgroup, mainPID
		}
		escape, err = u.findEscape()
		return err
	})
	return escape, err
}

func (u *Unit) findEscape() (string, error) {
	if u.confinement.escape != "" {
		return u.confinement.escape, nil
	}
	inside, hasProcesses := u.confinement.cgroup+"/", false
	for _, r := range u.running {
		main, err := os.ReadFile(fmt.Sprintf("%s/proc/%d/cgroup", u.opt.Root, r.mainPID))
		sessions := u.scanForSessions(r.cgroup, r.mainPID, map[int]string{}, u.recordedSessions(r.name))
		switch {
		case r.cgroup != "" && !strings.HasPrefix(r.cgroup, inside):
			return r.name + " runs outside " + u.confinement.slice + "; use 'picket group restart', after removing any Slice= setting of its own", nil
		case len(sessions) > 0, err == nil && !strings.Contains(string(main), inside):
			return "processes of " + r.name + " have left its cgroup; use User= instead of su, runuser or PAMName=", nil
		}
		hasProcesses = hasProcesses || r.mainPID != 0 || r.requiresProcesses
	}
	if !hasProcesses {
		pids, err := u.cgroupProcesses(u.confinement.cgroup)
		if err != nil || len(pids) > 0 {
			return "", err
		}
		return "the unit has no process, so anything that another daemon or the kernel runs for it escapes", nil
	}
	return "", nil
}
