package check

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// flushInterval limits how many records are lost if the harness is killed.
const flushInterval = 100 * time.Millisecond

// Recorder writes records as JSON lines, with one file for each stream. It is safe for concurrent use.
type Recorder struct {
	mu    sync.Mutex
	files map[Stream]*os.File
	bufs  map[Stream]*bufio.Writer
	err   error // first write error; incomplete records cannot be trusted

	stop chan struct{}
	done chan struct{}
}

// NewRecorder returns a Recorder that appends to the stream files in dir. It creates dir if necessary.
func NewRecorder(dir string) (*Recorder, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create the record directory: %w", err)
	}
	r := &Recorder{
		files: make(map[Stream]*os.File),
		bufs:  make(map[Stream]*bufio.Writer),
		stop:  make(chan struct{}),
		done:  make(chan struct{}),
	}
	for _, s := range Streams() {
		f, err := os.OpenFile(filepath.Join(dir, string(s)+".jsonl"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			r.closeFiles()
			return nil, fmt.Errorf("open the %s record: %w", s, err)
		}
		r.files[s], r.bufs[s] = f, bufio.NewWriterSize(f, 64<<10)
	}
	go r.flushLoop()
	return r, nil
}

// Add writes one record, replacing a zero T with Now. It saves any error for Flush and Close to return, so that
// the observers do not each have to handle a full disk.
func (r *Recorder) Add(rec Record) {
	if rec.T == 0 {
		rec.T = Now()
	}
	line, err := json.Marshal(rec)
	r.mu.Lock()
	defer r.mu.Unlock()
	buf := r.bufs[rec.Stream]
	if err == nil && buf == nil {
		err = fmt.Errorf("no stream named %q", rec.Stream)
	}
	if err == nil {
		_, err = buf.Write(append(line, '\n'))
	}
	if err != nil && r.err == nil {
		r.err = fmt.Errorf("write a %s record: %w", rec.Stream, err)
	}
}

// Flush writes all buffered records to the files. It returns the first error that the Recorder has encountered,
// if any.
func (r *Recorder) Flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range Streams() {
		if b := r.bufs[s]; b != nil {
			if err := b.Flush(); err != nil && r.err == nil {
				r.err = fmt.Errorf("flush the %s record: %w", s, err)
			}
		}
	}
	return r.err
}

// Close flushes and closes the files. Records that are added afterward are dropped and count as an error.
func (r *Recorder) Close() error {
	close(r.stop)
	<-r.done
	err := r.Flush()
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Join(err, r.closeFiles())
}

func (r *Recorder) closeFiles() error {
	var errs []error
	for _, s := range Streams() {
		if f := r.files[s]; f != nil {
			errs = append(errs, f.Close())
		}
		delete(r.files, s)
		delete(r.bufs, s)
	}
	return errors.Join(errs...)
}

func (r *Recorder) flushLoop() {
	defer close(r.done)
	t := time.NewTicker(flushInterval)
	defer t.Stop()
	for {
		select {
		case <-r.stop:
			return
		case <-t.C:
			_ = r.Flush() // Close reports the saved error
		}
	}
}
