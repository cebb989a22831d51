//go:build integration && slow

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// cpuTimes is a snapshot of the CPU time used so far, in ms. It helps to interpret a short measurement when the
// whole lab shares two processors.
type cpuTimes struct {
	daemons, lab map[int]float64 // by pid: the daemons started by this process, and its other descendants and itself
	machine      float64
}

func readCPUTimes() cpuTimes {
	parent, used, daemon := map[int]int{}, map[int]float64{}, map[int]bool{}
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, f := range files {
		raw, err := os.ReadFile(f)
		if err != nil {
			continue // The process has exited.
		}
		head, rest, _ := strings.Cut(string(raw), " (")
		name, stat, _ := strings.Cut(rest, ") ")
		x := strings.Fields(stat) // x[0] is field 3 in proc_pid_stat(5).
		pid, _ := strconv.Atoi(head)
		if len(x) < 13 {
			continue
		}
		parent[pid], _ = strconv.Atoi(x[1])
		user, _ := strconv.ParseFloat(x[11], 64)
		system, _ := strconv.ParseFloat(x[12], 64)
		used[pid], daemon[pid] = (user+system)*1000/ticksPerSecond, name == "picket"
	}
	busy, _ := readMachineTicks()
	c := cpuTimes{map[int]float64{}, map[int]float64{}, busy * 1000 / ticksPerSecond}
	for pid, ms := range used {
		up := pid
		for up > 1 && up != os.Getpid() {
			up = parent[up]
		}
		switch {
		case up <= 1:
		case daemon[pid]:
			c.daemons[pid] = ms
		default:
			c.lab[pid] = ms
		}
	}
	return c
}

// describeSince describes how much CPU time the daemons, the lab and all other processes have used since the
// snapshot before. A process that has exited in the meantime, such as one on a powered-off node, counts among
// the others.
func (c cpuTimes) describeSince(before cpuTimes) string {
	sum := func(now, before map[int]float64) (ms float64) {
		for pid, x := range now {
			ms += x - before[pid]
		}
		return ms
	}
	d, l := sum(c.daemons, before.daemons), sum(c.lab, before.lab)
	return fmt.Sprintf("processor time: daemons %.0f ms, lab and client %.0f ms, all others %.0f ms",
		d, l, max(0, c.machine-before.machine-d-l))
}
