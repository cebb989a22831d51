package kit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCredentials(t *testing.T) {
	path := filepath.Join(t.TempDir(), "credentials")
	read := func(text string, mode os.FileMode) string {
		if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
		c, err := ReadCredentials(path, "key=SECRET")
		if err != nil && strings.Contains(err.Error(), "hush") {
			t.Errorf("the error contains the secret: %v", err)
		}
		return fmt.Sprintf("<%s> %v", c.Get("other", "key"), err)
	}
	for text, want := range map[string]string{
		"key=hush=#,": "<hush=#,> <nil>",
		"\ufeff# a note\r\n\r\n  KEY = hush \t\r\n":   "<hush> <nil>",
		"export KEY=' hush '\n":                       "< hush > <nil>",
		"[picket]\nkey = \"hush\"\n":                  "<hush> <nil>",
		"[a]\nkey=no\n[default]\nkey=hush\n[b]\nk=no": "<hush> <nil>",
		"":                           "<> <nil>",
		"[a]\nkey=hush\n[b]\nkey=no": "[default]",
		"\nhush\n":                   "line 2",
		"\xff\xfek\x00=\x00":         "UTF-8",
	} {
		if got := read(text, 0o600); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
	if got := read("key=hush", 0o640); !strings.HasPrefix(got, "<> ") || !strings.HasSuffix(got, "'chmod 600 "+path+"'") {
		t.Errorf("group-readable credentials file: got %s, want an error that suggests chmod 600", got)
	}
}

func TestLaneRunsOneCallAtATime(t *testing.T) {
	l, release := NewLane(), make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	if _, err := Run(ctx, l, func() (int, error) { cancel(); <-release; return 1, nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("Run of a hung call = %v, want context.Canceled", err)
	}
	ctx, cancel = context.WithCancel(t.Context())
	go cancel()
	if _, err := Run(ctx, l, func() (int, error) { t.Error("the lane ran two calls concurrently"); return 2, nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("Run behind a hung call = %v, want context.Canceled", err)
	}
	close(release)
	if n, err := Run(t.Context(), l, func() (int, error) { return 3, nil }); n != 3 || err != nil {
		t.Errorf("Run after the hung call returned = %d, %v; want 3, nil", n, err)
	}
}

func TestParseClaim(t *testing.T) {
	if c, ok := ParseClaim("node-1.41"); !ok || c.By != "node-1" || c.Entry != 41 {
		t.Errorf("%+v, %t", c, ok)
	}
	for _, s := range []string{"", "node1", "node1.", ".41", "node1.041", "node1.41\n", "a/b.1"} {
		if c, ok := ParseClaim(s); ok {
			t.Errorf("ParseClaim(%q) = %+v, want a failure", s, c)
		}
	}
}
