// Picket-lab runs a simulated picket cluster on one machine, so that users can inject failures by hand. It
// builds the nodes, network links, BMCs and a client from Linux namespaces. It needs no privileges if the
// kernel allows unprivileged user namespaces.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/netlab"
)

func main() {
	netlab.Reexec() // This binary also serves as the lab's supervisor, PID 1 and agent.
	ctx, cancel := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	defer cancel()
	err := newRootCmd().ExecuteContext(ctx)
	var code exitCode
	switch {
	case errors.As(err, &code):
		os.Exit(int(code))
	case err != nil:
		fmt.Fprintln(os.Stderr, "picket-lab:", err)
		os.Exit(1)
	}
}

// exitCode is an error that makes picket-lab exit with the given code and no message, for example to pass on
// the exit code of a program that ran on a node.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprintf("exit code %d", int(c)) }
