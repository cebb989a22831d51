package netlab

import (
	"fmt"
	"log/slog"
	"os"
)

// Hidden first arguments that make a binary that links this package run as one of the lab's processes.
const (
	argSupervisor = "__picket-lab-supervisor"
	argInit       = "__picket-lab-init"
	argAgent      = "__picket-lab-agent"
)

// Reexec must be the first statement of main or TestMain in every binary that starts a lab, because the lab
// re-executes that binary to run its supervisor, its init processes and its agents. Reexec never returns in
// those processes. In any other process it returns immediately.
func Reexec() {
	if len(os.Args) < 2 {
		return
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	var err error
	switch os.Args[1] {
	case argSupervisor:
		err = supervisorMain(log)
	case argInit:
		err = initMain()
	case argAgent:
		err = agentMain()
	default:
		return
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", os.Args[1], err)
		os.Exit(1)
	}
	os.Exit(0)
}
