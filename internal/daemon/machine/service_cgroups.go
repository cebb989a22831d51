package machine

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/atomicfile"
)

// cgroupRecord lists the cgroups that may have a packet filter in this boot. The next daemon needs it to move their deadlines
// before it has adopted the services, which it does not do at all in maintenance mode.
type cgroupRecord struct {
	path string
	boot ids.Boot

	mu      sync.Mutex
	cgroups map[ids.Resource]string
}

// cgroupRecordLine is the format of a line of the file: the boot ID, the resource and the cgroup's directory.
const cgroupRecordLine = "%q %q %q\n"

func readCgroupRecord(dir string, boot ids.Boot) *cgroupRecord {
	r := &cgroupRecord{path: filepath.Join(dir, "service-filters"), boot: boot, cgroups: map[ids.Resource]string{}}
	text, _ := os.ReadFile(r.path) // The adoption of a service finds its filter even without the file.
	for line := range strings.Lines(string(text)) {
		var writtenIn, id, cgroup string
		if _, err := fmt.Sscanf(line, cgroupRecordLine, &writtenIn, &id, &cgroup); err == nil && ids.Boot(writtenIn) == boot {
			r.cgroups[ids.Resource(id)] = cgroup
		}
	}
	return r
}

// add writes the file only at the first start of a resource in a boot.
func (r *cgroupRecord) add(id ids.Resource, cgroup string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cgroups[id] == cgroup {
		return nil
	}
	next := maps.Clone(r.cgroups)
	maps.DeleteFunc(next, func(_ ids.Resource, other string) bool { return other == cgroup }) // The resource had another ID.
	next[id] = cgroup
	var text []byte
	for id, cgroup := range next {
		text = fmt.Appendf(text, cgroupRecordLine, string(r.boot), string(id), cgroup)
	}
	if err := atomicfile.WriteUnsynced(r.path, text, 0o600); err != nil {
		return fmt.Errorf("cannot record its cgroup: %w", err)
	}
	r.cgroups = next
	return nil
}
