package share

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/votetest"
)

func wantError(t *testing.T, err error, wantErr string) {
	t.Helper()
	if s := fmt.Sprint(err); err == nil || !strings.Contains(s, wantErr) || strings.Contains(s, "hush") {
		t.Errorf("got %v, want %q and no secret", err, wantErr)
	}
}

func TestParse(t *testing.T) {
	for want, spellings := range map[string][]string{
		"nfs:filer:/a/b":                  {"nfs://filer/a/b", "NFS://Filer:/a//b/", "nfs:filer/a/b", "\ufeff \"nfs4: filer:/a/b\"\r\n"},
		"nfs:[fd00::5]:/":                 {"nfs://[fd00::5]/"},
		"nfs://filer:2050/a?vers=3":       {"nfs:filer:2050/a?vers=3"},
		"nfs:/mnt/a":                      {"nfs:///mnt/a/"},
		"smb://filer/my share$/b":         {`\\filer\my share$\b`, "//filer/my share$/b/", `smb:\\filer\my share$\b`, "cifs://filer/my%20share$/b"},
		"smb://filer/a?credentials=/root": {"smb:filer/a?credentials=%2Froot"},
	} {
		for _, s := range append(spellings, want) {
			if a, err := Parse(s); err != nil || a.String() != want {
				t.Errorf("%q is %s, %v; want %s", s, a, err, want)
			}
		}
	}
	for s, wantErr := range map[string]string{
		"filer:/a":                    "neither NFS nor SMB",
		"nfs:":                        "nfs:filer:/export/dir",
		"nfs:filer":                   "nfs:filer:/export/dir",
		"nfs:fd00::5:/a":              "nfs:filer:/export/dir",
		"nfs:[filer]:/a":              "not an IP address",
		"nfs://filer:0/a":             "port",
		"nfs:filer:/a?vers=2":         "vers=3",
		"nfs:filer:/a\tb":             "unprintable",
		"nfs:/mnt/a?vers=3":           "remove ?vers",
		"smb://filer/":                "smb://filer/share/dir",
		"smb://me:hush@filer/a":       "must not contain credentials",
		"smb://me:/hush@filer/a":      "must not contain credentials",
		"smb://filer/a?password=hush": "unknown option",
	} {
		_, err := Parse(s)
		wantError(t, err, wantErr)
	}
}

// newLocalStore returns a store in a local directory that uses the SMB or the NFS layout.
func newLocalStore(path string, smb bool) vote.Store {
	s := New(Address{path: path, smb: smb}, "ab").(*store)
	s.openRoot = func(context.Context) (*os.File, bool, error) {
		f, err := os.Open(path)
		return f, smb, err
	}
	return s
}

// TestContract checks the store contract for both layouts in a local directory. The tests against real servers
// are in integration/vmlab/stores.
func TestContract(t *testing.T) {
	for _, smb := range []bool{false, true} {
		root := t.TempDir()
		votetest.Contract(t, 20, func(ids.Node) vote.Store { return newLocalStore(root, smb) })
		all, _ := filepath.Glob(root + "/picket-ab/*")
		claims, _ := filepath.Glob(root + "/picket-ab/claim-*")
		if len(claims) != 22 || len(all) != len(claims) {
			t.Errorf("the share contains %v, want 22 claims and nothing else", all)
		}
	}
}

func TestDamagedClaimIsAnError(t *testing.T) {
	for _, smb := range []bool{false, true} {
		root := t.TempDir()
		s := newLocalStore(root, smb)
		defer s.Close()
		if err := s.Offer(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(root+"/picket-ab/claim-0.1", nil, 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := vote.ClaimIfFree(t.Context(), s, 1, vote.Claim{By: "node1"})
		wantError(t, err, "claim-0.1 is not in the format that picket writes")
	}
}

func TestEmptyMountPointIsRefused(t *testing.T) {
	root := t.TempDir()
	a, err := Parse("nfs:" + root)
	if err != nil {
		t.Fatal(err)
	}
	s := New(a, "ab")
	defer s.Close()
	wantError(t, s.Offer(t.Context(), 1), "no NFS share is mounted")
	_, err = vote.Read(t.Context(), s, 1)
	wantError(t, err, "no NFS share is mounted")
	if made, _ := os.ReadDir(root); len(made) > 0 {
		t.Errorf("the store created %v in the empty mount point", made)
	}
}
