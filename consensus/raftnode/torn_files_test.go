package raftnode

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestTornStore checks that a store that is truncated or has a damaged page is either refused or has lost no
// data.
func TestTornStore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, m := buildStore(t, 40)
		m.mesh.Close()
		path := filepath.Join(m.dir, dbName)
		good, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		want, err := readStoreContents(m.dir, path)
		if err != nil {
			t.Fatal(err)
		}
		page, refused, intact := os.Getpagesize(), 0, 0
		try := func(what string, bad []byte) {
			t.Helper()
			if err := os.WriteFile(path, bad, 0o600); err != nil { // Writing in place keeps the inode.
				t.Fatal(err)
			}
			got, err := readStoreContents(m.dir, path)
			switch {
			case errors.Is(err, ErrDamaged):
				refused++
				if !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "join it again") {
					t.Errorf("%s: error %v does not contain the path and the recovery step", what, err)
				}
			case err != nil:
				t.Errorf("%s: unexpected error: %v", what, err)
			case !slices.Equal(got, want):
				t.Fatalf("%s: the corruption was not detected, got %v", what, got)
			default:
				intact++
			}
		}
		for at := 0; at < len(good); at += page / 2 {
			try(fmt.Sprintf("cut off at %d", at), good[:at])
		}
		for at := 0; at < len(good); at += page {
			bad := slices.Clone(good)
			clear(bad[at:min(at+page, len(bad))])
			try(fmt.Sprintf("page %d is zero", at/page), bad)
			bad = slices.Clone(good)
			copy(bad[at+page/2:min(at+page, len(bad))], bytes.Repeat([]byte{0xff}, page))
			try(fmt.Sprintf("page %d is torn", at/page), bad)
		}
		t.Logf("%d stores refused, %d intact", refused, intact)
		if refused < 10 || intact < 10 {
			t.Errorf("%d stores were refused and %d were intact, want at least 10 of each", refused, intact)
		}
	})
}

// TestTornSnapshot checks that Open fails, and names the path, if any file of a snapshot is truncated, zeroed
// or missing.
func TestTornSnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.tuneOptions = func(o *Options) { o.TrailingLogs = 1 }
		c.bootstrap()
		m := c.members[0]
		for i := range 10 {
			c.propose(fmt.Sprint("state", i))
		}
		if err := m.node.Snapshot(wait.Context(t, 5*time.Second)); err != nil {
			t.Fatal(err)
		}
		c.stop(m)
		for _, file := range []string{"state.bin", "meta.json"} {
			found, err := filepath.Glob(filepath.Join(m.dir, snapDir, "*", file))
			if err != nil || len(found) != 1 {
				t.Fatalf("snapshots: %v %v", found, err)
			}
			good, err := os.ReadFile(found[0])
			if err != nil {
				t.Fatal(err)
			}
			zero := slices.Clone(good)
			clear(zero[len(zero)/2:])
			for what, bad := range map[string][]byte{"empty": {}, "cut off": good[:len(good)/2], "one byte short": good[:len(good)-1], "zero from the middle on": zero, "gone": nil} {
				err := os.WriteFile(found[0], bad, 0o600)
				if what == "gone" {
					err = os.Remove(found[0])
				}
				if err != nil {
					t.Fatal(err)
				}
				err = c.open(m)
				if err == nil && what == "one byte short" && len(m.fsm.list()) == 10 {
					c.stop(m) // The last byte of meta.json is only a newline.
					continue
				}
				if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), m.dir) || !strings.Contains(err.Error(), "join it again") {
					t.Errorf("%s, %s: got %v", file, what, err)
				}
				c.stop(m)
			}
			if err := os.WriteFile(found[0], good, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.open(m); err != nil || len(m.fsm.list()) < 10 {
			t.Errorf("the intact snapshot was not restored: %v, digest %s", err, hex.EncodeToString([]byte(m.fsm.digest())))
		}
	})
}
