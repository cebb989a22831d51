package raftnode

import (
	"syscall"
	"testing"
	"time"
)

// BenchmarkIdleCluster measures the CPU time and log entries that Raft uses in an idle three-node cluster.
func BenchmarkIdleCluster(b *testing.B) {
	c := newTCPCluster(b, 3, 2)
	c.bootstrap()
	time.Sleep(2 * time.Second) // Let the startup activity finish.
	lead := c.waitForLeader()
	used := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	last, began, before := lead.node.LastIndex(), time.Now(), used()
	for b.Loop() {
		time.Sleep(10 * time.Second)
	}
	minutes := time.Since(began).Minutes()
	b.ReportMetric((used()-before).Seconds()/minutes, "cpu-s/min")
	b.ReportMetric(float64(lead.node.LastIndex()-last)/minutes, "entries/min")
	b.ReportMetric(0, "ns/op")
}
