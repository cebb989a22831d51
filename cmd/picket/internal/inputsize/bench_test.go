//go:build integration && slow

package inputsize

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The most that refusing an input should cost.
const (
	timeLimit   = time.Second
	memoryLimit = 100e6
)

// measureArg makes the test binary run a command and print its cost. The kernel includes the parent's memory in the
// peak of a new process, so the parent must not be the process that generated the input.
const measureArg = "measure-command"

func TestMain(m *testing.M) {
	if len(os.Args) < 3 || os.Args[1] != measureArg {
		os.Exit(m.Run())
	}
	cmd, start := exec.Command(os.Args[2], os.Args[3:]...), time.Now()
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	p := cmd.ProcessState
	fmt.Printf("%d %d %d %d\n", p.ExitCode(), time.Since(start), p.UserTime()+p.SystemTime(), p.SysUsage().(*syscall.Rusage).Maxrss)
}

// TestInputWithinLimits checks that input just below the limits is read to the end with bounded work.
func TestInputWithinLimits(t *testing.T) {
	checkSamples(t, 1000e6, func(s sample) bool { return !s.isRefused() })
}

// BenchmarkInput runs the picket binary on every sample. It reports the mean elapsed time, the mean processor time and
// the highest resident memory as ratios to the limits.
func BenchmarkInput(b *testing.B) {
	picket := os.Getenv("PICKET_BINARY")
	if picket == "" {
		picket = filepath.Join(b.TempDir(), "picket")
		if out, err := exec.Command("go", "build", "-o", picket, "github.com/picket-ha/picket/cmd/picket").CombinedOutput(); err != nil {
			b.Fatalf("%v: %s", err, out)
		}
	}
	for _, r := range readers {
		for _, s := range r.samples {
			outcome := s.want
			if s.isRefused() {
				outcome = "refused"
			}
			b.Run(outcome+"/"+r.name+"/"+s.name, func(b *testing.B) { measure(b, s, append([]string{picket}, r.prepare(b, s)...)) })
		}
	}
}

func measure(b *testing.B, s sample, command []string) {
	var elapsed, processor, peak float64
	for b.Loop() {
		var stderr strings.Builder
		cmd := exec.Command(os.Args[0], append([]string{measureArg}, command...)...)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		var code int
		var wall, cpu, kib float64
		if err == nil {
			_, err = fmt.Sscan(string(out), &code, &wall, &cpu, &kib)
		}
		if err != nil {
			b.Fatalf("%v: %s", err, &stderr)
		}
		s.checkOutcome(b, code, stderr.String())
		elapsed, processor, peak = elapsed+wall, processor+cpu, max(peak, kib*1024)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(elapsed/float64(b.N)/float64(timeLimit), "time/limit")
	b.ReportMetric(processor/float64(b.N)/float64(timeLimit), "cpu/limit")
	b.ReportMetric(peak/memoryLimit, "memory/limit")
}
