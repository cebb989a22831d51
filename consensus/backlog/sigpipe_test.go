package backlog

import (
	"os"
	"os/exec"
	"testing"
)

func TestOutliveReader(t *testing.T) {
	if enabled := os.Getenv("OUTLIVE_READER"); enabled != "" {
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
		child := exec.Command(os.Args[0], "-test.run=^TestOutliveReader$")
		child.Env, child.Stderr = append(os.Environ(), "OUTLIVE_READER="+enabled), w
		if err := child.Run(); (err == nil) != survives {
			t.Errorf("it asks for the signal: %s; it has ended with %v", enabled, err)
		}
		_ = w.Close()
	}
}
