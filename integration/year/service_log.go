package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/internal/bounded"
)

// Names of the entries in the directory that the nodes share with the test.
const (
	serviceLogFile = "diary.jsonl"
	// instancesDir has one file for each service instance. The instance keeps its file locked, so the kernel
	// knows which instances are running.
	instancesDir = "lives"
)

// The types of entries in the service log.
const (
	entryStarted    = "begin"       // the service has opened its data
	entryStopping   = "stopping"    // the service received SIGTERM
	entryExited     = "end"         // the service flushed its data and exited
	entryCrashed    = "crash"       // the service exited because of its own failure
	entryKilled     = "I am killed" // written by followServiceLog for an instance that vanished
	entryStopAction = "stop"        // the script's stop action was called
	entryPaged      = "paged"       // a critical alert reported the group as down
	entryResponse   = "answer"      // the client received a response
	entryLocalAck   = "local ack"   // PostgreSQL acknowledged a row to the writer on its own node
)

// A logEntry is one line of the service log, a shared file to which the services, their scripts and the client
// append.
type logEntry struct {
	T int64 `json:"t"` // a value of check.Now
	// Word is the type of the entry, such as entryStarted.
	Word  string `json:"word"`
	Group string `json:"group"`
	// Life identifies the service instance, in the form GROUP.NODE.TIME.
	Life   string `json:"life,omitempty"`
	Node   string `json:"node,omitempty"`
	ByHand bool   `json:"by_hand,omitempty"`
	// Beside lists the other instances of the group that were running. It is set only for entryStarted.
	Beside []string `json:"beside,omitempty"`
	// Row is the number of a row that PostgreSQL acknowledged, and Sent is the value of check.Now before it was sent. Life then
	// identifies one promotion of one server.
	Row  int64 `json:"row,omitempty"`
	Sent int64 `json:"sent,omitempty"`
}

// newInstanceEntry returns an entry of the given type for the instance with the given ID.
func newInstanceEntry(id, entryType string) logEntry {
	group, rest, _ := strings.Cut(id, ".")
	node, _, _ := strings.Cut(rest, ".")
	return logEntry{Word: entryType, Group: group, Node: node, Life: id}
}

// appendLogEntry timestamps e and appends it to the service log in the directory shared. It uses a single
// write, so that entries from concurrent processes do not interleave.
func appendLogEntry(shared string, e logEntry) error {
	e.T = check.Now()
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(shared, serviceLogFile), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(append(line, '\n'))
	return errors.Join(err, f.Close())
}

// listInstances returns the IDs of the running instances, and of those that have exited but still have a lock
// file.
func listInstances(shared string) (alive, dead []string) {
	list, _ := os.ReadDir(filepath.Join(shared, instancesDir)) // It may not exist yet.
	for _, d := range list {
		f, err := os.Open(filepath.Join(shared, instancesDir, d.Name()))
		if err != nil {
			continue // followServiceLog has just removed it.
		}
		if unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil {
			alive = append(alive, d.Name())
		} else {
			dead = append(dead, d.Name())
		}
		f.Close()
	}
	return alive, dead
}

// followServiceLog calls handle for each entry of the service log until ctx is done. It also removes the lock
// files of dead instances, and appends entryKilled for those that did not log their exit.
func followServiceLog(ctx context.Context, shared string, handle func(logEntry)) error {
	f, err := os.OpenFile(filepath.Join(shared, serviceLogFile), os.O_CREATE|os.O_RDONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	r, line, loggedExit := bufio.NewReader(f), []byte{}, map[string]bool{}
	for bounded.Sleep(ctx, 100*time.Millisecond) {
		// List the dead instances before reading the log, so that all of their entries are already in the file.
		_, dead := listInstances(shared)
		for {
			chunk, err := r.ReadBytes('\n')
			if line = append(line, chunk...); errors.Is(err, io.EOF) {
				break
			}
			var e logEntry
			if err = errors.Join(err, json.Unmarshal(line, &e)); err != nil {
				return fmt.Errorf("read the diary: %w", err)
			}
			if line = line[:0]; e.Word == entryExited || e.Word == entryCrashed {
				loggedExit[e.Life] = true
			}
			handle(e)
		}
		for _, id := range dead {
			if !loggedExit[id] {
				err = appendLogEntry(shared, newInstanceEntry(id, entryKilled))
			}
			delete(loggedExit, id)
			if err := errors.Join(err, os.Remove(filepath.Join(shared, instancesDir, id))); err != nil {
				return err
			}
		}
	}
	return nil
}
