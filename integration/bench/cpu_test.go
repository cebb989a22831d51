//go:build integration && slow

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// cpuTimes is processor time used so far, in ms: what a short figure rests on where a whole lab shares two processors.
type cpuTimes struct {
	daemons, lab map[int]float64 // by pid: the daemons of this process's labs, and all else that it has started
	machine      float64
}

func readCPUTimes() cpuTimes {
	parent, used, daemon := map[int]int{}, map[int]float64{}, map[int]bool{}
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, f := range files {
		raw, err := os.ReadFile(f)
		if err != nil {
			continue // it has ended
		}
		head, rest, _ := strings.Cut(string(raw), " (")
		name, stat, _ := strings.Cut(rest, ") ")
		x := strings.Fields(stat) // x[0] is field 3 (proc_pid_stat(5))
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

// describeSince says who has used the processors. What ended meanwhile, as on a machine without power, counts as others.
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
