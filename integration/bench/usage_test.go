//go:build integration && slow

package bench

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
)

// processUsage is the resource usage of a daemon's processes so far. See proc_pid_stat(5),
// proc_pid_smaps_rollup(5), proc_pid_io(5) and proc_pid_status(5).
type processUsage struct {
	cpu, childCPU float64 // seconds; only children that were waited for count
	threads       int
	rss, pss      float64 // MB
	written       float64 // kB, in whole pages
	wakeups       float64 // voluntary context switches, each of which needs a wake-up
	lastPID       int     // the node's latest pid; each fork and each thread uses one
	at            time.Time
}

// ticksPerSecond is USER_HZ, which Linux fixes at 100 for the values in /proc (see time(7)).
const ticksPerSecond = 100

// readUsage returns the combined usage of some processes on node. It uses up two pids itself: one for the
// shell, which it reports as lastPID, and one for cat.
func readUsage(ctx context.Context, lab *netlab.Lab, node string, pids ...int) (processUsage, error) {
	u := processUsage{at: time.Now()}
	script := "echo $$; cat"
	for _, p := range pids {
		script += fmt.Sprintf(" /proc/%d/stat /proc/%d/smaps_rollup /proc/%d/io /proc/%d/task/*/status", p, p, p, p)
	}
	out, err := lab.Run(ctx, node, "sh", "-c", script+"; true")
	if err != nil {
		return u, err
	}
	first, rest, _ := strings.Cut(out.Stdout, "\n")
	u.lastPID, _ = strconv.Atoi(first)
	for l := range strings.Lines(rest) {
		u.addProcLine(l)
	}
	if u.threads < len(pids) || u.rss == 0 {
		return u, fmt.Errorf("read /proc of %v on %s: %s%s", pids, node, out.Stdout, out.Stderr)
	}
	return u, nil
}

// addProcLine adds the values in one line of a /proc file to u.
func (u *processUsage) addProcLine(line string) {
	num := func(s string) float64 { v, _ := strconv.ParseFloat(s, 64); return v }
	if _, stat, ok := strings.Cut(line, ") "); ok && line[0] >= '0' && line[0] <= '9' {
		if f := strings.Fields(stat); len(f) > 17 { // f[0] is field 3 in proc_pid_stat(5).
			u.cpu += (num(f[11]) + num(f[12])) / ticksPerSecond
			u.childCPU += (num(f[13]) + num(f[14])) / ticksPerSecond
			u.threads += int(num(f[17]))
		}
		return
	}
	f := strings.Fields(line)
	if len(f) < 2 {
		return
	}
	switch v := num(f[1]); f[0] {
	case "Rss:":
		u.rss += v / 1000
	case "Pss:":
		u.pss += v / 1000
	case "write_bytes:":
		u.written += v / 1000
	case "voluntary_ctxt_switches:":
		u.wakeups += v
	}
}

// diskWrites counts the system calls with which a daemon wrote or synced files during a trace.
type diskWrites struct {
	writes, syncs int
	bytes         int
	files         map[string]int // number of writes and syncs by file
}

// straceLine matches a line of "strace -y" for a system call on a file that has a path.
var straceLine = regexp.MustCompile(`^(\w+)\(\d+<(/[^>]*)>.* = (\d+)$`)

// tempFileName matches the name of a temporary file that internal/atomicfile renames once it is complete.
var tempFileName = regexp.MustCompile(`\.([^/]+)\.\d+$`)

// tracedSyscalls selects the system calls that change a file's contents or make them durable. bbolt maps its
// file read-only, so no write bypasses them.
const tracedSyscalls = "trace=write,pwrite64,writev,pwritev,pwritev2,sendfile,copy_file_range,fsync,fdatasync,sync_file_range,syncfs,msync"

// traceDiskWrites traces the system calls of a daemon's processes for the given duration. /proc/PID/io is not
// enough, because it counts pages instead of writes and does not count syncs.
func traceDiskWrites(ctx context.Context, lab *netlab.Lab, node string, pids []int, during time.Duration) (diskWrites, error) {
	d := diskWrites{files: map[string]int{}}
	// Use one output file per thread. In a shared file, strace splits concurrent calls over two lines.
	script := fmt.Sprintf("d=$(mktemp -d); timeout -s INT %d strace -ff -qq -y -s 0 -e %s -o $d/t", int(during.Seconds()), tracedSyscalls)
	for _, p := range pids {
		script += fmt.Sprintf(" -p %d", p)
	}
	out, err := lab.Run(ctx, node, "sh", "-c", script+"; [ $? = 124 ] && cat $d/t* && rm -r $d")
	if err != nil {
		return d, err
	}
	if out.Code != 0 {
		return d, fmt.Errorf("watch the system calls of %v on %s: %s", pids, node, out.Stderr)
	}
	for l := range strings.Lines(out.Stdout) {
		m := straceLine.FindStringSubmatch(strings.TrimSpace(l))
		if m == nil || strings.HasPrefix(m[2], "/dev/") || strings.HasPrefix(m[2], "/proc/") || strings.HasPrefix(m[2], "/sys/") {
			continue
		}
		d.files[tempFileName.ReplaceAllString(m[2], "$1")]++
		if strings.Contains(m[1], "sync") {
			d.syncs++
			continue
		}
		n, _ := strconv.Atoi(m[3])
		d.writes++
		d.bytes += n
	}
	return d, nil
}

// describeFiles lists the files with their number of writes and syncs, in descending order.
func (d diskWrites) describeFiles() string {
	if len(d.files) == 0 {
		return "nothing"
	}
	list := slices.SortedFunc(maps.Keys(d.files), func(x, y string) int { return d.files[y] - d.files[x] })
	for i, f := range list {
		list[i] = fmt.Sprintf("%s (%d)", f, d.files[f])
	}
	return strings.Join(list, ", ")
}
