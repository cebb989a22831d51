package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// mendAgain is the pause after a copy has failed.
const mendAgain = 30 * time.Second

// replace is Tend where the data directory is not the copy that it should be.
func (d *Database) replace(ctx context.Context, v resources.View, why string) resources.ReplicaStatus {
	d.resign()
	me := v.Node(v.Self)
	if me.Complete && d.control.system == "" && !exists(filepath.Join(d.etc, unfinishedFile)) {
		// A volume that is not mounted yet looks the same. A running primary removes the node from the set anyway.
		return failed(fmt.Errorf("%s; if the data directory is on a separate volume, mount that volume", why))
	}
	if me.Complete {
		if d.control.system != "" && !exists(filepath.Join(d.etc, unfinishedFile)) {
			why += "; if no other node has an in-sync replica and you want to use this data, remove " + d.recordFile()
		}
		return resources.ReplicaStatus{Is: state.CopyLost, Why: why}
	}
	if v.Passive {
		return waits(why)
	}
	o, _ := d.ask(v, false)
	switch {
	case o == nil && v.Owner == "" && d.rec.System == "" && !d.empty() && !exists(filepath.Join(d.etc, unfinishedFile)):
		return ready() // The node may have joined again with its old data, which an operator can choose.
	case o == nil && v.Owner == "":
		return resources.ReplicaStatus{Is: state.CopyLost, Why: why} // An operator can choose this too, but status prefers any other.
	case o == nil:
		return d.unfed(o)
	case d.data == "":
		if err := d.create(ctx, o.Port); err != nil {
			return failed(err)
		}
	}
	if d.foreign(o) && v.Accepted < me.Behind.Since {
		return failed(fmt.Errorf("%s contains other data, which picket does not overwrite; to move it aside, run: "+
			"pg_ctlcluster %d %s stop; mv %[1]s %[1]s.old", d.data, d.Version, d.Name))
	}
	if err := d.accept(v, o); err != nil {
		return failed(err)
	}
	if d.rec.System == "" && d.control.system == o.System && !d.inProduction() && exists(filepath.Join(d.data, "standby.signal")) &&
		!exists(filepath.Join(d.etc, unfinishedFile)) { // a standby from before picket
		if err := d.remember(func(r *record) { r.System = o.System }); err != nil {
			return failed(err)
		}
		return d.unfed(o)
	}
	if d.rec.System == "" {
		why = "the replica has not been initialized yet"
	}
	return d.mend(v, o, why, 0)
}

// foreign reports whether the data directory has data that picket has not put there as a copy of the primary's.
func (s *site) foreign(o *offer) bool {
	return !s.empty() && !(s.ours() && s.rec.System == o.System) && !exists(filepath.Join(s.etc, unfinishedFile)) &&
		(s.control.system != o.System || !exists(filepath.Join(s.data, "standby.signal")))
}

// mend has the copy rewound or made anew in the background, once this node is out of the set.
func (d *Database) mend(v resources.View, o *offer, why string, ahead int64) resources.ReplicaStatus {
	switch {
	case v.Node(v.Self).Complete:
		return waits(why)
	case o == nil || o.host == "":
		return d.unfed(o)
	case d.repairErr != nil && time.Since(d.repairEnded) < mendAgain:
		return failed(d.repairErr)
	}
	d.disconnect()
	m := &mender{site: d.site, cluster: d.cluster, view: v, offer: o, why: why, progress: new(atomic.Pointer[string])}
	d.rewound = why == whyAhead && !d.rewound
	rewind := d.rewound
	d.repair = begin(d.cluster, func(ctx context.Context) (struct{}, error) { return struct{}{}, m.mend(ctx, rewind, ahead) })
	d.repairEpoch, d.repairWhy, d.progress = v.Epoch, why, m.progress
	return waits(why)
}

// mending tells of a rewind or a copy that is under way. It ends one whose source is not the owner any more.
func (d *Database) mending(v resources.View) (resources.ReplicaStatus, bool) {
	if d.repair == nil {
		return resources.ReplicaStatus{}, false
	}
	stale := v.Epoch != d.repairEpoch || v.Passive || v.Node(v.Self).Complete
	if stale {
		d.repair.end()
	}
	if !d.repair.ended() {
		c := waits(d.repairWhy)
		if p := d.progress.Load(); p != nil {
			c.Progress = *p
		}
		return c, true
	}
	if d.repairErr = d.repair.err; stale {
		d.repairErr = nil
	}
	d.recopied = d.recopied && d.repair.err == nil // one that failed is made again
	d.repair, d.repairEnded = nil, time.Now()
	d.started, d.startErr, d.moved = time.Time{}, nil, time.Time{}
	return resources.ReplicaStatus{}, false
}

// mender brings a copy up to date that cannot follow its primary.
type mender struct {
	site
	cluster  resources.Cluster
	view     resources.View
	offer    *offer
	why      string
	progress *atomic.Pointer[string]
}

func (m *mender) lane() ids.Resource { return m.id + "/copy" }

func (m *mender) announce(how, cost string) {
	m.progress.Store(&how)
	m.cluster.Tell(reason.New(reason.CopyAnew, "node", string(m.view.Self), "resource", string(m.id), "how", how, "cost", m.why+"; "+cost))
}

func (m *mender) mend(ctx context.Context, rewind bool, ahead int64) error {
	programs, err := m.on.Programs()
	if err != nil {
		return err
	}
	if err := programs.Clear(ctx, m.lane()); err != nil { // of a daemon that was killed
		return err
	}
	out, err := m.cluster.Ask(ctx, m.view.Owner, askSize)
	if err != nil {
		return err
	}
	if err := m.stop(ctx); err != nil {
		return err
	}
	if err := m.readControl(ctx); err != nil {
		return err
	}
	// Before version 16 pg_rewind would look at the wrong timeline of a copy that has no checkpoint on its newest.
	if c := m.control; rewind && c.rewindable && (m.Version >= 16 || c.endTimeline <= c.timeline) {
		m.announce("by pg_rewind from "+string(m.view.Owner), "the diverged writes ("+state.FormatBytes(ahead)+" of WAL) are discarded, "+
			"and later changes are copied")
		if err = m.rewind(ctx); err == nil || ctx.Err() != nil {
			return err
		}
		m.why = err.Error()
	} else if rewind {
		m.why += ", and pg_rewind cannot undo those writes"
	}
	return m.copy(ctx, number(out))
}

// unfinished keeps the data directory from being started until change has ended well. Then it is a copy of the primary.
func (m *mender) unfinished(change func() error) error {
	if v := m.cluster.View(); v.Epoch != m.view.Epoch || v.Node(v.Self).Complete || !v.Node(v.Owner).Complete {
		return errors.New("the primary has changed")
	}
	if _, err := writeIn(m.etc, unfinishedFile, unfinishedText, 0o644); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	if err := m.markStandby(); err != nil {
		return err
	}
	o := m.offer
	if err := m.remember(func(r *record) { *r = record{System: o.System, Epoch: o.Epoch, Made: o.Made, Settings: o.Settings} }); err != nil {
		return err
	}
	return removeIn(m.etc, unfinishedFile)
}

func removeIn(dir, name string) error {
	path := filepath.Join(dir, name)
	return cmp.Or(os.Remove(path), atomicfile.SyncDir(filepath.Dir(path)))
}

func (m *mender) rewind(ctx context.Context) error {
	return m.unfinished(func() error {
		_, err := m.run(ctx, m.lane(), m.program("pg_rewind"), "--no-ensure-shutdown", "--target-pgdata", m.data,
			"--source-server", m.offer.source(m.etc, resyncOptions, "dbname=postgres"))
		return err
	})
}

// copy makes a new copy beside the old one, or in its place where that cannot be. Data of others is moved aside.
func (m *mender) copy(ctx context.Context, size int64) error {
	next, old := m.data+".picket-new", m.data+".picket-old"
	if err := errors.Join(os.RemoveAll(next), os.RemoveAll(old)); err != nil {
		return err
	}
	// A cluster that looks empty may have roles, or tables of single-user mode. It is small, so it is kept too.
	another := m.control.system != "" && m.control.system != m.offer.System
	keep := m.foreign(m.offer) || another
	how, cost := "by a base backup from "+string(m.view.Owner), state.FormatBytes(size)+" are copied"
	if why := m.notBeside(size); why != "" {
		if m.foreign(m.offer) || another && m.control.objectsBefore {
			return fmt.Errorf("%s contains other data that cannot be moved aside because %s: empty the directory manually", m.data, why)
		}
		m.announce(how, cost+" and replace the old data, because "+why)
		return m.unfinished(func() error { return m.copyInPlace(ctx, size) })
	}
	if keep {
		old = m.data + ".before-" + time.Now().UTC().Format("20060102-150405")
		cost += ", and the existing data is moved to " + old
	}
	m.announce(how, cost)
	if err := m.backUp(ctx, next, size); err != nil {
		return err
	}
	err := m.unfinished(func() error {
		if err := os.Rename(m.data, old); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return cmp.Or(os.Rename(next, m.data), atomicfile.SyncDir(filepath.Dir(m.data)))
	})
	if err == nil && !keep {
		err = os.RemoveAll(old)
	}
	return err
}

// notBeside says why a new copy cannot be made beside the old one; "" if it can.
func (m *mender) notBeside(size int64) string {
	var dir, parent unix.Stat_t
	wal, _ := os.Readlink(filepath.Join(m.data, "pg_wal"))
	_, free := room(filepath.Dir(m.data))
	switch {
	case unix.Stat(m.data, &dir) == nil && unix.Stat(filepath.Dir(m.data), &parent) == nil && dir.Dev != parent.Dev:
		return "the data directory is a mount point"
	case wal != "" || m.rec.WAL != "" || len(m.tablespaces()) > 0:
		return "parts of the database are stored outside the data directory"
	case free < size+size/10:
		return "the disk does not have enough space for both copies"
	}
	return ""
}

func (m *mender) tablespaces() []string {
	list, _ := filepath.Glob(filepath.Join(m.data, "pg_tblspc", "*", fmt.Sprintf("PG_%d_*", m.Version)))
	return list
}

// copyInPlace empties the old copy as the user postgres, since it follows that user's links.
func (m *mender) copyInPlace(ctx context.Context, size int64) error {
	wal, _ := filepath.EvalSymlinks(filepath.Join(m.data, "pg_wal"))
	if wal != "" && filepath.Dir(wal) != m.data {
		if err := m.remember(func(r *record) { r.WAL = wal }); err != nil {
			return err
		}
	}
	dirs, more := []string{m.data}, []string(nil)
	if m.rec.WAL != "" {
		dirs, more = append(dirs, m.rec.WAL), []string{"--waldir", m.rec.WAL}
	}
	_ = os.Remove(filepath.Join(m.data, "lost+found")) // root's, and pg_basebackup wants nothing there
	if spaces := m.tablespaces(); len(spaces) > 0 {
		if _, err := m.run(ctx, m.lane(), append([]string{"/bin/rm", "-rf", "--"}, spaces...)...); err != nil {
			return err
		}
	}
	for _, dir := range dirs {
		if _, err := m.run(ctx, m.lane(), "/usr/bin/find", dir, "-mindepth", "1", "-delete"); err != nil && exists(dir) {
			return err
		}
	}
	return m.backUp(ctx, m.data, size, more...)
}

// backUp fills a directory with a base backup, and tells how far that has come.
func (m *mender) backUp(ctx context.Context, dir string, size int64, more ...string) error {
	if err := cmp.Or(os.MkdirAll(filepath.Dir(dir), 0o755), os.MkdirAll(dir, 0o700), give(dir)); err != nil {
		return err
	}
	counting, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		for counting.Err() == nil {
			text := fmt.Sprintf("%s of %s copied", state.FormatBytes(min(sizeOf(dir), size)), state.FormatBytes(size))
			m.progress.Store(&text)
			select {
			case <-counting.Done():
			case <-time.After(2 * time.Second):
			}
		}
	}()
	_, err := m.run(ctx, m.lane(), append([]string{m.program("pg_basebackup"), "--pgdata", dir, "--dbname", m.offer.source(m.etc, resyncOptions),
		"--slot", slot(m.view.Self), "--checkpoint=fast", "--no-password", "--no-manifest"}, more...)...)
	return err
}

func sizeOf(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil {
			if info, err := e.Info(); err == nil {
				sum += info.Size()
			}
		}
		return nil
	})
	return sum
}
