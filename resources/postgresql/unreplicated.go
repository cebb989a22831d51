package postgresql

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// Standbys receive neither the rows of unlogged tables nor most replication slots, so a switchover loses them.

const (
	// RequestSwitchoverLoss asks a running primary to describe what a switchover would lose. Its argument is the target, or "" if that
	// is not known. The result is "" if nothing would be lost.
	RequestSwitchoverLoss = "switchover-loss"
	// requestSlotCopies asks a standby for the names of the failover slots of which it has a usable copy.
	requestSlotCopies = "slot-copies"

	// unloggedScanCostFactor makes a database with many files be searched less often, so that the search takes 1% of the time.
	unloggedScanCostFactor = 100
)

// isLatestPrimary reports whether this replica was the primary, and no other node has been granted the group since.
func (s *diskState) isLatestPrimary(v resources.View) bool {
	ended := v.LastEpoch
	if v.Owner == v.Self {
		ended = v.Node(v.Self).Copy.After // A grant requires a report from after the end of the previous epoch.
	} else if v.Owner != "" {
		return false
	}
	return s.wasLastPrimary() && ended <= s.rec.PrimaryEpoch
}

// unloggedRelations returns the paths of the init forks, which only unlogged tables, indexes and sequences have.
func (s *diskState) unloggedRelations() []string {
	inBase, _ := fs.Glob(os.DirFS(s.dataDir), "base/*/*_init")
	inTablespaces, _ := fs.Glob(os.DirFS(s.dataDir), "pg_tblspc/*/*/*/*_init")
	return append(inBase, inTablespaces...)
}

// hasUnloggedRows reports whether an unlogged table has had rows since it was last truncated. The files show that for all
// databases, and without a server. The init fork of a table is empty, unlike that of an index or a sequence.
func (s *diskState) hasUnloggedRows() bool {
	hasPages := func(name string) bool {
		info, err := fs.Stat(os.DirFS(s.dataDir), name)
		return err == nil && info.Size() > 0
	}
	return slices.ContainsFunc(s.unloggedRelations(), func(fork string) bool {
		return !hasPages(fork) && hasPages(strings.TrimSuffix(fork, "_init"))
	})
}

// describeLoss describes the loss of slots, and of the rows of unlogged tables. It returns "" if there are neither.
func describeLoss(slots []string, unloggedRows bool) string {
	var parts []string
	if unloggedRows {
		parts = append(parts, "the rows of unlogged tables")
	}
	if len(slots) > 0 {
		parts = append(parts, "the replication slots "+strings.Join(slots, ", "))
	}
	return strings.Join(parts, " and ")
}

// unloggedScan is the latest result of hasUnloggedRows.
type unloggedScan struct {
	hasRows bool
	next    time.Time
}

// unreplicatedData returns ReplicaStatus.Unreplicated. It never works in the background, because a failback could begin before the
// first result.
func (d *Database) unreplicatedData(v resources.View, st serverStatus) string {
	if !d.isLatestPrimary(v) || len(v.Nodes) < 2 {
		d.unlogged = unloggedScan{}
		return ""
	}
	if began := time.Now(); !began.Before(d.unlogged.next) {
		hasRows := d.hasUnloggedRows()
		d.unlogged = unloggedScan{hasRows, began.Add(unloggedScanCostFactor * time.Since(began))}
	}
	slots := d.userSlots
	if slots == nil && !st.isResponsive() {
		slots = d.slotsOnDisk()
	}
	return describeLoss(d.slotsAtRisk(slots, d.slotSyncObstacle()), d.unlogged.hasRows)
}

func (d *Database) answerSwitchoverLoss(ctx context.Context, r request) (any, error) {
	if !r.disk.isLatestPrimary(r.view) {
		return nil, errors.New("the server is not the primary")
	}
	slots, err := r.disk.queryUserSlots(ctx, r.disk.queryOnce)
	if err != nil {
		slots = r.disk.slotsOnDisk()
	}
	obstacle := r.disk.slotSyncObstacle()
	lost := r.disk.slotsAtRisk(slots, obstacle)
	wanted := slots.names(func(s userSlot) bool { return s.failover && s.isLasting() && !s.invalid })
	for _, p := range otherNodes(r.view) {
		isTarget := p.Name == ids.Node(r.args[0]) || r.args[0] == "" && p.Complete
		if !isTarget || len(wanted) == 0 || obstacle != "" {
			continue
		}
		out, _ := d.cluster.Ask(ctx, p.Name, requestSlotCopies)
		copies, _ := decodeJSON[[]string]([]byte(out)) // A standby that does not respond is not known to have any.
		if missing := slices.DeleteFunc(slices.Clone(wanted), func(name string) bool { return slices.Contains(copies, name) }); len(missing) > 0 {
			lost = append(lost, strings.Join(missing, ", ")+" (not known to be copied to "+string(p.Name)+" yet)")
		}
	}
	return describeLoss(lost, r.disk.hasUnloggedRows()), nil
}

func (d *Database) answerSlotCopies(ctx context.Context, r request) (any, error) {
	slots, err := r.disk.queryUserSlots(ctx, r.disk.queryOnce)
	return slots.names(func(s userSlot) bool { return s.synced && !s.temporary && !s.invalid }), err
}
