package filesystem

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestParseSwapFilesAndExports checks that the swap files and NFS exports under the mount points are found in
// the kernel's tables.
func TestParseSwapFilesAndExports(t *testing.T) {
	points := []string{"/webdata", "/srv/a b"}
	text := "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n/dev/sda2 partition 1 0 -2\n/webdata/swap file 1 0 -3\n/srv/a\\040b/s file 1 0 -4\n/webdataother/s file 1 0 -5\n/webdata/x partition 1 0 0\n"
	if d := cmp.Diff([]kernelUse{{kind: "swap", name: "/webdata/swap"}, {kind: "swap", name: "/srv/a b/s"}}, parseSwapFiles(text, points), cmp.AllowUnexported(kernelUse{})); d != "" {
		t.Error(d)
	}
	text = "# Version 1.1\n# Path Client(Flags) # IPs\n/webdata/pub\t10.0.0.0/24(rw,root_squash,sync)\n/webdata/pub\t*(ro)\n/home\t*(ro)\n/webdata\n"
	if d := cmp.Diff([]kernelUse{{kind: "export", name: "/webdata/pub"}}, parseExports(text, points), cmp.AllowUnexported(kernelUse{})); d != "" {
		t.Error(d)
	}
}
