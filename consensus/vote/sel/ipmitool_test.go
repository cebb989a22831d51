//go:build integration

package sel

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/integration/bmcsim"
)

// TestFullRemedy checks that the command that the error for a full log recommends saves the log and frees its
// space.
func TestFullRemedy(t *testing.T) {
	if _, err := exec.LookPath("ipmitool"); err != nil {
		t.Skip("needs ipmitool to run the suggested command")
	}
	ctx := t.Context()
	b, s, err := fillLog(t, func(t *testing.T, l *bmcsim.Log) *fixture { return startBMCOn(t, l, nil) })
	_, remedy, _ := strings.Cut(err.Error(), "clear the log with: ")
	tool := fmt.Sprintf("ipmitool -I lanplus -C 3 -L OPERATOR -H 127.0.0.1 -p %d -U %s -f %s", b.opts.BMC.Port, user, b.opts.BMC.PasswordFile)
	cmd := exec.CommandContext(ctx, "sh", "-c", strings.ReplaceAll(remedy, "ipmitool", tool))
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", remedy, err, out)
	}
	if saved, err := os.ReadFile(filepath.Join(cmd.Dir, "FILE")); err != nil || strings.Count(string(saved), "\n") < 40 {
		t.Errorf("saved: %q, %v", saved, err)
	}
	must(t, s.Check(ctx))
	wantState(t, s, vote.StoredState{})
}
