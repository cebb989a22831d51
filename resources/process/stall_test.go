package process

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// TestRunWhileProgressing checks that only a program that transfers no data itself is terminated.
func TestRunWhileProgressing(t *testing.T) {
	t.Parallel()
	const busy = `i=0; while [ $i -lt $0 ]; do echo data >/dev/null; sleep 0.05; i=$((i+1)); done`
	for i, c := range []struct {
		script, count string
		stalls        bool
	}{
		{busy, "80", false},
		{"exec sleep 600", "", true},
		{"(" + busy + ") & wait", "12000", true},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			sv, err := NewSupervisor(Options{Dir: t.TempDir(), Space: fmt.Sprint("stall-", os.Getpid(), "-", i), NoCgroup: true})
			if err != nil {
				t.Fatal(err)
			}
			j := Job{Resource: "db", Action: "copy", Path: "/bin/sh", Args: []string{"-c", c.script, c.count}, Env: []string{"PATH=" + SearchPath}}
			_, err = sv.RunWhileProgressing(t.Context(), j, 3*time.Second)
			if (err != nil) != c.stalls || c.stalls && !strings.Contains(err.Error(), "no progress") {
				t.Errorf("%s: got %v", c.script, err)
			}
		})
	}
}

// TestRunWithoutDeadlineIsBounded checks that a caller cannot wait forever by omitting a deadline.
func TestRunWithoutDeadlineIsBounded(t *testing.T) {
	t.Parallel()
	sv, err := NewSupervisor(Options{Dir: t.TempDir(), Space: fmt.Sprint("unbounded-", os.Getpid()), NoCgroup: true})
	if err != nil {
		t.Fatal(err)
	}
	sv.stallLimit = time.Second
	for _, isService := range []bool{false, true} {
		_, err = sv.Run(t.Context(), Job{Resource: "db", Action: "wait", Service: isService, Path: "/bin/sleep", Args: []string{"3600"}})
		if err == nil || !strings.Contains(err.Error(), "no progress") {
			t.Errorf("service %t: got %v", isService, err)
		}
	}
}
