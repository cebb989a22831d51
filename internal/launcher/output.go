package launcher

import (
	"io"
	"time"
)

const (
	// unpacedReads is the number of reads after which each further one is followed by readPause. A program can then write
	// about 6 MB per second.
	unpacedReads = 256
	readPause    = 10 * time.Millisecond
)

// CopyOutput copies the output of a program from a pipe until a read fails. It slows down a program that prints without end, which
// would otherwise occupy a daemon with realtime priority.
func CopyOutput(to io.Writer, pipe io.Reader) {
	buf := make([]byte, 8<<10)
	for reads := 1; ; reads++ {
		n, err := pipe.Read(buf)
		if _, _ = to.Write(buf[:n]); err != nil { // A program must not block because its output is not wanted.
			return
		}
		if reads == unpacedReads {
			buf = make([]byte, 64<<10) // the capacity of a pipe
		} else if reads > unpacedReads {
			time.Sleep(readPause)
		}
	}
}
