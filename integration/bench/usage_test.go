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

// processUsage is what the processes of a daemon have used so far (proc_pid_stat(5), proc_pid_smaps_rollup(5),
// proc_pid_io(5), proc_pid_status(5)).
type processUsage struct {
	cpu, childCPU float64 // seconds; children: waited-for
	threads       int
	rss, pss      float64 // MB
	written       float64 // kB, in whole pages
	wakeups       float64 // how often a thread went to sleep, and so had to be woken
	lastPID       int     // newest pid of the node: every fork and thread takes one
	at            time.Time
}

// ticksPerSecond is USER_HZ, which Linux fixes at 100 for all that /proc shows (time(7)).
const ticksPerSecond = 100

// readUsage looks once at some processes of a node. It takes two pids itself: the shell's, which it names, and cat's.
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

// addProcLine adds one line of /proc.
func (u *processUsage) addProcLine(line string) {
	num := func(s string) float64 { v, _ := strconv.ParseFloat(s, 64); return v }
	if _, stat, ok := strings.Cut(line, ") "); ok && line[0] >= '0' && line[0] <= '9' {
		if f := strings.Fields(stat); len(f) > 17 { // f[0] is field 3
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

// diskWrites is what a daemon wrote to files in a while, as its system calls say.
type diskWrites struct {
	writes, syncs int
	bytes         int
	files         map[string]int // writes and syncs of each
}

// straceLine is a line of strace -y: a system call on a file that has a path.
var straceLine = regexp.MustCompile(`^(\w+)\(\d+<(/[^>]*)>.* = (\d+)$`)

// tempFileName is the name of a file that takes the place of another when it is whole (consensus/atomicfile).
var tempFileName = regexp.MustCompile(`\.([^/]+)\.\d+$`)

// tracedSyscalls are the calls that change what is in a file or make it durable. bbolt maps its file read-only.
const tracedSyscalls = "trace=write,pwrite64,writev,pwritev,pwritev2,sendfile,copy_file_range,fsync,fdatasync,sync_file_range,syncfs,msync"

// traceDiskWrites watches the system calls of a daemon's processes for a while. The pages that /proc/PID/io counts tell no number
// of writes, and nothing of syncs.
func traceDiskWrites(ctx context.Context, lab *netlab.Lab, node string, pids []int, during time.Duration) (diskWrites, error) {
	d := diskWrites{files: map[string]int{}}
	// A file for each thread: in one, calls of several threads are cut in two.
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

// describeFiles lists the files by how often they were written, the most written first.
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
