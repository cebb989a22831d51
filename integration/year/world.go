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
)

const (
	// todays is the name of today's picket among the programs of the lab.
	todays = "picket-today"
	// patient is a timing for computers that have more to do than one lab.
	patient = "{profile: default, lease: 7s, watchdog: 7s, raft_heartbeat: 800ms, raft_election: 800ms, raft_lease: 800ms}"
	// commandTimeout is how long a person waits for a command.
	commandTimeout = 30 * time.Second
)

// stage is what all worlds of a run have in common.
type stage struct {
	// pickets are the programs by release; "" is today's.
	pickets map[string]string
	timing  string
	// stood says what of this computer stood still since a time of check.Now.
	stood func(since int64) string
}

// world is a cluster with its site, and what is seen of it.
type world struct {
	*harness.Bed
	*stage
	members []string
	release string
	// third is where two machines have their third vote, and machine the witness where that is one.
	third   string
	machine *cluster.WitnessMachine
	seen    witness
	stop    func()

	// pgVersion is the version of PostgreSQL, or "" in a story without it. db is nil until that group has been added.
	pgVersion string
	db        *database

	// edits has the changes of the cluster file that are in force, by the turn that made them.
	edits     sync.Map
	applying  sync.Mutex
	finalized atomic.Bool
}

// newWorld forms the cluster of a story in a directory, and returns when its services are served.
func newWorld(ctx context.Context, st *stage, dir string, s story) (*world, error) {
	if _, err := os.Stat("/usr/lib/ocf"); err != nil {
		return nil, fmt.Errorf("%w: it has no /usr/lib/ocf: install resource-agents", netlab.ErrUnsupported)
	}
	w := &world{stage: st, members: nodes, release: s.release, third: s.third}
	w.finalized.Store(s.release == "")
	o := cluster.Options{Lab: netlab.Options{
		Picket: st.pickets[s.release], Daemon: []string{"sh", "-c", unit}, RestartDaemon: 100 * time.Millisecond,
		Env: []string{"PICKET_CLOCK_SHIFT=/etc/picket/knobs/clock"}, DiskMiB: 128, EchoEvery: askEvery,
	}}
	if s.witness {
		w.members, o.Lab.Witness = nodes[:2], nodes[2]
	}
	if s.third != "" {
		w.members, o.Lab.Nodes, o.Third = nodes[:2], nodes[:2], atBMCs
	}
	var err error
	if s.postgres {
		if w.pgVersion, err = pgtest.Version(); err != nil {
			return nil, fmt.Errorf("%w; -postgres=false generates years without it", err)
		}
		o.Lab.Own = pgtest.Dirs()
	}
	for _, g := range groups {
		o.VIPs = append(o.VIPs, netip.MustParseAddr(g.address))
	}
	o.File = w.clusterFile().String()
	o.Ready = func(_ context.Context, c *cluster.Cluster) error {
		w.Bed = &harness.Bed{Cluster: c, Dir: dir}
		return w.furnish()
	}
	if w.Bed, err = harness.Form(ctx, dir, o); err != nil {
		return nil, err
	}
	w.stop = w.watch(ctx)
	if s.third == atMachine {
		err = w.useWitnessMachine(ctx)
	}
	if err == nil {
		err = w.addDatabase(ctx)
	}
	if err == nil {
		err = w.place(ctx, s.placed)
	}
	if err != nil {
		return nil, errors.Join(err, w.end())
	}
	return w, nil
}

// groups returns the groups that the cluster has now.
func (w *world) groups() []group {
	if w.db != nil {
		return allGroups
	}
	return groups
}

// furnish gives the nodes their programs and scripts.
func (w *world) furnish() error {
	bin := filepath.Join(w.Dir, "bin")
	errs := []error{os.MkdirAll(filepath.Join(w.shared(), livesDir), 0o755), copyProgram("/proc/self/exe", filepath.Join(bin, "year"))}
	for name := range programs() {
		errs = append(errs, os.Symlink("year", filepath.Join(bin, name)))
	}
	first := todays
	errs = append(errs, copyProgram(w.pickets[""], filepath.Join(bin, todays)))
	if w.release != "" {
		first = "picket-" + w.release
		errs = append(errs, copyProgram(w.pickets[w.release], filepath.Join(bin, first)))
	}
	for _, n := range w.Nodes {
		errs = append(errs, w.install(n, first))
	}
	for _, n := range w.members {
		for _, g := range groups {
			path, text := g.program()
			errs = append(errs, w.put(n, g.script, g.source(), 0o755), w.put(n, path, text, 0o755))
		}
	}
	// From now on each node has a version of its own.
	return errors.Join(append(errs, link("/etc/picket/picket", filepath.Join(bin, "picket")))...)
}

// place moves groups to where a story wants them, and waits until all is well.
func (w *world) place(ctx context.Context, placed map[string]string) error {
	for group, node := range placed {
		if err := unlessRefused(w.order(ctx, 0, "group move "+group+" --to "+node)); err != nil {
			return err
		}
	}
	return cluster.Until(ctx, time.Minute, func() (string, error) {
		for group, node := range placed {
			if w.seen.owner(group) != node {
				return group + " is not on " + node, nil
			}
		}
		return w.unwell(ctx), nil
	})
}

// end ends the world, and removes its directory.
func (w *world) end() error {
	w.stop()
	if w.machine != nil {
		w.machine.Close()
	}
	return w.End()
}

func (w *world) shared() string { return filepath.Join(w.Dir, "shared") }

// etc is the path of what a node has below /etc/picket. That can be changed while the node is off, too.
func (w *world) etc(node, path string) string {
	return filepath.Join(w.Dir, "nodes", node, "etc", path)
}

// put writes a file of a node as a package manager does: nobody sees half of it.
func (w *world) put(node, path, text string, mode fs.FileMode) error {
	path = w.etc(node, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	// A fork of this process while the file is open would make it busy for who wants to run it.
	syscall.ForkLock.RLock()
	err := os.WriteFile(path+".new", []byte(text), 0o600)
	syscall.ForkLock.RUnlock()
	return errors.Join(err, os.Chmod(path+".new", mode), os.Rename(path+".new", path))
}

// replace puts a file, or with mode 0 removes it, and returns how to have back what was there.
func (w *world) replace(node, path, text string, mode uint32) (restore func() error, err error) {
	remove := func() error { return os.RemoveAll(w.etc(node, path)) }
	restore = remove
	if st, err := os.Stat(w.etc(node, path)); err == nil && !strings.HasPrefix(path, "knobs/") {
		was, err := os.ReadFile(w.etc(node, path))
		if err != nil {
			return nil, err
		}
		restore = func() error { return w.put(node, path, string(was), st.Mode()) }
	}
	if mode == 0 {
		return restore, remove()
	}
	return restore, w.put(node, path, text, fs.FileMode(mode))
}

// install makes one of the lab's programs the picket of a node; installed says which is.
func (w *world) install(node, program string) error {
	return link(nodeBin+"/"+program, w.etc(node, "picket"))
}

func (w *world) installed(node string) string {
	target, _ := os.Readlink(w.etc(node, "picket")) // furnish has made it
	return filepath.Base(target)
}

func link(target, path string) error {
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

// failed is a command that ended with another code than 0.
type failed struct {
	line string
	netlab.Output
}

func (f *failed) Error() string {
	return fmt.Sprintf("%.60s: exit code %d: %.200s", f.line, f.Code, strings.Join(strings.Fields(f.Stderr+f.Stdout), " "))
}

// refused reports whether picket has understood a command, and has not done it.
func refused(err error) bool {
	var f *failed
	return errors.As(err, &f) && (f.Code == 2 || f.Code == 4)
}

func unlessRefused(err error) error {
	if refused(err) {
		return nil
	}
	return err
}

// sh runs a command line on a node.
func (w *world) sh(ctx context.Context, node, line string) error {
	return w.run(ctx, node, line, "")
}

func (w *world) run(ctx context.Context, node, line, input string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	out, err := w.Lab.RunInput(ctx, []byte(input), node, "sh", "-c", line)
	if err == nil && out.Code != 0 {
		return &failed{line, out}
	}
	return err
}

// answering is a node whose daemon runs; n chooses among them.
func (w *world) answering(ctx context.Context, n int) (string, error) {
	up, err := w.Up(ctx)
	if err != nil || len(up) == 0 {
		return "", errors.Join(err, errors.New("no daemon runs"))
	}
	return up[n%len(up)], nil
}

// order gives picket a command.
func (w *world) order(ctx context.Context, n int, line string) error {
	node, err := w.answering(ctx, n)
	if err != nil {
		return err
	}
	return w.sh(ctx, node, "picket "+line)
}

var reToken = regexp.MustCompile(`picket1\.\w+\.\w+`)

// join lets a node join by a token from another one; n chooses that.
func (w *world) join(ctx context.Context, n int, node string) error {
	via, err := w.answering(ctx, n)
	if err != nil {
		return err
	}
	out, err := w.Must(ctx, via, "token", "create", "--ttl", "1m")
	if err != nil {
		return err
	}
	i, j, role := w.Index(node), w.Index(via), "member"
	if node == w.Witness {
		role = "witness"
	}
	return w.sh(ctx, node, fmt.Sprintf("picket join %s,%s --token %s --name %s --role %s --link eth0=%s --link eth1=%s --no-start",
		netlab.Addr(j, public), netlab.Addr(j, private), reToken.FindString(out.Stdout), node, role, netlab.Addr(i, public), netlab.Addr(i, private)))
}

// clusterFile is the site's file with the edits that are in force.
func (w *world) clusterFile() clusterFile {
	f := clusterFile{
		members: w.members, timing: w.timing, comment: "the site",
		bmc: map[string]string{}, without: map[string]string{}, checks: map[string]string{}, more: map[string]string{},
	}
	if w.db != nil {
		f.pgVersion = w.pgVersion
	}
	for _, change := range w.edits.Range {
		change.(func(*clusterFile))(&f)
	}
	slices.Sort(f.extra)
	return f
}

// apply puts that file in force. One at a time, or an older one could come last.
func (w *world) apply(ctx context.Context, n int, flags string) error {
	w.applying.Lock()
	defer w.applying.Unlock()
	return w.applyText(ctx, n, w.clusterFile().String(), flags)
}

func (w *world) applyText(ctx context.Context, n int, text, flags string) error {
	node, err := w.answering(ctx, n)
	if err != nil {
		return err
	}
	return w.run(ctx, node, "cat >/etc/picket/$$.yaml; picket apply "+flags+" /etc/picket/$$.yaml; e=$?; rm /etc/picket/$$.yaml; exit $e", text)
}
