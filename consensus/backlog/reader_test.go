package backlog

import (
	"os"
	"os/exec"
	"testing"
)

func TestOutliveReader(t *testing.T) {
	if asks := os.Getenv("OUTLIVE_READER"); asks != "" {
		if asks == "yes" {
			OutliveReader()
		}
		_, _ = os.Stderr.WriteString("nobody reads this\n")
		return
	}
	for asks, lives := range map[string]bool{"yes": true, "no": false} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		_ = r.Close()
		child := exec.Command(os.Args[0], "-test.run=^TestOutliveReader$")
		child.Env, child.Stderr = append(os.Environ(), "OUTLIVE_READER="+asks), w
		if err := child.Run(); (err == nil) != lives {
			t.Errorf("it asks for the signal: %s; it has ended with %v", asks, err)
		}
		_ = w.Close()
	}
}
