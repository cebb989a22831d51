package members

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/unitfiles"
)

// startUnit enables and starts the unit if systemd runs, and installs it where no package has. Otherwise it returns
// what to run. The unit works with the default paths only.
func startUnit(ctx context.Context, p config.Paths, noStart bool) ([]string, error) {
	manual := "start the daemon with: picket daemon --config " + p.ConfigPath + " --state-dir " + p.StateDir + " --socket " + p.Socket
	if p.ConfigPath == config.DefaultConfigPath && p.StateDir == config.DefaultStateDir &&
		p.Socket == config.DefaultSocket {
		manual = "start the daemon with: picket daemon"
	}
	if noStart {
		return []string{manual}, nil
	}
	if !hasSystemd() {
		return []string{"systemd is not running on this machine; " + manual}, nil
	}
	if manual != "start the daemon with: picket daemon" {
		return []string{"no systemd unit was installed, because the paths are not the defaults; " + manual}, nil
	}
	return installAndStartUnit(ctx, "picket.service")
}

// StartWitness enables and starts picket-witness.service, and installs it where no package has. It returns no notes
// where systemd does not run.
func StartWitness(ctx context.Context) ([]string, error) {
	if !hasSystemd() {
		return nil, nil
	}
	return installAndStartUnit(ctx, "picket-witness.service")
}

func installAndStartUnit(ctx context.Context, unit string) ([]string, error) {
	plan, _, err := planUnits()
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
	return append(overrideNotes(plan), unit+" is enabled and running"), nil
}

// UpdateUnits gives systemd the units of this program after an upgrade, and returns what there is to say. It starts and
// stops nothing. Where picket.service runs another program it does nothing, unless this one has just been installed with
// its units: a picket that lies around in some directory must not become the daemon.
func UpdateUnits(ctx context.Context, installed bool) ([]string, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	plan, self, err := planUnits()
	if err != nil || !plan.Ours && (!installed || plan.Packaged == "") {
		return nil, err
	}
	var notes []string
	if installed || plan.Packaged == "" { // a package reloads, too, and says it once
		notes = overrideNotes(plan)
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
	if after, _, err := planUnits(); err == nil && !plan.Ours && plan.Runs != "" && after.Runs != plan.Runs {
		notes = append(notes, fmt.Sprintf("picket.service now starts %[1]s, but the running daemon keeps using %[2]s, even after a reload; to switch without a restart, run: ln -sf %[1]s %[2]s && picket reload", self, plan.Runs))
	}
	if !hasSystemd() || len(changes) == 0 && !installed {
		return notes, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return notes, systemctl(ctx, "daemon-reload")
}

func hasSystemd() bool { _, err := os.Stat("/run/systemd/system"); return err == nil } // sd_booted(3)

func planUnits() (plan unitfiles.Plan, self string, err error) {
	if self, err = os.Executable(); err != nil {
		return plan, "", fmt.Errorf("find the picket binary: %w", err)
	}
	if plan, err = unitfiles.NewPlan("", self); err != nil {
		return plan, "", fmt.Errorf("read the systemd unit: %w", err)
	}
	return plan, self, nil
}

func overrideNotes(plan unitfiles.Plan) (notes []string) {
	for _, path := range plan.Kept {
		text, remedy := plan.DescribeOverride(path)
		notes = append(notes, text+"; "+remedy)
	}
	return notes
}

// systemctl runs systemctl, and repeats it if systemd is restarting itself and closes the connection.
func systemctl(ctx context.Context, args ...string) error {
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

// isBusConnectionError reports whether systemctl lost its connection, and the request itself did not fail. The texts
// are those of sd-bus and errno.
func isBusConnectionError(output string) bool {
	for _, s := range []string{"Connection reset by peer", "Connection refused", "Transport endpoint is not connected",
		"Disconnected from bus", "Connection terminated", "Message recipient disconnected"} {
		if strings.Contains(output, s) {
			return true
		}
	}
	return false
}
