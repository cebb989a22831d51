package lbtest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	// pollInterval is the pause between two requests to one node.
	pollInterval = 10 * time.Millisecond
	// pollTimeout is long enough for a request to outlast a pause of the daemon, so that the observer also sees the first
	// answers after the pause.
	pollTimeout = 10 * time.Second
	// dialTimeout is short, so that polling resumes soon after a machine has returned.
	dialTimeout = 200 * time.Millisecond
	// StalePort is the port of the faulty endpoint that StartStaleEndpoint runs.
	StalePort = 6950
)

// A Sample is one request of an Observer. The node decided on its answer at an unknown moment between Sent and Received,
// which are values of check.Now.
type Sample struct {
	Node           string
	Sent, Received int64
	// Status is the HTTP status, or 0 if there was no response.
	Status int
}

// An Observer polls one path on every node, from the lab's client.
type Observer struct {
	file   string
	offset int64
}

// StartObserver starts an Observer that runs until ctx is done. name distinguishes it from the lab's other observers.
func StartObserver(ctx context.Context, c *cluster.Cluster, name string, port int, path string) *Observer {
	argv := []string{Self, argObserver, filepath.Join(netlab.NodeLabDir, "shared", name)}
	for i, n := range c.Nodes {
		argv = append(argv, fmt.Sprintf("%s=http://%s:%d%s", n, netlab.Addr(i, netlab.LinkPublic), port, path))
	}
	go func() { _, _ = c.Lab.Run(ctx, netlab.Client, argv...) }() // If the observer fails, Read returns no samples.
	return &Observer{file: filepath.Join(c.Lab.Dir(), "shared", name)}
}

// Read returns the samples that were completed since the previous call.
func (o *Observer) Read() (samples []Sample, err error) {
	f, err := os.Open(o.file)
	if os.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for r := bufio.NewReader(io.NewSectionReader(f, o.offset, 1<<40)); ; {
		line, err := r.ReadString('\n')
		if err != nil {
			return samples, nil // The next call reads an incomplete line again.
		}
		var s Sample
		if _, err := fmt.Sscan(line, &s.Node, &s.Sent, &s.Received, &s.Status); err != nil {
			return nil, fmt.Errorf("%s: %w", o.file, err)
		}
		samples, o.offset = append(samples, s), o.offset+int64(len(line))
	}
}

// observerMain is the helper program "lb-observer FILE NODE=URL...".
func observerMain(args []string) error {
	out, err := os.OpenFile(args[0], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	client, failed := newClient(pollTimeout), make(chan error)
	for _, target := range args[1:] {
		node, url, _ := strings.Cut(target, "=")
		go func() {
			for ; ; time.Sleep(pollInterval) {
				sent := check.Now()
				status := fetchStatus(client, url)
				if _, err := fmt.Fprintln(out, node, sent, check.Now(), status); err != nil {
					failed <- err
				}
			}
		}()
	}
	return <-failed
}

func newClient(timeout time.Duration) *http.Client {
	return &http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true, DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext}}
}

// fetchStatus returns the status of a GET request, or 0 if there is no response.
func fetchStatus(c *http.Client, url string) int {
	resp, err := c.Get(url)
	if err != nil {
		return 0
	}
	resp.Body.Close()
	return resp.StatusCode
}

// StartStaleEndpoint runs a deliberately faulty health endpoint on a node until ctx is done, to test an Observer. It
// relays picket's answers, and repeats the last one while picket does not respond.
func StartStaleEndpoint(ctx context.Context, lab *netlab.Lab, node string) {
	go func() { _, _ = lab.Run(ctx, node, Self, argStale) }() // If it fails, the observer gets no answers.
}

func staleMain([]string) error {
	var last atomic.Int64
	last.Store(http.StatusServiceUnavailable)
	client := newClient(100 * time.Millisecond)
	return http.ListenAndServe(fmt.Sprint(":", StalePort), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status := fetchStatus(client, fmt.Sprintf("http://127.0.0.1:%d%s", HealthPort, r.URL.Path)); status != 0 {
			last.Store(int64(status))
		}
		w.WriteHeader(int(last.Load()))
	}))
}

// Unexplained returns a 200 that no sequence of exclusive owners can explain, and false if there is none. owners lists the
// nodes to which the cluster assigned the group during the samples, in order, beginning with the owner at the first sample.
//
// Requests that overlap prove nothing, because the group may have moved while both were in flight. But if one node's 200 was
// received before the request for another's was sent, the second must belong to the same ownership or a later one. Each 200
// is therefore given the earliest ownership of its node that is not before that of any 200 that preceded it. If two nodes
// answer 200 for longer than a few requests, their answers alternate more often than the group has moved.
func Unexplained(samples []Sample, owners []string) (Sample, bool) {
	type event struct {
		at       int64
		sample   int
		received bool
	}
	var events []event
	for i, s := range samples {
		if s.Status == http.StatusOK {
			events = append(events, event{2 * s.Sent, i, false}, event{2*s.Received + 1, i, true}) // Equal times overlap.
		}
	}
	slices.SortFunc(events, func(a, b event) int { return int(max(-1, min(1, a.at-b.at))) })
	ownership, reached := map[int]int{}, 0
	for _, e := range events {
		if e.received {
			reached = max(reached, ownership[e.sample])
			continue
		}
		i := slices.Index(owners[reached:], samples[e.sample].Node)
		if i < 0 {
			return samples[e.sample], true
		}
		ownership[e.sample] = reached + i
	}
	return Sample{}, false
}
