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
	diaryFile = "diary.jsonl"
	// livesDir has a file for each life of a service, which it keeps locked: so the kernel says who lives.
	livesDir = "lives"
)

// What an entry of the diary says.
const (
	wordBegin    = "begin"       // the service has its data
	wordStopping = "stopping"    // it was asked to end
	wordEnd      = "end"         // it has written everything out
	wordCrash    = "crash"       // it dies of its own faults
	wordKilled   = "I am killed" // written for it, where it is gone without another last word
	wordStop     = "stop"        // the stop of its script was called
	wordAnswer   = "answer"      // the client was answered
	wordLocalAck = "local ack"   // PostgreSQL acknowledged a row to the writer on its own node
)

// entry is a line of the diary that services, scripts and the client write.
type entry struct {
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

// ofLife is an entry about a life.
func ofLife(id, word string) entry {
	group, rest, _ := strings.Cut(id, ".")
	node, _, _ := strings.Cut(rest, ".")
	return entry{Word: word, Group: group, Node: node, Life: id}
}

// write appends an entry with one write, so that those of several writers do not mix.
func write(shared string, e entry) error {
	e.T = check.Now()
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(shared, diaryFile), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(append(line, '\n'))
	return errors.Join(err, f.Close())
}

// living lists the lives that run now, and those whose files are left.
func living(shared string) (alive, dead []string) {
	list, _ := os.ReadDir(filepath.Join(shared, livesDir)) // none has begun yet
	for _, d := range list {
		f, err := os.Open(filepath.Join(shared, livesDir, d.Name()))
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

// followDiary passes on each entry until ctx ends, and writes the last word of services that were killed.
func followDiary(ctx context.Context, shared string, each func(entry)) error {
	f, err := os.OpenFile(filepath.Join(shared, diaryFile), os.O_CREATE|os.O_RDONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	r, line, spoke := bufio.NewReader(f), []byte{}, map[string]bool{}
	for sleep(ctx, 100*time.Millisecond) {
		_, dead := living(shared) // before the reading: what they have written is in the file then
		for {
			more, err := r.ReadBytes('\n')
			if line = append(line, more...); errors.Is(err, io.EOF) {
				break
			}
			var e entry
			if err = errors.Join(err, json.Unmarshal(line, &e)); err != nil {
				return fmt.Errorf("read the diary: %w", err)
			}
			if line = line[:0]; e.Word == wordEnd || e.Word == wordCrash {
				spoke[e.Life] = true
			}
			each(e)
		}
		for _, id := range dead {
			if !spoke[id] {
				err = write(shared, ofLife(id, wordKilled))
			}
			delete(spoke, id)
			if err := errors.Join(err, os.Remove(filepath.Join(shared, livesDir, id))); err != nil {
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
