//go:build integration

package keepalived

import (
	"bufio"
	"compress/gzip"
	"os"
	"regexp"
	"slices"
	"testing"
)

// manual is keepalived.conf(5) of the package keepalived. Its keywords are bold at the begin of a line; what it shows
// besides in that way is prose.
const manual = "/usr/share/man/man5/keepalived.conf.5.gz"

var (
	bold  = regexp.MustCompile(`^\s*\\fB([a-z][\w-]*|[A-Z]+_\w+|SSL)`)
	prose = []string{"keepalived", "include", "includer", "includem", "includew", "includeb", "includea", "or", "start", "val1"}
)

// TestManual: the installed version has no keyword that is not known here.
func TestManual(t *testing.T) {
	f, err := os.Open(manual)
	if err != nil {
		t.Skipf("needs keepalived's manual (apt-get install keepalived): %v", err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for s := bufio.NewScanner(z); s.Scan(); {
		m := bold.FindStringSubmatch(s.Text())
		if m == nil || slices.Contains(prose, m[1]) {
			continue
		}
		if found++; !knows(m[1]) {
			t.Errorf("%s is not known: %s", m[1], s.Text())
		}
	}
	if found < 300 {
		t.Errorf("only %d keywords were found in %s", found, manual)
	}
}
