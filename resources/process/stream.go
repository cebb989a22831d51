package process

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// drained is how much of a program's last output is read at most after its end.
const drained = 1 << 20

// stream reads what a program writes. Its pipe is opened for reading and writing at once, and so inherited: a service
// that keeps it as its standard output is its own reader, and never gets SIGPIPE. Once the daemon has read enough, or
// is gone, the keeper goes on reading.
type stream struct {
	fd   int
	r    *os.File
	both *os.File
	mu   sync.Mutex
	kept tail
	over chan struct{}
}

func newStream(keep int) (*stream, error) {
	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC); err != nil {
		return nil, fmt.Errorf("cannot create a pipe: %w", err)
	}
	defer unix.Close(p[1])
	both, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", p[1]), unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		unix.Close(p[0])
		return nil, fmt.Errorf("cannot open a pipe for reading and writing: %w", err)
	}
	if err := unix.SetNonblock(p[0], true); err != nil {
		unix.Close(p[0])
		unix.Close(both)
		return nil, fmt.Errorf("cannot create a pipe: %w", err)
	}
	s := &stream{
		fd:   p[0],
		r:    os.NewFile(uintptr(p[0]), "output"),
		both: os.NewFile(uintptr(both), "output"),
		kept: tail{most: keep},
		over: make(chan struct{}),
	}
	go func() {
		defer close(s.over)
		buf := make([]byte, 8192)
		for {
			n, err := s.r.Read(buf)
			s.mu.Lock()
			_, _ = s.kept.Write(buf[:max(n, 0)]) // it has no errors
			s.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	return s, nil
}

// finish takes what is in the pipe, leaves it and returns what was kept.
func (s *stream) finish(hide []string) string {
	_ = s.r.SetReadDeadline(time.Now())
	<-s.over
	buf := make([]byte, 8192)
	for total := 0; total < drained; {
		n, err := unix.Read(s.fd, buf)
		if n <= 0 || err != nil {
			break
		}
		total += n
		_, _ = s.kept.Write(buf[:n])
	}
	_ = s.r.Close()
	_ = s.both.Close()
	return strings.TrimRight(s.kept.text(hide), "\n")
}
