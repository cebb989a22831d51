package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/stall"
)

const (
	// currentProgram is the name of the current picket binary among the lab's programs.
	currentProgram = "picket-today"
	// relaxedTiming is a timing setting for hosts that run more than one lab.
	relaxedTiming = "{profile: default, lease: 7s, watchdog: 7s, raft_heartbeat: 800ms, raft_election: 800ms, raft_lease: 800ms}"
	// commandTimeout is how long the administrator waits for a command.
	commandTimeout = 30 * time.Second
)

// A testEnv holds what all clusters of one run share.
type testEnv struct {
	// binaries maps a release to the path of its picket binary. The key "" is the current version.
	binaries map[string]string
	timing   string
	// host records the stalls of the machine that runs the test.
	host *stall.Watcher
}

// A labCluster is a running cluster together with its services and its observer.
type labCluster struct {
	*harness.Testbed
	*testEnv
	members []string
	release string
	// witnessKind is the kind of witness of a two-node cluster. witnessServer is set if it is witnessAtServer.
	witnessKind   string
	witnessServer *cluster.WitnessServer
	observer      observer
	stop          func()

	expiry bool // as in scenario
	// pgVersion is the version of PostgreSQL, or "" in a scenario without it. db is nil until that group has
	// been added.
	pgVersion string
	db        *databaseState

	// edits holds the active configuration changes. It maps an *eventTask to a func(*clusterConfig).
	edits     sync.Map
	applyMu   sync.Mutex
	finalized atomic.Bool
	// hasPager is set once a configuration with pagerScript is active. The oldest release has no alerts.
	hasPager atomic.Bool

	// adminReloads lists the successful reloads that performStep has run.
	adminReloads []adminReload
	reloadsMu    sync.Mutex
}

// An adminReload is a reload of a node's daemon. Its start and end are values of check.Now.
type adminReload struct {
	node     string
	from, to int64
}

// newLabCluster creates the cluster for a scenario in dir, and waits until its services are up.
func newLabCluster(ctx context.Context, env *testEnv, dir string, s scenario) (*labCluster, error) {
	if _, err := os.Stat("/usr/lib/ocf"); err != nil {
		return nil, fmt.Errorf("%w: it has no /usr/lib/ocf: install resource-agents", netlab.ErrUnsupported)
	}
	lc := &labCluster{testEnv: env, members: nodeNames, release: s.release, witnessKind: s.witnessKind, expiry: s.expiry}
	lc.finalized.Store(s.release == "")
	lc.hasPager.Store(s.release == "")
	o := cluster.Options{Lab: netlab.Options{
		Picket: env.binaries[s.release], Daemon: []string{"sh", "-c", unitScript}, RestartDaemon: 100 * time.Millisecond,
		Env: []string{"PICKET_CLOCK_SHIFT=/etc/picket/knobs/clock"}, DiskMiB: 128, EchoEvery: requestInterval,
	}}
	if s.witnessNode {
		lc.members, o.Lab.Witness = nodeNames[:2], nodeNames[2]
	}
	if s.witnessKind != "" {
		lc.members, o.Lab.Nodes, o.WitnessStore = nodeNames[:2], nodeNames[:2], witnessAtBMCs
	}
	var err error
	if s.postgres {
		if lc.pgVersion, err = pgtest.Version(); err != nil {
			return nil, fmt.Errorf("%w; -postgres=false generates years without it", err)
		}
		o.Lab.Own = pgtest.Dirs()
	}
	for _, g := range scriptGroups {
		o.VIPs = append(o.VIPs, netip.MustParseAddr(g.address))
	}
	o.File = lc.currentConfig().String()
	o.BeforeApply = func(_ context.Context, c *cluster.Cluster) error {
		lc.Testbed = &harness.Testbed{Cluster: c, Dir: dir}
		return lc.installFiles()
	}
	if lc.Testbed, err = harness.FormCluster(ctx, dir, o); err != nil {
		return nil, err
	}
	lc.stop = lc.startObserver(ctx)
	if s.witnessKind == witnessAtServer {
		err = lc.useWitnessServer(ctx)
	}
	if err == nil {
		err = lc.addDatabase(ctx)
	}
	if err == nil {
		err = lc.placeGroups(ctx, s.placement)
	}
	if err != nil {
		return nil, errors.Join(err, lc.close())
	}
	return lc, nil
}

// groups returns the groups that the cluster currently has.
func (lc *labCluster) groups() []groupSpec {
	if lc.db != nil {
		return allGroups
	}
	return scriptGroups
}

// installFiles installs the programs and scripts on the nodes.
func (lc *labCluster) installFiles() error {
	bin := filepath.Join(lc.Dir, "bin")
	errs := []error{os.MkdirAll(filepath.Join(lc.sharedDir(), instancesDir), 0o755), copyProgram("/proc/self/exe", filepath.Join(bin, "year"))}
	for name := range labPrograms() {
		errs = append(errs, os.Symlink("year", filepath.Join(bin, name)))
	}
	first := currentProgram
	errs = append(errs, copyProgram(lc.binaries[""], filepath.Join(bin, currentProgram)))
	if lc.release != "" {
		first = "picket-" + lc.release
		errs = append(errs, copyProgram(lc.binaries[lc.release], filepath.Join(bin, first)))
	}
	for _, n := range lc.Nodes {
		errs = append(errs, lc.installPicket(n, first), lc.writeFile(n, "scripts/pager", pagerScript, 0o755))
	}
	for _, n := range lc.members {
		for _, g := range scriptGroups {
			path, text := g.program()
			errs = append(errs, lc.writeFile(n, g.script, g.scriptText(), 0o755), lc.writeFile(n, path, text, 0o755))
		}
	}
	// Resolve picket through a per-node symbolic link, so that each node can run its own version.
	return errors.Join(append(errs, replaceSymlink("/etc/picket/picket", filepath.Join(bin, "picket")))...)
}

// placeGroups moves groups to the given nodes, and waits until the cluster is healthy.
func (lc *labCluster) placeGroups(ctx context.Context, placement map[string]string) error {
	for group, node := range placement {
		if err := ignoreRefusal(lc.runPicket(ctx, 0, "group move "+group+" --to "+node)); err != nil {
			return err
		}
	}
	return cluster.PollUntil(ctx, time.Minute, func() (string, error) {
		for group, node := range placement {
			if lc.observer.lastServingNode(group) != node {
				return group + " is not on " + node, nil
			}
		}
		return lc.healthProblem(ctx), nil
	})
}

// close shuts the cluster down and removes its directory.
func (lc *labCluster) close() error {
	lc.stop()
	if lc.witnessServer != nil {
		lc.witnessServer.Close()
	}
	return errors.Join(lc.Lab.CheckNoPanic(), lc.Close())
}

func (lc *labCluster) sharedDir() string { return filepath.Join(lc.Dir, "shared") }

// etcPath returns the host path of a file below a node's /etc/picket. The file can be changed even while the
// node is off.
func (lc *labCluster) etcPath(node, path string) string {
	return filepath.Join(lc.Dir, "nodes", node, "etc", path)
}

// writeFile atomically writes a file below a node's /etc/picket, as a package manager does.
func (lc *labCluster) writeFile(node, path, text string, mode fs.FileMode) error {
	path = lc.etcPath(node, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	// If this process forked while the file is open, the child would inherit the descriptor and executing the
	// file would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	err := os.WriteFile(path+".new", []byte(text), 0o600)
	syscall.ForkLock.RUnlock()
	return errors.Join(err, os.Chmod(path+".new", mode), os.Rename(path+".new", path))
}

// replaceFile writes a file below a node's /etc/picket, or removes it if mode is 0. It returns a function that
// restores the original. Restoring a knob always removes it.
func (lc *labCluster) replaceFile(node, path, text string, mode uint32) (restore func() error, err error) {
	remove := func() error { return os.RemoveAll(lc.etcPath(node, path)) }
	restore = remove
	if st, err := os.Stat(lc.etcPath(node, path)); err == nil && !strings.HasPrefix(path, "knobs/") {
		original, err := os.ReadFile(lc.etcPath(node, path))
		if err != nil {
			return nil, err
		}
		restore = func() error { return lc.writeFile(node, path, string(original), st.Mode()) }
	}
	if mode == 0 {
		return restore, remove()
	}
	return restore, lc.writeFile(node, path, text, fs.FileMode(mode))
}

// installPicket makes one of the lab's programs the picket binary of a node.
func (lc *labCluster) installPicket(node, program string) error {
	return replaceSymlink(nodeBin+"/"+program, lc.etcPath(node, "picket"))
}

// installedPicket returns the name of the lab program that is a node's picket binary.
func (lc *labCluster) installedPicket(node string) string {
	target, _ := os.Readlink(lc.etcPath(node, "picket")) // installFiles created the link.
	return filepath.Base(target)
}

func replaceSymlink(target, path string) error {
	return errors.Join(os.Symlink(target, path+".new"), os.Rename(path+".new", path))
}

func copyProgram(from, to string) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(to, b, 0o755)
}

// An exitError reports a command that exited with a nonzero code.
type exitError struct {
	line string
	netlab.Output
}

func (f *exitError) Error() string {
	return fmt.Sprintf("%.60s: exit code %d: %.200s", f.line, f.Code, strings.Join(strings.Fields(f.Stderr+f.Stdout), " "))
}

// isRefusal reports whether err means that picket rejected a command as invalid (exit code 2) or refused it
// (4), so that the command had no effect.
func isRefusal(err error) bool {
	var f *exitError
	return errors.As(err, &f) && (f.Code == 2 || f.Code == 4)
}

func ignoreRefusal(err error) error {
	if isRefusal(err) {
		return nil
	}
	return err
}

// runShell runs a shell command line on a node. It returns an *exitError if the exit code is not 0.
func (lc *labCluster) runShell(ctx context.Context, node, line string) error {
	return lc.runShellWithInput(ctx, node, line, "")
}

func (lc *labCluster) runShellWithInput(ctx context.Context, node, line, input string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	out, err := lc.Lab.RunInput(ctx, []byte(input), node, "sh", "-c", line)
	if err == nil && out.Code != 0 {
		return &exitError{line, out}
	}
	return err
}

// pickRunningNode returns a node whose daemon is running. n selects among those nodes.
func (lc *labCluster) pickRunningNode(ctx context.Context, n int) (string, error) {
	up, err := lc.NodesWithRunningDaemon(ctx)
	if err != nil || len(up) == 0 {
		return "", errors.Join(err, errors.New("no daemon runs"))
	}
	return up[n%len(up)], nil
}

// runPicket runs picket with the arguments in line, on the running node that n selects.
func (lc *labCluster) runPicket(ctx context.Context, n int, line string) error {
	node, err := lc.pickRunningNode(ctx, n)
	if err != nil {
		return err
	}
	return lc.runShell(ctx, node, "picket "+line)
}

var reToken = regexp.MustCompile(`picket1\.\w+\.\w+`)

// join joins a node to the cluster with a token from the running node that n selects.
func (lc *labCluster) join(ctx context.Context, n int, node string) error {
	via, err := lc.pickRunningNode(ctx, n)
	if err != nil {
		return err
	}
	out, err := lc.PicketChecked(ctx, via, "token", "create", "--ttl", "1m")
	if err != nil {
		return err
	}
	i, j, role := lc.NodeIndex(node), lc.NodeIndex(via), "member"
	if node == lc.Witness {
		role = "witness"
	}
	return lc.runShell(ctx, node, fmt.Sprintf("picket join %s,%s --token %s --name %s --role %s --link eth0=%s --link eth1=%s --no-start",
		netlab.Addr(j, publicLink), netlab.Addr(j, privateLink), reToken.FindString(out.Stdout), node, role, netlab.Addr(i, publicLink), netlab.Addr(i, privateLink)))
}

// currentConfig returns the cluster configuration with the active edits.
func (lc *labCluster) currentConfig() clusterConfig {
	f := clusterConfig{
		members: lc.members, timing: lc.timing, comment: "the site", expiry: lc.expiry,
		bmc: map[string]string{}, excludedNode: map[string]string{}, monitor: map[string]string{}, extraResource: map[string]string{},
	}
	if lc.db != nil {
		f.pgVersion = lc.pgVersion
	}
	if lc.finalized.Load() {
		f.alerts = []string{"{program: /etc/picket/scripts/pager, severity: critical}"}
	}
	for _, change := range lc.edits.Range {
		change.(func(*clusterConfig))(&f)
	}
	slices.Sort(f.extraGroups)
	return f
}

// applyConfig applies the result of currentConfig. Calls are serialized, so that an older configuration cannot
// overwrite a newer one.
func (lc *labCluster) applyConfig(ctx context.Context, n int, flags string) error {
	lc.applyMu.Lock()
	defer lc.applyMu.Unlock()
	hasPager := lc.finalized.Load()
	err := lc.applyConfigText(ctx, n, lc.currentConfig().String(), flags)
	if err == nil {
		lc.hasPager.Store(hasPager)
	}
	return err
}

func (lc *labCluster) applyConfigText(ctx context.Context, n int, text, flags string) error {
	node, err := lc.pickRunningNode(ctx, n)
	if err != nil {
		return err
	}
	return lc.runShellWithInput(ctx, node, "cat >/etc/picket/$$.yaml; picket apply "+flags+" /etc/picket/$$.yaml; e=$?; rm /etc/picket/$$.yaml; exit $e", text)
}
