//go:build integration

package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster/clustertest"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/members"
)

// TestWaysBack does what is printed where a node has lost its log or its keys: its files are moved away, and it joins
// again under its name with a token of another node, while the cluster file names it.
func TestWaysBack(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.apply(y.file("prod", "web"))
	raft := func(b *box) string { return filepath.Join(b.paths.StateDir, members.RaftDir) }
	for name, harm := range map[string]func(*box) error{
		"copied":  func(b *box) error { return copied(raft(b)) },
		"damaged": func(b *box) error { return os.Truncate(filepath.Join(raft(b), "raft.db"), 100) },
		"gone":    func(b *box) error { return os.Remove(filepath.Join(raft(b), "raft.db")) },
	} {
		b := y.follower()
		if !b.leave() {
			t.Fatalf("%s: %s did not leave in order", name, b.name)
		}
		if err := harm(b); err != nil {
			t.Fatal(err)
		}
		var says string
		eventually(t, patience, "the others say why it does not start", func() bool {
			if err := b.tryStart(); err == nil || !strings.Contains(err.Error(), b.paths.RejoinInstructions(b.name)) {
				t.Fatalf("%s: no way back in %v", name, err)
			}
			s, err := y.leading().cli.Status(t.Context())
			for _, c := range s.Conditions {
				if c.Code == "DAEMON_FAILS" {
					says = c.Text
				}
			}
			return err == nil && says != ""
		})
		if !strings.Contains(says, "picket token create on another node") {
			t.Errorf("%s: the way back is cut off: %s", name, says)
		}
		if err := b.anew(); err != nil {
			t.Fatalf("%s: it does not join again: %v", name, err)
		}
		b.start()
		y.settled(3)
	}
	y.runs("web")
	y.nobodyFenced()
}

// copied replaces all files below a directory by copies, as a move to a new disk does.
func copied(dir string) error {
	old := dir + ".old"
	return errors.Join(os.Rename(dir, old), os.CopyFS(dir, os.DirFS(old)), os.RemoveAll(old))
}

// anew moves all files of a machine away, and joins it again under its name.
func (b *box) anew() error {
	b.t.Helper()
	for i, path := range []string{b.paths.StateDir, b.paths.ConfigPath} {
		if err := os.Rename(path, filepath.Join(b.t.TempDir(), string(rune('a'+i)))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			b.t.Fatal(err)
		}
	}
	l := b.yard.leading()
	o := b.joinOptions(l, l.must(control.Operation{Kind: "token-create"}).Token)
	for {
		_, err := members.Join(within(b.t, patience), o)
		if err == nil || !strings.Contains(err.Error(), "too many concurrent join requests") {
			return err
		}
		<-time.After(time.Second)
	}
}

// A machine that owned something when its disk was lost takes its place once somebody has proven it off, as the refusal
// says. And one that has lost its node file only is led to the same way.
func TestWayBackOfAnOwner(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.apply(y.file("prod", "web"))
	b := y.runs("web")
	f := b.bmc.Faults()
	f.Dead = true
	b.bmc.SetFaults(f)
	b.crash()
	eventually(t, patience, "it may still own the group", func() bool {
		err := b.anew()
		return err != nil && strings.Contains(err.Error(), "power off this machine, run 'picket fence confirm "+b.name)
	})
	if err := (*chassis)(b).PowerOff(); err != nil {
		t.Fatal(err)
	}
	eventually(t, patience, "the word is taken", func() bool {
		_, err := y.leading().cli.Operate(t.Context(), control.Operation{Kind: "fence-confirm", Node: b.name, Confirm: b.name, Reason: "the cord is in my hand"})
		return err == nil
	})
	f.Dead = false
	b.bmc.SetFaults(f)
	if err := (*chassis)(b).PowerOn(); err != nil {
		t.Fatal(err)
	}
	eventually(t, patience, "the last command of the fence has ended", func() bool { return b.anew() == nil })
	b.start()
	y.settled(3)

	if b = y.follower(); !b.leave() {
		t.Error("it did not leave in order")
	}
	if err := os.Remove(b.paths.ConfigPath); err != nil {
		t.Fatal(err)
	}
	clustertest.RequireError(t, b.tryStart(), "run picket init or picket join")
	_, err := members.Join(within(t, patience), b.joinOptions(y.leading(), y.leading().must(control.Operation{Kind: "token-create"}).Token))
	clustertest.RequireError(t, err, "stop picket and remove "+b.paths.StateDir)
	eventually(t, patience, "it is missed", func() bool {
		err := b.anew()
		if err != nil && !strings.Contains(err.Error(), "try again in ") {
			t.Fatal(err)
		}
		return err == nil
	})
	b.start()
	y.settled(3)
}

// A small file that cannot be read is removed, as the error says, and made anew.
func TestSmallFilesAreMadeAnew(t *testing.T) {
	t.Parallel()
	y := newYard(t, 1)
	y.found("prod")
	b := y.boxes[0]
	for _, name := range []string{"seen.json", members.PeersFile, members.TimingFile} {
		b.crash()
		path := filepath.Join(b.paths.StateDir, name)
		if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		clustertest.RequireError(t, b.tryStart(), "cannot read "+path)
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		b.start()
		y.leading()
	}
}
