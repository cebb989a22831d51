package drbd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources/internal/drbdtool"
)

// checkNoDevices returns nil if /sys/block lists no DRBD device. Without drbd-utils, that is the only way to
// prove that no resource is a primary.
func checkNoDevices(sysBlock fs.FS) error {
	devices, err := fs.ReadDir(sysBlock, ".")
	for _, d := range devices {
		if strings.HasPrefix(d.Name(), "drbd") {
			return fmt.Errorf("cannot determine whether /dev/%s is a primary: %w", d.Name(), drbdtool.ErrNotInstalled)
		}
	}
	return err
}

// run runs a drbd-utils program and returns its standard output.
func (r *replica) run(ctx context.Context, args ...string) (string, error) {
	if r.fakeTools != nil {
		return r.fakeTools(args)
	}
	return drbdtool.Run(ctx, args...)
}

// isServiceEnabled reports whether drbd.service brings the resources up at boot.
func isServiceEnabled() bool {
	_, err := os.Lstat("/etc/systemd/system/multi-user.target.wants/drbd.service")
	return err == nil
}

// runDrbdadm runs drbdadm with the given arguments, followed by the name of the resource.
func (r *replica) runDrbdadm(ctx context.Context, args ...string) error {
	_, err := r.run(ctx, append(append([]string{"drbdadm"}, args...), r.name)...)
	return err
}

// readStatus reads the status of the resource from the kernel. It reads none of DRBD's files, so it works even
// if they are invalid.
func (r *replica) readStatus(ctx context.Context) (status, error) {
	if _, err := readModuleVersion(); errors.Is(err, errNoModule) && r.fakeTools == nil {
		return status{}, nil
	}
	text, err := r.run(ctx, "drbdsetup", "events2", "--now", "--statistics", r.name)
	if err != nil {
		return status{}, err
	}
	return parseStatus(r.name, text)
}

// readConfig reads and checks DRBD's files. If they are readable but unsafe, it returns both the config and an
// error.
func (r *replica) readConfig(ctx context.Context) (config, error) {
	if _, err := drbdtool.Find("drbdadm"); err != nil {
		return config{}, err
	}
	version, err := readModuleVersion()
	if err != nil {
		return config{}, err
	}
	text, err := r.run(ctx, "drbdadm", "--dry-run", "dump-xml", r.name) // --dry-run merges in the "common" section.
	if err != nil {
		return config{}, err
	}
	c := parseConfig(text)
	program, _ := os.Executable()
	err = c.checkSafety(r.name, version.isV9, cmp.Or(program, "/usr/bin/picket"))
	if !r.isProof {
		return c, err
	}
	proofErr := c.checkProof(r.name, version.isV9, isServiceEnabled())
	if err != nil && proofErr != nil { // Before a migration, the first error is expected and must not hide the second.
		return c, fmt.Errorf("%w; %w", proofErr, err)
	}
	return c, cmp.Or(err, proofErr)
}

// wakeWriter is an io.Writer that calls itself on every write and discards the data.
type wakeWriter func()

func (w wakeWriter) Write(p []byte) (int, error) {
	w()
	return len(p), nil
}

// watchEvents triggers Tend at every change in the kernel until ctx ends, because DRBD calls no handler for
// some changes.
func (r *replica) watchEvents(ctx context.Context) {
	for ctx.Err() == nil {
		if _, err := readModuleVersion(); err == nil {
			// Tend encounters the same error and reports it.
			_ = drbdtool.Stream(ctx, wakeWriter(r.cluster.Wake), "drbdsetup", "events2", r.name)
		}
		bounded.Sleep(ctx, retryDelay)
	}
}

// moduleVersion is what picket knows about one series of the kernel module.
type moduleVersion struct {
	// isV9 selects the settings and commands of DRBD 9. Only the source of 8.4 has been shown to allow "proof: replication".
	isV9 bool
	// warning is set for a series that is not in knownVersions.
	warning string
}

// knownVersions holds the series whose source the rules in DESIGN.md are based on.
var knownVersions = map[string]moduleVersion{"8.4": {}, "9.0": {isV9: true}, "9.1": {isV9: true}, "9.2": {isV9: true}, "9.3": {isV9: true}}

var errNoModule = errors.New("the DRBD kernel module is not loaded on this node: run 'modprobe drbd', " +
	"and add the module to /etc/modules-load.d")

// readModuleVersion returns the version of the loaded kernel module, or errNoModule.
func readModuleVersion() (moduleVersion, error) {
	text, err := os.ReadFile("/proc/drbd")
	if errors.Is(err, os.ErrNotExist) {
		return moduleVersion{}, errNoModule
	}
	return parseModuleVersion(string(text)), err
}

// A DRBD 9 that offers the old netlink interface calls itself 8.4, and appends its real version as "core:" (drbd_proc.c).
var versionPattern = lazyregexp.New(`^.*(?:version|core): (\d+\.\d+)`)

// parseModuleVersion parses /proc/drbd. An unknown series gets the stricter rules, which are those of DRBD 9.
func parseModuleVersion(text string) moduleVersion {
	if m := versionPattern.FindStringSubmatch(text); m != nil {
		if v, ok := knownVersions[m[1]]; ok {
			return v
		}
	}
	line, _, _ := strings.Cut(text, "\n")
	return moduleVersion{isV9: true, warning: fmt.Sprintf("picket does not know this DRBD (%.80q), and treats it like DRBD 9: test a failover, and upgrade picket", line)}
}
