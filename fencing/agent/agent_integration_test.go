//go:build integration

package agent

import (
	"fmt"
	"os"
	"testing"
)

func init() { useNamespaces = true }

// TestLeftBehind: what an agent leaves running ends with it, also where it has left the session, and holds nobody up.
func TestLeftBehind(t *testing.T) {
	needs(t, "setsid")
	for _, apart := range []bool{true, false} {
		t.Run(fmt.Sprint("namespace ", apart), func(t *testing.T) {
			if apart && os.Geteuid() != 0 {
				t.Skip("pid namespaces need root")
			}
			ownNamespace = apart
			defer func() { ownNamespace = true }()
			nap := fmt.Sprint("86399.", os.Getpid()) // seconds, by which it is found
			dir := install(t, "fence_apc", "setsid sleep "+nap+" &\nsleep "+nap+" &\n"+honest)
			st, err := New(optionsOf("fence_apc", dir, "vm2"), true, use()).Verify(t.Context())
			if err != nil || !st.On {
				t.Errorf("%+v, %v", st, err)
			}
			left := running(t, nap)
			if apart && len(left) > 0 {
				t.Errorf("%d processes are left", len(left))
			}
			for _, pid := range left {
				if p, err := os.FindProcess(pid); err == nil {
					_ = p.Kill()
				}
			}
		})
	}
}
