package members

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/unitfiles"
)

// startUnit enables and starts picket.service, installing the unit first unless a package provides it, and
// returns notes for the operator. If noStart is set, systemd is not running, or the paths are not the defaults,
// which the unit requires, the notes give the command that starts the daemon manually.
func startUnit(ctx context.Context, p config.Paths, noStart bool) ([]string, error) {
	manual := "start the daemon with: picket daemon --config " + p.ConfigPath + " --state-dir " + p.StateDir + " --socket " + p.Socket
	if hasDefaultPaths(p) {
		manual = "start the daemon with: picket daemon"
	}
	if noStart {
		return []string{manual}, nil
	}
	if !hasSystemd() {
		return []string{"systemd is not running on this machine; " + manual}, nil
	}
	if !hasDefaultPaths(p) {
		return []string{"no systemd unit was installed, because the paths are not the defaults; " + manual}, nil
	}
	return installAndStartUnit(ctx, "picket.service")
}

func hasDefaultPaths(p config.Paths) bool {
	return p == config.Paths{ConfigPath: config.DefaultConfigPath, StateDir: config.DefaultStateDir, Socket: config.DefaultSocket}
}

// ensureUnitStarted is like startUnit, but does nothing if the daemon is already running in the way that
// startUnit would arrange. It reports whether it has enabled or started the unit.
func ensureUnitStarted(ctx context.Context, p config.Paths, noStart bool) (started bool, notes []string, err error) {
	usesUnit := !noStart && hasSystemd() && hasDefaultPaths(p)
	if usesUnit && isUnitEnabledAndActive(ctx, "picket.service") || !usesUnit && isListening(p.Socket) {
		return false, nil, nil
	}
	notes, err = startUnit(ctx, p, noStart)
	return usesUnit, notes, err
}

func isUnitEnabledAndActive(ctx context.Context, unit string) bool {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return systemctl(ctx, "is-enabled", unit) == nil && systemctl(ctx, "is-active", unit) == nil
}

// isListening reports whether a daemon accepts connections on the control socket.
func isListening(socket string) bool {
	c, err := net.DialTimeout("unix", socket, time.Second)
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}

// StartWitnessUnit enables and starts picket-witness.service, installing the unit first unless a package provides
// it, and returns notes for the operator. If systemd is not running, it does nothing and returns no notes.
func StartWitnessUnit(ctx context.Context) ([]string, error) {
	if !hasSystemd() {
		return nil, nil
	}
	return installAndStartUnit(ctx, "picket-witness.service")
}

func installAndStartUnit(ctx context.Context, unit string) ([]string, error) {
	plan, _, err := planUnitFileChanges()
	if err != nil {
		return nil, err
	}
	if err := plan.Apply(); err != nil {
		return nil, fmt.Errorf("install the systemd unit: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for _, args := range [][]string{{"daemon-reload"}, {"enable", "--now", unit}} {
		if err := systemctl(ctx, args...); err != nil {
			return nil, err
		}
	}
	return append(unitOverrideNotes(plan), unit+" is enabled and running"), nil
}

// UpdateSystemdUnits brings the systemd units up to date with this executable after an upgrade, and returns notes for
// the operator. It does not start or stop anything, and it does nothing unless it runs as root.
//
// If picket.service runs a different executable, UpdateSystemdUnits acts only if installed is true, meaning that this
// executable was just installed together with its units. A stray copy of picket in some directory must not
// become the daemon.
func UpdateSystemdUnits(ctx context.Context, installed bool) ([]string, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	plan, self, err := planUnitFileChanges()
	if err != nil || !plan.Ours && (!installed || plan.Packaged == "") {
		return nil, err
	}
	var notes []string
	if installed || plan.Packaged == "" { // a package upgrade also reloads, and the notes should appear only once
		notes = unitOverrideNotes(plan)
	}
	changes := plan.Changes()
	if err := plan.Apply(); err != nil {
		return notes, fmt.Errorf("update the systemd unit: %w", err)
	}
	switch {
	case len(changes) == 0:
	case plan.Packaged == "":
		notes = append(notes, "updated for this version: "+strings.Join(changes, ", "))
	default:
		notes = append(notes, "the units in "+plan.Packaged+" replace the copies that picket installed in /etc")
	}
	if after, _, err := planUnitFileChanges(); err == nil && !plan.Ours && plan.Runs != "" && after.Runs != plan.Runs {
		notes = append(notes, fmt.Sprintf("picket.service now starts %[1]s, but the running daemon keeps using %[2]s, even after a reload; to switch without a restart, run: ln -sf %[1]s %[2]s && picket reload", self, plan.Runs))
	}
	if !hasSystemd() || len(changes) == 0 && !installed {
		return notes, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return notes, systemctl(ctx, "daemon-reload")
}

func hasSystemd() bool { _, err := os.Stat("/run/systemd/system"); return err == nil } // see sd_booted(3)

// planUnitFileChanges returns the changes that the systemd units need in order to match this executable, and the
// executable's path.
func planUnitFileChanges() (plan unitfiles.Plan, self string, err error) {
	if self, err = os.Executable(); err != nil {
		return plan, "", fmt.Errorf("find the picket binary: %w", err)
	}
	if plan, err = unitfiles.NewPlan("", self); err != nil {
		return plan, "", fmt.Errorf("read the systemd unit: %w", err)
	}
	return plan, self, nil
}

// unitOverrideNotes returns a note for each unit file that the plan leaves in place although it overrides this
// version's unit.
func unitOverrideNotes(plan unitfiles.Plan) (notes []string) {
	for _, path := range plan.Kept {
		text, remedy := plan.DescribeOverride(path)
		notes = append(notes, text+"; "+remedy)
	}
	return notes
}

// systemctl runs systemctl with args. It retries until ctx is canceled if the connection to systemd fails, as
// it does while systemd is restarting itself.
func systemctl(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
		if err == nil {
			return nil
		}
		output := strings.TrimSpace(string(out))
		if !isBusConnectionError(output) || ctx.Err() != nil {
			return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, output)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// isBusConnectionError reports whether the output of systemctl shows a failed connection to systemd rather than
// a failed request. The messages come from sd-bus and errno.
func isBusConnectionError(output string) bool {
	for _, s := range []string{"Connection reset by peer", "Connection refused", "Transport endpoint is not connected",
		"Disconnected from bus", "Connection terminated", "Message recipient disconnected"} {
		if strings.Contains(output, s) {
			return true
		}
	}
	return false
}
