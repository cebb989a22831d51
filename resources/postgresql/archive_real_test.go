//go:build integration && slow

package postgresql

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
)

// As the PostgreSQL manual recommends, this command refuses to archive a file twice.
const strictArchiveCommand, plainRestoreCommand = "test ! -f /run/store/wal/%f && cp %p /run/store/wal/%f", "cp /run/store/wal/%f %p"

// startArchiving is like start, with the given parameters and an empty archive in /run/store/wal.
func (p *testPair) startArchiving(parameters settings) *testPair {
	if p == nil {
		return nil
	}
	p.sh("install -d -o postgres /run/store /run/store/wal")
	p.a.appendToConf(parameters.format())
	p.declare(declaredSettings{Parameters: parameters})
	p.start(0)
	p.tendUntil("the ledger exists", func() bool { return p.a.db.readArchiveLedger(p.a.View()).System != "" })
	return p
}

// completeSegments writes and completes n WAL files, and returns their names.
func (m *testNode) completeSegments(n int) (names []string) {
	for range n {
		m.sql("select pg_logical_emit_message(true, 'test', '')")
		names = append(names, m.sql("select pg_walfile_name(pg_switch_wal())"))
	}
	m.sql("update public.t set n = n") // This waits for the standby.
	return names
}

// awaitArchived waits until the primary has archived everything up to now, and no node retains any WAL for the archive.
func (m *testNode) awaitArchived() {
	m.p.Helper()
	m.completeSegments(1)
	m.p.tendUntil("the archive is complete", func() bool {
		ready, _ := m.db.filesWithStatus(".ready")
		l := m.db.readArchiveLedger(m.View())
		for _, n := range []*testNode{m.p.a, m.p.b} {
			if exists(n.db.linkedWALDir()) || exists(n.db.savedWALDir()) {
				return false
			}
		}
		return len(ready) == 0 && !l.hasGap() && l.Timeline == m.db.walHistory().newest
	})
}

func (m *testNode) awaitConditionText(code reason.Code, text string) {
	m.p.Helper()
	m.p.tendUntil(string(code)+" with "+text, func() bool { return strings.Contains(m.condition(code), text) })
}

// checkArchived checks that the archive has valid WAL in the given files.
func (p *testPair) checkArchived(names []string) {
	p.Helper()
	p.sh("cd /run/store/wal; for f in " + strings.Join(names, " ") + "; do $B/pg_waldump -n 1 $f; done")
}

func TestArchiveAcrossPromotions(t *testing.T) {
	p := newRedHatPair(t).startArchiving(settings{"archive_mode": "on", "archive_command": strictArchiveCommand})
	if p == nil {
		return
	}
	a, b := p.a, p.b
	const breakArchive, repairArchive = "chmod 500 /run/store/wal", "chmod 700 /run/store/wal"

	t.Log("files that were archived just before a switchover are not taken for a gap")
	a.completeSegments(2)
	p.switchOver(a, b)
	b.awaitArchived()

	t.Log("a failing archive is reported, and its backlog survives two switchovers")
	p.sh(breakArchive)
	files := b.completeSegments(2)
	p.sh("touch -d '-20 seconds' " + b.db.archiveStatusDir() + "/*.ready")
	b.awaitConditionText(reason.DatabaseArchiveFailing, files[0]+" fails")
	p.switchOver(b, a)
	p.switchOver(a, b)
	b.awaitConditionText(reason.DatabaseArchiveGap, "00000003.history, "+files[0])
	p.sh(repairArchive)
	b.awaitArchived()
	p.checkArchived(files)
	p.sh("ls /run/store/wal/00000003.history")

	t.Log("a file that only the failed primary has survives its rewind, and so does its log")
	p.sh(breakArchive)
	files = b.completeSegments(2)
	b.sql("checkpoint")
	b.completeSegments(1)
	a.sql("checkpoint")
	a.crash()
	b.sql(localCommit + "insert into public.t values (-1)")
	b.crash()
	p.sh("rm " + a.db.walDir() + "/" + files[0] + "; as touch " + b.db.dataDir + "/log/cause")
	a.boot()
	p.tendUntil("a responds", func() bool { return a.db.queryStatus(p.ctx()).drained })
	a.promote()
	p.sh(repairArchive)
	a.awaitConditionText(reason.DatabaseArchiveGap, "files "+files[0]+", and")
	b.boot()
	p.awaitInSync()
	a.awaitArchived()
	p.checkArchived(files)
	if !p.sawEvent("by pg_rewind") || !b.db.hasFile("log/cause") {
		t.Error("b was not rewound, or has lost its log")
	}

	t.Log("a gap outlasts the daemon, and ends when an operator accepts it")
	p.sh(breakArchive)
	files = a.completeSegments(1)
	a.crash()
	b.tend()
	b.promote()
	p.must(b.db.Close())
	b.awaitConditionText(reason.DatabaseArchiveGap, files[0])
	gap, _, err := b.db.Answer(p.ctx(), "", []string{RequestAcceptArchiveGap})
	if err != nil || !strings.Contains(gap, files[0]) || b.condition(reason.DatabaseArchiveGap) != "" {
		t.Errorf("the gap %s was not accepted: %v", gap, err)
	}
}

// TestArchiveMethods checks the other ways in which a new primary completes the archive without the old one.
func TestArchiveMethods(t *testing.T) {
	for name, parameters := range map[string]settings{
		"verified": {"archive_mode": "on", "archive_command": strictArchiveCommand, "restore_command": plainRestoreCommand},
		"always":   {"archive_mode": "always", "archive_command": "cmp -s %p /run/store/wal/%f || cp %p /run/store/wal/%f"},
		"library":  {"archive_mode": "on", "archive_library": "basic_archive", "basic_archive.archive_directory": "/run/store/wal"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t).startArchiving(parameters)
			if p == nil {
				return
			}
			p.tendUntil("the ledger has passed the WAL from before b's base backup", func() bool {
				l := p.a.db.readArchiveLedger(p.a.View())
				return l.NextSegment >= p.a.db.control.checkpoint/l.SegmentSize
			})
			files := p.a.completeSegments(2)
			p.sh("chmod 500 /run/store/wal")
			files = append(files, p.a.completeSegments(2)...)
			p.a.crash()
			p.b.tend()
			p.b.promote()
			p.sh("chmod 700 /run/store/wal")
			p.tendUntil("the gap is closed", func() bool { l := p.b.db.readArchiveLedger(p.b.View()); return l.Timeline == 2 && !l.hasGap() })
			p.b.awaitArchived()
			p.checkArchived(files)
		})
	}
}
