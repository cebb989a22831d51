package doctor

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/unitfiles"
)

// runSystemctl runs systemctl and retries until it prints something or toolTimeout expires, because systemd
// briefly stops responding during a daemon-reexec.
func runSystemctl(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, toolTimeout)
	defer cancel()
	for {
		out, err := runTool(ctx, "systemctl", args...)
		if len(out) > 0 || errors.Is(err, exec.ErrNotFound) {
			return out, err
		}
		if !bounded.Sleep(ctx, toolTimeout/50) {
			return out, err
		}
	}
}

const noSystemdText = "systemd is not running on this machine"

func hasSystemd() bool { _, err := os.Stat("/run/systemd/system"); return err == nil } // the same test as sd_booted(3)

func probeUnit(ctx context.Context) UnitFacts {
	if !hasSystemd() {
		return UnitFacts{Why: noSystemdText}
	}
	props := []string{"LoadState", "UnitFileState", "NeedDaemonReload", "After", "NoNewPrivileges", "Environment"}
	props = append(props, inheritedLimitProps...)
	for _, w := range requiredUnitSettings {
		props = append(props, w.prop)
	}
	out, err := runSystemctl(ctx, "show", "picket.service", "-p", strings.Join(props, ","))
	if err != nil {
		return UnitFacts{Why: "systemctl failed: " + firstLine(err.Error())}
	}
	u := UnitFacts{Props: parseUnitProperties(out), Needrestart: isNeedrestartActive("")}
	if self, err := os.Executable(); err == nil {
		u.Files, _ = unitfiles.NewPlan("", self) // A unit file that this user cannot read produces no finding.
	}
	if strings.Contains(u.Props["Environment"], "PICKET_CONFINED=1") {
		out, err := runSystemctl(ctx, "show", "picket-launcher.service", "-p", "LoadState,"+strings.Join(inheritedLimitProps, ","))
		if err != nil {
			return UnitFacts{Why: "systemctl failed: " + firstLine(err.Error())}
		}
		u.ServiceLimits = parseUnitProperties(out)
		u.Launcher = u.ServiceLimits["LoadState"]
	}
	delete(u.Props, "Environment") // The environment may contain a BMC password.
	return u
}

// parseUnitProperties parses the KEY=VALUE lines that "systemctl show" prints.
func parseUnitProperties(out []byte) map[string]string {
	props := map[string]string{}
	for _, line := range strings.Split(string(out), "\n") {
		if k, v, ok := strings.Cut(line, "="); ok {
			props[k] = v
		}
	}
	return props
}

// isNeedrestartActive reports whether needrestart(1) is installed and would restart picket. root is a path
// prefix that is empty except in tests.
func isNeedrestartActive(root string) bool {
	main := root + "/etc/needrestart/needrestart.conf"
	more, _ := filepath.Glob(root + "/etc/needrestart/conf.d/*.conf")
	installed := false
	for _, f := range append(more, main) {
		b, err := os.ReadFile(f)
		if err == nil && strings.Contains(string(b), "picket") {
			return false
		}
		installed = installed || err == nil && f == main
	}
	return installed
}

// sleepTargets are systemd's sleep targets (see systemd.special(7)). All others require the first, so masking
// it disables them all.
var sleepTargets = []string{
	"sleep.target", "suspend.target", "hibernate.target", "hybrid-sleep.target", "suspend-then-hibernate.target",
}

func probeSuspendSettings(ctx context.Context) SleepFacts {
	b, err := os.ReadFile("/sys/power/state")
	if err != nil || !strings.Contains(string(b), "mem") && !strings.Contains(string(b), "disk") {
		return SleepFacts{}
	}
	s := SleepFacts{Can: true}
	if !hasSystemd() {
		s.Why = noSystemdText
		return s
	}
	for _, t := range sleepTargets {
		// is-enabled exits with status 1 for every relevant answer, so the error is ignored.
		out, _ := runSystemctl(ctx, "is-enabled", t)
		state := strings.TrimSpace(string(out))
		masked := state == "masked" || state == "masked-runtime"
		if masked && t == sleepTargets[0] {
			break
		}
		if !masked && state != "not-found" {
			s.Open = append(s.Open, t)
		}
	}
	return s
}
