package process

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/launcher"
)

// maxFinalRead is the most output, in bytes, that is read after a program has exited.
const maxFinalRead = 1 << 20

// outputStream captures one output stream of a program. The program inherits a pipe that is open for both
// reading and writing, so a service that keeps it as its standard output counts as its own reader and never
// gets SIGPIPE. When the daemon stops reading or exits, the keeper takes over.
type outputStream struct {
	fd         int
	reader     *os.File
	childEnd   *os.File
	tail       bounded.Tail // belongs to the reader until readerDone is closed
	readerDone chan struct{}
}

// newOutputStream creates the pipe and starts reading from it. It keeps the last keep bytes.
func newOutputStream(keep int) (*outputStream, error) {
	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC); err != nil {
		return nil, fmt.Errorf("cannot create a pipe: %w", err)
	}
	defer unix.Close(p[1])
	childEnd, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", p[1]), unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		unix.Close(p[0])
		return nil, fmt.Errorf("cannot open a pipe for reading and writing: %w", err)
	}
	if err := unix.SetNonblock(p[0], true); err != nil {
		unix.Close(p[0])
		unix.Close(childEnd)
		return nil, fmt.Errorf("cannot create a pipe: %w", err)
	}
	s := &outputStream{
		fd:         p[0],
		reader:     os.NewFile(uintptr(p[0]), "output"),
		childEnd:   os.NewFile(uintptr(childEnd), "output"),
		tail:       bounded.Tail{Limit: cmp.Or(max(keep, 0), MaxTail)},
		readerDone: make(chan struct{}),
	}
	go func() {
		defer close(s.readerDone)
		launcher.CopyOutput(&s.tail, s.reader)
	}()
	return s, nil
}

// finish reads the output that is still in the pipe, closes the daemon's descriptors, and returns the kept
// output with secrets redacted.
func (s *outputStream) finish(secrets []string) string {
	_ = s.reader.SetReadDeadline(time.Now())
	<-s.readerDone
	buf := make([]byte, 8192)
	for total := 0; total < maxFinalRead; {
		n, err := unix.Read(s.fd, buf)
		if n <= 0 || err != nil {
			break
		}
		total += n
		_, _ = s.tail.Write(buf[:n])
	}
	_ = s.reader.Close()
	_ = s.childEnd.Close()
	return strings.TrimRight(redactedText(&s.tail, secrets), "\n")
}
