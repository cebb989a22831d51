package process

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
)

// WrongProcess is to be called if a service's own program says that it runs, and its processes are not known. The error
// names the process that the program takes for the service, if only a pid file that is older than that process says so:
// after a crash of the machine the number in it is another's. A stop of the service would end that process.
func (h *Supervisor) WrongProcess(ctx context.Context, r ids.Resource, look Job) error {
	soon, cancel := context.WithTimeout(ctx, h.StatusTimeout(r, minStatusTime))
	defer cancel()
	return h.wrongProcess(r, look, h.probe(soon, look))
}

func (h *Supervisor) wrongProcess(r ids.Resource, look Job, saw probeResult) error {
	asked, files := saw.asks()
	_, old := holders(files, skew())
	mine, err := h.Left(r)
	var others []Proc
	for pid := range asked {
		p, ok := readProc(pid)
		if !ok || !p.runs() {
			continue
		}
		if err != nil || !old[pid] || slices.Contains(mine, p.Proc) {
			return nil
		}
		others = append(others, p.Proc)
	}
	if len(others) == 0 {
		return nil
	}
	return fmt.Errorf("%s mistakes %s for the service because a stale pid file contains its process ID: remove the pid file",
		look.Path, Name(others))
}

// skew is by how much the clock was set since the boot, at least: a pid file that was written before that looks older,
// or newer, than it is. The kernel makes /dev/zero as it boots (drivers/base/devtmpfs.c), and nothing changes its time.
// If somebody else has made it, as in a container, the skew comes out too long, which only makes the result less
// certain.
func skew() time.Duration {
	st, err := os.Stat("/dev/zero")
	var up unix.Timespec
	if err == nil {
		err = unix.ClockGettime(unix.CLOCK_BOOTTIME, &up)
	}
	if err != nil {
		return 1 << 62 // nothing is sure
	}
	return time.Until(st.ModTime().Add(time.Duration(up.Nano()))).Abs()
}
