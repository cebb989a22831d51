//go:build integration

package ocf

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/picket-ha/picket/resources/process"
)

// BenchmarkStart measures the start of Debian's Dummy agent as a raw command, in a control group, and under a
// keeper process. The service is stopped before each start.
func BenchmarkStart(b *testing.B) {
	if _, err := os.Stat(Root + "/resource.d/heartbeat/Dummy"); err != nil {
		b.Skip("Debian's resource-agents is not installed")
	}
	for _, way := range []string{"raw", "group", "tree"} {
		b.Run(way, func(b *testing.B) {
			places := Directories{Root: Root, Tmp: b.TempDir(), Shims: b.TempDir()}
			h, err := process.NewSupervisor(process.Options{Dir: b.TempDir(), Space: fmt.Sprintf("b%d-%x", os.Getpid(), time.Now().UnixNano()), NoCgroup: way == "tree"})
			if err != nil {
				b.Fatal(err)
			}
			defer h.Close()
			a, err := New(Options{ID: ID("heartbeat", "Dummy", "bench"), Provider: "heartbeat", Agent: "Dummy", Instance: "bench", Node: "node1", Interval: 10 * time.Second, Places: places, Supervisor: h})
			if err != nil {
				b.Fatal(err)
			}
			if err := a.Start(b.Context(), 1, false); err != nil { // The first start caches the metadata.
				b.Fatal(err)
			}
			for b.Loop() {
				b.StopTimer()
				if err := a.Stop(b.Context()); err != nil {
					b.Fatal(err)
				}
				b.StartTimer()
				if way == "raw" {
					c := exec.Command(a.path, "start")
					c.Env = append(a.environment(b.Context(), invocation{action: "start"}), "OCF_RESKEY_state="+places.Tmp+"/Dummy-bench.state")
					if err := c.Run(); err != nil {
						b.Fatal(err)
					}
				} else if err := a.Start(b.Context(), 1, false); err != nil {
					b.Fatal(err)
				}
			}
			b.StopTimer()
			if err := a.Stop(b.Context()); err != nil {
				b.Fatal(err)
			}
		})
	}
}
