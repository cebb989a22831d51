package raftnode

import (
	"syscall"
	"testing"
	"time"
)

// BenchmarkIdleCluster measures what raft costs three nodes in which nothing happens.
func BenchmarkIdleCluster(b *testing.B) {
	c := newTCPCluster(b, 3, 2)
	c.bootstrap()
	time.Sleep(2 * time.Second) // the way up is over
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
