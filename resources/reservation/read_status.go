package reservation

import (
	"errors"
	"time"
)

// blockingPath is a Path whose commands can wait in the kernel, as those of every real disk can.
type blockingPath interface {
	// patience returns how long to wait for an answer before another path is tried too.
	patience() time.Duration
}

var _ blockingPath = devicePath{}

func (devicePath) patience() time.Duration { return 250 * time.Millisecond }

// readStatus reads the status of d through the first path that responds. A path that has gone silent blocks until the kernel
// gives it up, which takes longer than a health check may, so the other paths do not wait for it.
func readStatus(d Disk) (Status, error) {
	type answer struct {
		status Status
		err    error
	}
	answers := make(chan answer, len(d.Paths))
	ask := func(p Path) {
		status, err := p.Look()
		answers <- answer{status, err}
	}
	err := errors.New("there is no path to the disk")
	for asked, failed := 0, 0; failed < len(d.Paths); {
		var overdue <-chan time.Time
		if asked < len(d.Paths) {
			p := d.Paths[asked]
			asked++
			if b, ok := p.(blockingPath); ok {
				overdue = time.After(b.patience())
				go ask(p)
			} else {
				ask(p)
			}
		}
		select {
		case <-overdue:
		case a := <-answers:
			if a.err == nil {
				return a.status, nil
			}
			err = a.err
			failed++
		}
	}
	return Status{}, unreadableError{err}
}
