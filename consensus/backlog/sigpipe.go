package backlog

import (
	"os"
	"os/signal"
	"syscall"
)

// SurviveBrokenPipe keeps the process alive when nobody reads its standard output or error any more. Go ends a program at
// the first such write unless it asks for SIGPIPE (package os/signal, "SIGPIPE"). Ignoring the signal would pass on to
// the programs that it starts.
func SurviveBrokenPipe() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }
