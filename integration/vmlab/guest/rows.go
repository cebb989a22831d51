package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// writeSyncedLines implements "guest rows FILE [PAUSE]". It writes numbered lines to a new file until that fails. After each
// successful fsync, it prints the line's number on the console, whose log outlives the machine.
func writeSyncedLines(args []string) error {
	if len(args) != 1 && len(args) != 2 {
		return errors.New("rows takes the path of a file, and optionally the pause between two lines")
	}
	pause, err := time.ParseDuration(append(args, "50ms")[1])
	if err != nil {
		return err
	}
	console, err := os.OpenFile("/dev/console", os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer console.Close()
	f, err := os.OpenFile(args[0], os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	for n := 1; ; n++ {
		if _, err := fmt.Fprintln(f, n); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		fmt.Fprintf(console, "<%s %d>\n", filepath.Base(args[0]), n)
		time.Sleep(pause)
	}
}
