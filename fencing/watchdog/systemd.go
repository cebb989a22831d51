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

// systemctlTimeout limits one query to systemd, including retries. Tests change it.
var systemctlTimeout = 2 * time.Second

// Systemd describes the watchdog settings of PID 1. systemd can feed watchdogs itself: at any time with
// RuntimeWatchdogSec=, and during a shutdown or kexec with RebootWatchdogSec= or KExecWatchdogSec= (see
// systemd-system.conf(5)).
type Systemd struct {
	// Is reports whether PID 1 is systemd.
	Is bool
	// Why explains why the settings could not be read. It is "" if they could.
	Why string
	// Silent means that systemd did not answer. That is temporary: systemd is re-executing itself, or the
	// machine is busy.
	Silent bool
	// On lists the settings that are not 0, in the form "RebootWatchdogSec=10min".
	On []string
}

// Each entry pairs a D-Bus property of the systemd manager with its name in system.conf. Before version 243,
// systemd has only oldManagerSettings. Later versions keep ShutdownWatchdogUSec as a hidden alias of
// RebootWatchdogUSec (src/core/dbus-manager.c).
var (
	managerSettings = [][2]string{{"RuntimeWatchdogUSec", "RuntimeWatchdogSec"}, {"RebootWatchdogUSec", "RebootWatchdogSec"},
		{"KExecWatchdogUSec", "KExecWatchdogSec"}}
	oldManagerSettings = [][2]string{managerSettings[0], {"ShutdownWatchdogUSec", "ShutdownWatchdogSec"}}
)

// CheckSettings returns an error if systemd may feed a watchdog without picket's knowledge, or if its settings
// could not be read. In the first case, the error is a [*SettingsError].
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

// ReadSystemdSettings queries PID 1 for its watchdog settings. It gives up after two seconds.
func (s System) ReadSystemdSettings(ctx context.Context) Systemd {
	out := Systemd{Is: readText(s.Root+"/proc/1/comm") == "systemd"}
	if readLinkBase(s.Root+"/proc/self/ns/pid") != initialPIDNamespace {
		// This namespace's PID 1 does not shut the machine down, and the one that does is not visible from
		// here.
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

// parseManagerSettings parses the output of systemctl show. It returns the watchdog settings that are not 0
// and, if any setting is missing, a description of that problem.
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

// systemctl runs systemctl with args and returns its output. It retries after a failure until systemctlTimeout
// has passed, because systemd briefly stops answering while it re-executes itself (systemctl daemon-reexec).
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

// initialPIDNamespace is the target of /proc/self/ns/pid in the kernel's initial PID namespace
// (PROC_PID_INIT_INO in include/linux/proc_ns.h).
const initialPIDNamespace = "pid:[4026531836]"
