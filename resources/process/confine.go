package process

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// CheckCgroups returns why the Supervisor cannot run services in cgroups, or nil.
func (sv *Supervisor) CheckCgroups() error {
	if sv.baseCgroup == "" {
		return errors.New(sv.noCgroupReason)
	}
	return nil
}

// Confine implements resources.Confiner for the service of r.
func (sv *Supervisor) Confine(r ids.Resource) (dir string, err error) {
	if err := sv.CheckCgroups(); err != nil {
		return "", err
	}
	dir = sv.cgroupDir(r, classService)
	return dir, createCgroup(dir)
}

// unconfine removes the cgroup of r's service if it is empty, so that the next program does not inherit its packet filter.
func (sv *Supervisor) unconfine(r ids.Resource) { sv.removeCgroups(r, classService) }

// Escape implements resources.Confiner for the service of r.
func (sv *Supervisor) Escape(r ids.Resource) (string, error) {
	list, err := sv.Processes(r)
	if err != nil {
		return "", err
	}
	list = append(list, sv.liveSimilarProcs(r)...) // Coverage must not be claimed while one of them may be serving clients.
	if len(list) == 0 {
		return "picket finds no process of it, so anything that another daemon or the kernel runs for it escapes", nil
	}
	outside := slices.DeleteFunc(list, func(p Proc) bool { return sv.IsInServiceCgroup(r, p.PID) })
	if len(outside) == 0 {
		return "", nil
	}
	oldest := slices.MinFunc(outside, func(a, b Proc) int { return cmp.Compare(a.start, b.start) })
	return fmt.Sprintf("%s runs outside picket's cgroup; if it was started by hand, use 'picket group restart', and if systemd starts it, "+
		"use a systemd resource", DescribeProcs([]Proc{oldest})), nil
}

// IsInServiceCgroup reports whether a process is in the cgroup of r's service, or is gone.
func (sv *Supervisor) IsInServiceCgroup(r ids.Resource, pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	return err != nil || strings.Contains(string(b), strings.TrimPrefix(sv.cgroupDir(r, classService), filepath.Dir(sv.baseCgroup)))
}
