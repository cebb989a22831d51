package node

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
)

// fakeRaftFiles is a Raft store whose files can be deleted. It recreates them unless writeErr is set.
type fakeRaftFiles struct {
	deleted  bool
	writeErr error
	onWrite  func()
}

func (l *fakeRaftFiles) Gone() []string {
	if l.deleted {
		return []string{"raft.db"}
	}
	return nil
}

func (l *fakeRaftFiles) WriteAgain() error {
	if l.writeErr == nil {
		l.deleted = false
		l.onWrite()
	}
	return l.writeErr
}

// TestFileRestorer checks that missing files are reported once while they cannot be restored, and are then
// restored with their original modes, the Raft store before the keys. It also checks that a machine that is no
// longer a node does not restore them.
func TestFileRestorer(t *testing.T) {
	dir := t.TempDir()
	key, isMember := filepath.Join(dir, "pki", "node.key"), true
	log := &fakeRaftFiles{onWrite: func() {
		if _, err := os.Stat(key); err == nil {
			t.Error("the keys were restored before the Raft store")
		}
	}}
	var reported []reason.Code
	restorer := &fileRestorer{Self: "node1", Dir: dir, Log: filepath.Join(dir, "raft"), Dirs: []string{filepath.Dir(key)}, Raft: log,
		Belongs: func() bool { return isMember }, Tell: func(r reason.Reason) { reported = append(reported, r.Code) }}
	if err := errors.Join(os.Mkdir(filepath.Dir(key), 0o700), os.WriteFile(key, []byte("secret"), 0o600)); err != nil {
		t.Fatal(err)
	}
	restorer.RestoreIfMissing(false)
	deleteFiles := func() {
		t.Helper()
		log.deleted = true
		if err := os.RemoveAll(filepath.Dir(key)); err != nil {
			t.Fatal(err)
		}
	}
	checkCondition := func(code reason.Code) {
		t.Helper()
		list := restorer.Conditions()
		if code == "" && len(list) > 0 || code != "" && (len(list) != 1 || list[0].Reason.Code != code) {
			t.Errorf("%v, want %q", list, code)
		}
	}
	deleteFiles()
	restorer.RestoreIfMissing(false)
	checkCondition("") // An editor may have removed the file temporarily.
	log.writeErr = errors.New("the disk is read-only")
	for range 3 {
		restorer.RestoreIfMissing(false)
		checkCondition(reason.FilesGone)
	}
	log.writeErr = nil
	restorer.RestoreIfMissing(false)
	checkCondition(reason.FilesRewritten)
	st, err := os.Stat(key)
	d, derr := os.Stat(filepath.Dir(key))
	if b, _ := os.ReadFile(key); err != nil || derr != nil || string(b) != "secret" || st.Mode().Perm() != 0o600 || d.Mode().Perm() != 0o700 {
		t.Errorf("%q, %v, %v", b, err, derr)
	}
	if len(reported) != 2 {
		t.Errorf("told %v", reported)
	}
	deleteFiles()
	isMember = false
	restorer.RestoreIfMissing(true)
	if _, err := os.Stat(key); err == nil || !log.deleted {
		t.Error("a removed node restored its keys or its Raft store")
	}
}
