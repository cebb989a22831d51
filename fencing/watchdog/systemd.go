package watchdog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// systemctlTimeout bounds one question to systemd. Tests change it.
var systemctlTimeout = 2 * time.Second

// Systemd is what matters of PID 1. Where it is systemd, it feeds watchdogs of its own accord: at any time with
// RuntimeWatchdogSec=, and in the middle of a shutdown or a kexec with the other two (systemd-system.conf(5)).
type Systemd struct {
	// Is says that PID 1 is systemd; Why what could not be asked, "" for nothing.
	Is  bool
	Why string
	// Silent: it was asked and did not answer, which passes: it is executed anew, or the machine is busy.
	Silent bool
	// On lists the settings that are not 0, as "RebootWatchdogSec=10min".
	On []string
}

// settings are the manager's properties on the bus and their names in system.conf. systemd before 243 has the old ones
// alone; later ones keep ShutdownWatchdogUSec as a hidden name of the second (src/core/dbus-manager.c).
var (
	managerSettings = [][2]string{{"RuntimeWatchdogUSec", "RuntimeWatchdogSec"}, {"RebootWatchdogUSec", "RebootWatchdogSec"},
		{"KExecWatchdogUSec", "KExecWatchdogSec"}}
	oldManagerSettings = [][2]string{managerSettings[0], {"ShutdownWatchdogUSec", "ShutdownWatchdogSec"}}
)

// CheckSettings says why systemd may feed a watchdog behind our back; nil where it does not.
func (s Systemd) CheckSettings() error {
	switch {
	case s.Why != "":
		return errors.New("cannot read systemd's watchdog settings: " + s.Why)
	case len(s.On) > 0:
		off := "RuntimeWatchdogSec=0, RebootWatchdogSec=0 and KExecWatchdogSec=0"
		if slices.ContainsFunc(s.On, func(x string) bool { return strings.HasPrefix(x, oldManagerSettings[1][1]) }) {
			off = "RuntimeWatchdogSec=0 and ShutdownWatchdogSec=0"
		}
		return &SettingsError{
			Problem: fmt.Sprintf("systemd may feed a watchdog itself (%s)", strings.Join(s.On, ", ")),
			Remedy:  "set " + off + " under [Manager] in /etc/systemd/system.conf.d/picket.conf, then run systemctl daemon-reexec",
		}
	}
	return nil
}

// SettingsError reports systemd settings that interfere with the watchdog, and how to change them.
type SettingsError struct{ Problem, Remedy string }

// Error returns the problem, followed by the remedy.
func (e *SettingsError) Error() string { return e.Problem + ": " + e.Remedy }

// ReadSystemd asks PID 1, within a bound.
func (s System) ReadSystemd(ctx context.Context) Systemd {
	out := Systemd{Is: readText(s.Root+"/proc/1/comm") == "systemd"}
	if readLinkBase(s.Root+"/proc/self/ns/pid") != initialPIDNamespace {
		// The PID 1 of this namespace does not shut the machine down; the one that does cannot be seen.
		out.Why = "picket is not in the machine's initial PID namespace: run it directly on the host"
		return out
	}
	if !out.Is {
		return out
	}
	show, err := systemctl(ctx, "show", "-p", "RuntimeWatchdogUSec,RebootWatchdogUSec,KExecWatchdogUSec,ShutdownWatchdogUSec")
	if err != nil {
		out.Why, out.Silent = err.Error(), true
		return out
	}
	out.On, out.Why = parseManagerSettings(show)
	return out
}

// parseManagerSettings judges what systemctl show says of the manager: every setting must be there, and be 0.
func parseManagerSettings(show string) (enabled []string, problem string) {
	props := map[string]string{}
	for l := range strings.Lines(show) {
		if k, v, ok := strings.Cut(strings.TrimSpace(l), "="); ok {
			props[k] = v
		}
	}
	want := managerSettings
	if _, ok := props[managerSettings[1][0]]; !ok && props[oldManagerSettings[1][0]] != "" {
		want = oldManagerSettings
	}
	var missing []string
	for _, s := range want {
		switch v, ok := props[s[0]]; {
		case !ok || v == "":
			missing = append(missing, s[1])
		case v != "0":
			enabled = append(enabled, s[1]+"="+v)
		}
	}
	if len(missing) > 0 {
		problem = "this version of systemd does not report " + strings.Join(missing, ", ")
	}
	return enabled, problem
}

// systemctl asks systemd something, within its bound: again where there is no answer, for one that is executed anew
// (systemctl daemon-reexec) listens to nobody for a moment.
func systemctl(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	var lastErr error
	for {
		cmd := exec.CommandContext(ctx, "systemctl", args...)
		cmd.Env = append(os.Environ(), "LC_ALL=C", "SYSTEMD_PAGER=", "SYSTEMD_COLORS=0")
		cmd.WaitDelay = 100 * time.Millisecond
		out, err := cmd.Output()
		switch {
		case err == nil:
			return string(out[:min(len(out), 4096)]), nil
		case ctx.Err() == nil:
			lastErr = err
		case lastErr == nil:
			return "", fmt.Errorf("systemctl did not answer within %v", systemctlTimeout)
		}
		select {
		case <-ctx.Done():
		case <-time.After(systemctlTimeout / 20):
			if !errors.Is(err, exec.ErrNotFound) {
				continue
			}
		}
		return "", fmt.Errorf("systemctl failed: %w", lastErr)
	}
}

// initialPIDNamespace is what /proc/self/ns/pid leads to in the kernel's first pid namespace (PROC_PID_INIT_INO,
// include/linux/proc_ns.h).
const initialPIDNamespace = "pid:[4026531836]"
