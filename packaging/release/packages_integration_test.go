//go:build integration

package release_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestPackageVersion checks that dpkg orders later builds after earlier ones, and a release after the
// development builds and release candidates that preceded it.
func TestPackageVersion(t *testing.T) {
	versionOf := func(program string) string {
		t.Helper()
		cmd := exec.Command("./packages.sh", "version")
		cmd.Env = append(os.Environ(), "VERSION="+program)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", program, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	dev := versionOf("0.2.0-dev+gfffffffff")
	if !regexp.MustCompile(`^0\.2\.0~dev(\.\d{14}\+gfffffffff)?$`).MatchString(dev) {
		t.Errorf("a build between releases has version %s", dev)
	}
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("needs dpkg to compare versions")
	}
	order := []string{versionOf("0.1.0+gfffffffff"), "0.2.0~dev.20200101000000+gfffffffff", dev,
		versionOf("0.2.0-rc1+g000000000"), versionOf("0.2.0+g000000000"), versionOf("0.10.0")}
	for i := range order[1:] {
		if err := exec.Command("dpkg", "--compare-versions", order[i], "lt", order[i+1]).Run(); err != nil {
			t.Errorf("%s is not older than %s", order[i], order[i+1])
		}
	}
}
