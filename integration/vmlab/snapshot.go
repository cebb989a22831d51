package vmlab

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
)

// Snapshot saves the machine's memory to path and its private disk to path+".disk". The machine then resumes.
func (m *Machine) Snapshot(ctx context.Context, path string) error {
	p, err := m.process()
	if err != nil {
		return err
	}
	if err := p.qmp.command("migrate", map[string]any{"uri": "exec:cat > " + path}); err != nil {
		return err
	}
	for status := ""; status != "completed"; {
		b, err := p.qmp.query("query-migrate", nil)
		if err != nil {
			return err
		}
		var now struct{ Status string }
		if err := json.Unmarshal(b, &now); err != nil {
			return err
		}
		if status = now.Status; status == "failed" {
			return fmt.Errorf("QEMU could not keep the memory of %s: %s", m.Name, b)
		}
		if !bounded.Sleep(ctx, 50*time.Millisecond) {
			return ctx.Err()
		}
	}
	if err := copySparse(ctx, filepath.Join(m.dir, "disk"), path+".disk"); err != nil {
		return err
	}
	return m.Resume()
}

// Revert restores the machine from a snapshot, as a hypervisor does. Its kernel and processes continue from the
// saved state.
func (m *Machine) Revert(ctx context.Context, path string) error {
	if err := m.PowerOff(); err != nil {
		return err
	}
	if err := copySparse(ctx, path+".disk", filepath.Join(m.dir, "disk")); err != nil {
		return err
	}
	return m.startQEMU("-incoming", "exec:cat "+path)
}

func copySparse(ctx context.Context, from, to string) error {
	if out, err := exec.CommandContext(ctx, "cp", "--sparse=always", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return nil
}
