package vmlab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// DiskRecords returns the records that the writers have appended to the shared disk. It reads a copy of the
// disk on the host with debugfs, after e2fsck has replayed the journal. Any damage that remains is an error,
// because mounting the file system on two machines at once corrupts it.
func (l *Lab) DiskRecords(ctx context.Context) ([]proto.DiskRecord, error) {
	path := filepath.Join(l.Dir, "shared.copy")
	defer os.Remove(path)
	if err := copyFile(path, l.sharedDisk); err != nil {
		return nil, fmt.Errorf("copy the shared disk: %w", err)
	}
	out, err := exec.CommandContext(ctx, "e2fsck", "-p", path).CombinedOutput()
	var exit *exec.ExitError
	// Exit code 1 means "errors corrected" (see e2fsck(8)), which includes replaying the journal.
	if err != nil && (!errors.As(err, &exit) || exit.ExitCode() != 1) {
		return nil, fmt.Errorf("the shared disk is damaged: e2fsck: %w: %s", err, out)
	}
	if out, err = exec.CommandContext(ctx, "e2fsck", "-f", "-n", path).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("the shared disk is damaged: e2fsck: %w: %s", err, out)
	}
	if out, err = exec.CommandContext(ctx, "debugfs", "-R", "cat /"+proto.RecordFile, path).Output(); err != nil {
		return nil, fmt.Errorf("read the shared disk: debugfs: %w", err)
	}
	var list []proto.DiskRecord
	for line := range strings.Lines(string(out)) {
		var r proto.DiskRecord
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			// If the power failed during an append, the end of a record may be missing, and the file system
			// fills the unwritten part with zeros.
			if strings.Trim(line, "\x00\n") == "" || !strings.HasSuffix(line, "\n") {
				continue
			}
			if i := strings.LastIndexByte(line, '{'); i < 0 || json.Unmarshal([]byte(line[i:]), &r) != nil {
				return nil, fmt.Errorf("the shared disk holds a record that nobody wrote: %q", line)
			}
		}
		list = append(list, r)
	}
	return list, nil
}

// FindInterleaving describes the first place where the records of two owners are interleaved or out of order,
// or returns "" if there is none. An owner is one boot of a node under one epoch. It must not write again after
// another owner has written.
func FindInterleaving(list []proto.DiskRecord) string {
	type owner struct {
		node, boot string
		epoch      uint64
	}
	superseded := map[owner]bool{}
	var cur owner
	var last proto.DiskRecord
	for i, r := range list {
		o := owner{r.Node, r.Boot, r.Epoch}
		switch {
		case superseded[o]:
			return fmt.Sprintf("record %d was written by %s at epoch %d, although %s took over at epoch %d", i, o.node, o.epoch, cur.node, cur.epoch)
		case i > 0 && o != cur && r.Epoch < cur.epoch:
			return fmt.Sprintf("record %d of %s has epoch %d, after epoch %d of %s", i, o.node, o.epoch, cur.epoch, cur.node)
		case i > 0 && r.Boot == last.Boot && r.Seq <= last.Seq:
			return fmt.Sprintf("record %d of %s has number %d after %d", i, r.Node, r.Seq, last.Seq)
		}
		if i > 0 && o != cur {
			superseded[cur] = true
		}
		cur, last = o, r
	}
	return ""
}

func copyFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
