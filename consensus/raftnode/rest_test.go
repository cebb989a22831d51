package raftnode

import (
	"syscall"
	"testing"
	"time"
)

// BenchmarkRest measures what raft costs three nodes in which nothing happens.
func BenchmarkRest(b *testing.B) {
	c := newTCPCluster(b, 3, 2)
	c.up()
	time.Sleep(2 * time.Second) // the way up is over
	lead := c.leader()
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
