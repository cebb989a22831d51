//go:build integration

package agent

import (
	"fmt"
	"os"
	"testing"
)

func init() { useNamespaces = true }

// TestChildProcessesAreKilled checks that processes that an agent leaves running do not block the call, and
// that a PID namespace kills them even if they have left the agent's session.
func TestChildProcessesAreKilled(t *testing.T) {
	requirePrograms(t, "setsid")
	for _, namespaced := range []bool{true, false} {
		t.Run(fmt.Sprint("namespace ", namespaced), func(t *testing.T) {
			if namespaced && os.Geteuid() != 0 {
				t.Skip("pid namespaces need root")
			}
			usePIDNamespace = namespaced
			defer func() { usePIDNamespace = true }()
			seconds := fmt.Sprint("86399.", os.Getpid()) // a unique duration that identifies the processes
			dir := installAgent(t, "fence_apc", "setsid sleep "+seconds+" &\nsleep "+seconds+" &\n"+workingAgent)
			st, err := New(testOptions("fence_apc", dir, "vm2"), true, failoverParams()).Verify(t.Context())
			if err != nil || !st.On {
				t.Errorf("%+v, %v", st, err)
			}
			left := findProcesses(t, seconds)
			if namespaced && len(left) > 0 {
				t.Errorf("%d child processes are still running", len(left))
			}
			for _, pid := range left {
				if p, err := os.FindProcess(pid); err == nil {
					_ = p.Kill()
				}
			}
		})
	}
}
