package backlog

import (
	"os"
	"os/exec"
	"testing"
)

func TestSurviveBrokenPipe(t *testing.T) {
	if enabled := os.Getenv("SURVIVE_BROKEN_PIPE"); enabled != "" {
		if enabled == "yes" {
			SurviveBrokenPipe()
		}
		_, _ = os.Stderr.WriteString("nobody reads this\n")
		return
	}
	for enabled, survives := range map[string]bool{"yes": true, "no": false} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		_ = r.Close()
		child := exec.Command(os.Args[0], "-test.run=^TestSurviveBrokenPipe$")
		child.Env, child.Stderr = append(os.Environ(), "SURVIVE_BROKEN_PIPE="+enabled), w
		if err := child.Run(); (err == nil) != survives {
			t.Errorf("SurviveBrokenPipe called: %s; the child exited with %v", enabled, err)
		}
		_ = w.Close()
	}
}
