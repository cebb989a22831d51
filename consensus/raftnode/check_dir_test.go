package raftnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

// TestCheckSnapshotsWhileReaped checks that a snapshot which the running node replaces during the check is not reported
// as damage, and that a snapshot which stays unreadable is.
func TestCheckSnapshotsWhileReaped(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	s := newStore(nil, filepath.Join(dir, dbName), "", func(error) {})
	sn, err := openSnapshots(dir, s, raft.NewInmemStore(), hclog.NewNullLogger())
	must(err)
	write := func(index uint64) string {
		sink, err := sn.Create(1, index, 1, raft.Configuration{}, 1, &raft.InmemTransport{})
		must(err)
		must(sink.(*snapshotSink).SnapshotSink.Close())
		return filepath.Join(dir, snapDir, sink.ID())
	}
	oldest := write(10)
	write(20)

	// A named pipe holds the check at the oldest snapshot, after it has listed the directory.
	pipe := filepath.Join(oldest, "meta.json")
	must(os.Remove(pipe))
	must(unix.Mkfifo(pipe, 0o600))
	done := make(chan error, 1)
	go func() {
		index, err := checkSnapshotFiles(dir, s)
		if err == nil && index != 30 {
			err = fmt.Errorf("got the index %d, want 30", index)
		}
		done <- err
	}()
	w, err := os.OpenFile(pipe, os.O_WRONLY, 0)
	must(err)
	must(os.RemoveAll(oldest))
	latest := write(30)
	must(w.Close())
	must(<-done)

	must(os.Remove(filepath.Join(latest, "meta.json")))
	if _, err := checkSnapshotFiles(dir, s); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v without meta.json, want ErrDamaged", err)
	}
}
