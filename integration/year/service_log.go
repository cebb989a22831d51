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
)

// Names in the directory that nodes and judges share.
const (
	serviceLogFile = "diary.jsonl"
	// instancesDir has a file for each life of a service, which it keeps locked: so the kernel says who lives.
	instancesDir = "lives"
)

// What an entry of the diary says.
const (
	entryStarted    = "begin"       // the service has its data
	entryStopping   = "stopping"    // it was asked to end
	entryExited     = "end"         // it has written everything out
	entryCrashed    = "crash"       // it dies of its own faults
	entryKilled     = "I am killed" // written for it, where it is gone without another last word
	entryStopAction = "stop"        // the stop of its script was called
	entryResponse   = "answer"      // the client was answered
	entryLocalAck   = "local ack"   // PostgreSQL acknowledged a row to the writer on its own node
)

// logEntry is a line of the diary that services, scripts and the client write.
type logEntry struct {
	T     int64  `json:"t"` // check.Now
	Word  string `json:"word"`
	Group string `json:"group"`
	// Life is one process of the service, as GROUP.NODE.TIME.
	Life   string `json:"life,omitempty"`
	Node   string `json:"node,omitempty"`
	ByHand bool   `json:"by_hand,omitempty"`
	// Beside lists the other lives of the group at a beginning.
	Beside []string `json:"beside,omitempty"`
	// Row is the number of a row that PostgreSQL acknowledged, and Sent is the value of check.Now before it was sent. Life then
	// identifies one promotion of one server.
	Row  int64 `json:"row,omitempty"`
	Sent int64 `json:"sent,omitempty"`
}

// newInstanceEntry is an entry about a life.
func newInstanceEntry(id, entryType string) logEntry {
	group, rest, _ := strings.Cut(id, ".")
	node, _, _ := strings.Cut(rest, ".")
	return logEntry{Word: entryType, Group: group, Node: node, Life: id}
}

// appendLogEntry appends an entry with one write, so that those of several writers do not mix.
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

// listInstances lists the lives that run now, and those whose files are left.
func listInstances(shared string) (alive, dead []string) {
	list, _ := os.ReadDir(filepath.Join(shared, instancesDir)) // none has begun yet
	for _, d := range list {
		f, err := os.Open(filepath.Join(shared, instancesDir, d.Name()))
		if err != nil {
			continue // buried meanwhile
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

// followServiceLog passes on each entry until ctx ends, and writes the last word of services that were killed.
func followServiceLog(ctx context.Context, shared string, handle func(logEntry)) error {
	f, err := os.OpenFile(filepath.Join(shared, serviceLogFile), os.O_CREATE|os.O_RDONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	r, line, loggedExit := bufio.NewReader(f), []byte{}, map[string]bool{}
	for sleep(ctx, 100*time.Millisecond) {
		_, dead := listInstances(shared) // before the reading: what they have written is in the file then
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

// sleep reports whether the time has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
