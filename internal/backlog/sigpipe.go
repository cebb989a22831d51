package backlog

import (
	"os"
	"os/signal"
	"syscall"
)

// SurviveBrokenPipe keeps the process running if the reader of its standard output or standard error exits. By
// default, a Go program terminates at the next write unless it has registered for SIGPIPE (see "SIGPIPE" in
// package os/signal). Ignoring the signal is not an alternative, because child processes would inherit that
// setting.
func SurviveBrokenPipe() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }
