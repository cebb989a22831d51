//go:build integration && slow

package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/internal/comparison"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	// clientPatience is how long the client waits for its response, from before the event.
	clientPatience = 25 * time.Second
	// requestAge is how long before the event the request is sent.
	requestAge = 2 * time.Second
	timedOut   = 124 // the exit code of timeout(1)
)

// silentServerMain is the helper program "bench-silent". It reads requests, and never responds.
func silentServerMain([]string) error {
	l, err := (&net.ListenConfig{KeepAlive: -1}).Listen(context.Background(), "tcp", ":7000")
	for err == nil {
		var c net.Conn
		if c, err = l.Accept(); err == nil {
			go func() { _, _ = io.Copy(io.Discard, c) }()
		}
	}
	return err
}

// BenchmarkWaitingClient measures how long after a switchover or power cut a client with a request in flight gets an error, with the
// default settings of each product. It fails if picket leaves a client waiting.
func BenchmarkWaitingClient(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	text := "\n| Product | Event | Clients told | Median time until the error |\n|---|---|---|---|\n"
	for _, c := range comparedCases(buildPicket(b)) {
		if c.Settings != "default" && c.Settings != comparison.Defaults || c.BMC || c.skipReason(regexp.MustCompile(*compareFilter)) != "" {
			continue
		}
		err := c.inLab(b, b.TempDir(), func(l *comparedLab) error {
			for _, e := range []comparison.Event{comparison.Switchover, comparison.PowerCut} {
				waits, err := l.measureWaits(b, e)
				if err != nil {
					return err
				}
				median := "still waiting after " + (clientPatience - requestAge).String()
				if slices.Sort(waits); 2*len(waits) > opt.runs {
					median = waits[opt.runs/2].Round(time.Millisecond).String()
				}
				text += fmt.Sprintf("| %s | %s | %d of %d | %s |\n", c.Product, e, len(waits), opt.runs, median)
				if c.Product == comparison.Picket && len(waits) < opt.runs {
					b.Errorf("picket has left a client waiting after a %s", e)
				}
			}
			return nil
		})
		if err != nil {
			b.Fatalf("%s: %v", c, err)
		}
	}
	if err := harness.WriteReport(opt.out, "waiting-client", text); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(0, "ns/op")
}

// measureWaits returns, for each client that was told of an event, how long after its beginning that was.
func (l *comparedLab) measureWaits(b *testing.B, e comparison.Event) (waits []time.Duration, err error) {
	ctx := b.Context()
	for range opt.runs {
		if err := l.placeAddress(ctx, false); err != nil {
			return nil, err
		}
		owner := l.answering[0]
		if err := errors.Join(startHelper(b, l.Lab, owner, "bench-silent"), harness.Sleep(ctx, time.Second)); err != nil {
			return nil, err
		}
		toldAt := make(chan int64, 1)
		go func() {
			defer close(toldAt)
			out, err := l.Lab.Run(ctx, netlab.Client, "timeout", fmt.Sprint(clientPatience.Seconds()), "bash", "-c",
				"exec 3<>/dev/tcp/"+cluster.VIP+"/7000 && echo request >&3 && cat <&3")
			if err == nil && out.Code != timedOut {
				toldAt <- check.Now()
			}
		}()
		if err := harness.Sleep(ctx, requestAge); err != nil {
			return nil, err
		}
		from, err := l.causeEvent(ctx, e, owner)
		if at, isTold := <-toldAt; isTold && at < from {
			err = errors.Join(err, errors.New("the client has failed before the event"))
		} else if isTold {
			waits = append(waits, time.Duration(at-from))
		}
		if err := errors.Join(err, l.repair(ctx, owner, e)); err != nil {
			return nil, err
		}
	}
	return waits, nil
}
