//go:build integration && slow

package bench

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
)

const (
	// echoInterval is the interval between the prober's echo requests, and thus the resolution of the outages
	// that it measures.
	echoInterval = 2 * time.Millisecond
	// echoID is the ICMP identifier that distinguishes this prober from the lab's own on the same client.
	echoID = 0x6b62
	// clientDir is the output directory of the helper programs, as seen on the client.
	clientDir = "/etc/picket/bench"
)

// echoMain is the helper program "bench-echo ADDRESS", the echo prober. It runs on the lab's client until it is
// killed.
func echoMain(args []string) error {
	rec, err := check.NewRecorder(clientDir)
	if err != nil {
		return err
	}
	p, err := check.NewEchoProber(netip.MustParseAddr(args[1]), echoID, rec)
	if err != nil {
		return err
	}
	return p.Run(context.Background(), echoInterval)
}

// startHelper runs this test binary with args on a lab machine until the benchmark ends. It passes the binary
// as standard input, because the machine cannot see the build directory of go test.
func startHelper(b *testing.B, lab *netlab.Lab, machine string, args ...string) error {
	self, err := os.Open("/proc/self/exe")
	if err != nil {
		return err
	}
	errs, err := os.Create(filepath.Join(lab.Dir(), machine+"-"+args[0]+".log"))
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = lab.Exec(ctx, machine, append([]string{"/proc/self/fd/0"}, args...), nil, [3]*os.File{self, errs, errs}, nil)
		self.Close()
		errs.Close()
	}()
	b.Cleanup(func() { stop(); <-done })
	return nil
}

// echoReader reads the records that echoMain writes.
type echoReader struct {
	tail    fileTail
	replies []int64 // harness times in order of arrival; negated for a tally, which only shows that the prober was running
}

func startEchoProber(b *testing.B, lab *netlab.Lab, vip string) (*echoReader, error) {
	p := &echoReader{tail: fileTail{path: filepath.Join(lab.Dir(), "nodes", netlab.Client, "etc", "bench", "echo.jsonl")}}
	if err := startHelper(b, lab, netlab.Client, "bench-echo", vip); err != nil {
		return nil, err
	}
	return p, nil
}

// read consumes the records that were written since the last call.
func (p *echoReader) read() error {
	return p.tail.readNewLines(func(line []byte) error {
		var r check.Record
		if err := json.Unmarshal(line, &r); err != nil {
			return fmt.Errorf("%s: %w", p.tail.path, err)
		}
		if r.Kind == check.KindReply || r.Kind == check.KindTally {
			t := r.T
			if r.Kind == check.KindTally {
				t = -t
			}
			p.replies = append(p.replies, t)
		}
		return nil
	})
}

// longestGap gives the prober its scheduling priority and calls awaitGap.
func (p *echoReader) longestGap(ctx context.Context, from, to int64) (check.Gap, error) {
	if err := harness.PrioritizeOverDaemons("bench-echo"); err != nil {
		return check.Gap{}, err
	}
	return p.awaitGap(ctx, from, to)
}

// awaitGap waits until the records extend to the harness time to, and returns the longest interval without a
// reply in [from, to]. It then discards all records read so far.
func (p *echoReader) awaitGap(ctx context.Context, from, to int64) (check.Gap, error) {
	g := check.Gap{Start: from, End: from}
	err := pollUntil(ctx, 10*time.Second, func() (bool, error) {
		if err := p.read(); err != nil {
			return false, err
		}
		n := len(p.replies)
		return n > 0 && max(p.replies[n-1], -p.replies[n-1]) >= to, nil
	})
	if err != nil {
		return g, fmt.Errorf("wait for the echo prober: %w", err)
	}
	last := from
	for _, t := range p.replies {
		if t < from || t > to {
			continue
		}
		g.Replies++
		if t-last > g.End-g.Start {
			g.Start, g.End = last, t
		}
		last = t
	}
	if to-last > g.End-g.Start {
		g.Start, g.End, g.Open = last, to, true
	}
	p.replies = p.replies[:0]
	return g, nil
}

// hasReplySince reports whether a reply has arrived after the harness time since.
func (p *echoReader) hasReplySince(since int64) (bool, error) {
	if err := p.read(); err != nil {
		return false, err
	}
	return slices.ContainsFunc(p.replies, func(t int64) bool { return t > since }), nil
}

// fileTail reads the complete lines that have been appended to a file since the last read.
type fileTail struct {
	path   string
	offset int64
}

func (t *fileTail) readNewLines(f func([]byte) error) error {
	file, err := os.Open(t.path)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := file.Seek(t.offset, io.SeekStart); err != nil {
		return err
	}
	r := bufio.NewReaderSize(file, 1<<16)
	for {
		line, err := r.ReadBytes('\n')
		if err != nil {
			return nil // An incomplete line is read again by the next call.
		}
		t.offset += int64(len(line))
		if err := f(bytes.TrimRight(line, "\n")); err != nil {
			return err
		}
	}
}
