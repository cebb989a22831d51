package main

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

func TestExpressionsAreValid(t *testing.T) {
	defer func() {
		if err := recover(); err != nil {
			t.Error(err)
		}
	}()
	lazyregexp.CompileAll()
}

// TestStartIsCheap limits what picket's packages allocate before main, which every command and health check pays for.
func TestStartIsCheap(t *testing.T) {
	const limit = 1 << 20
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^$")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	trace, err := cmd.CombinedOutput()
	total := 0
	for _, m := range regexp.MustCompile(`(?m)^init github.com/picket-ha/.* (\d+) bytes`).FindAllSubmatch(trace, -1) {
		n, _ := strconv.Atoi(string(m[1]))
		total += n
	}
	if err != nil || total == 0 || total > limit {
		t.Errorf("the packages allocate %d bytes, want at most %d; use lazyregexp or sync.OnceValue (error: %v)\n%s", total, limit, err, trace)
	}
}
