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

// manualPath is the location of keepalived.conf(5) in the keepalived package. The manual prints keywords in
// bold at the start of a line; nonKeywords lists the other words that it formats that way.
const manualPath = "/usr/share/man/man5/keepalived.conf.5.gz"

var (
	boldKeyword = regexp.MustCompile(`^\s*\\fB([a-z][\w-]*|[A-Z]+_\w+|SSL)`)
	nonKeywords = []string{"keepalived", "include", "includer", "includem", "includew", "includeb", "includea", "or", "start", "val1"}
)

// TestManualKeywords checks that the importer knows every keyword in the manual of the installed keepalived.
func TestManualKeywords(t *testing.T) {
	f, err := os.Open(manualPath)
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
		m := boldKeyword.FindStringSubmatch(s.Text())
		if m == nil || slices.Contains(nonKeywords, m[1]) {
			continue
		}
		if found++; !isKnownKeyword(m[1]) {
			t.Errorf("%s is not known: %s", m[1], s.Text())
		}
	}
	if found < 300 {
		t.Errorf("only %d keywords were found in %s", found, manualPath)
	}
}
