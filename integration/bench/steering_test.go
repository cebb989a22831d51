//go:build integration && slow

package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/harness/bgptest"
	"github.com/picket-ha/picket/integration/harness/lbtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// steeringCase is one way of leading clients to the active node. Every case runs the same HTTP service in the group web, on
// a cluster of its own, and is measured by the same HTTP client.
type steeringCase struct {
	name string
	// programs lists the external programs without which the case is skipped.
	programs []string
	// lab holds the options of the lab, such as its routers.
	lab netlab.Options
	// resources is appended to the group's list of resources, after the HTTP service.
	resources string
	// url is what the client requests.
	url string
	// prepare, if not nil, is called before the configuration is applied. Programs that it starts must end with ctx.
	prepare func(ctx context.Context, c *cluster.Cluster) error
	// beforeRun, if not nil, is called before each run, when all nodes have power. It restores what a crash has destroyed.
	beforeRun func(ctx context.Context, c *cluster.Cluster) error
	// allowance is the part of an outage that is due to the mechanism itself, such as a balancer's check interval.
	allowance time.Duration
}

// steeringCases lists the cases of BenchmarkSteering. The others are compared with the first.
var steeringCases = []steeringCase{
	{
		name:      "vip",
		resources: fmt.Sprintf("      - {ip: %s/24, interface: eth0}\n", cluster.VIP),
		url:       fmt.Sprintf("http://%s:%d/", cluster.VIP, lbtest.ServicePort),
	},
	haproxyCase("haproxy", publishedCheckInterval),
	// A failover falls at a random moment of the check interval, so only a short interval shows picket's share precisely.
	haproxyCase("haproxy-20ms", 20*time.Millisecond),
	bgpCase("bgp-bird", bgptest.BIRD),
	bgpCase("bgp-frr", bgptest.FRR),
}

// bgpCase returns a case with the published configurations of the routing daemons, including their timers. It has no
// allowance, so the result is an upper bound on what picket adds. In particular, the BFD timeout is not subtracted,
// because it runs at the same time as picket's own failure detection.
func bgpCase(name string, d bgptest.Daemon) steeringCase {
	start := func(ctx context.Context, c *cluster.Cluster) error { return d.Start(ctx, c) }
	return steeringCase{
		name: name, programs: d.Programs, lab: d.Lab, prepare: start, beforeRun: start,
		resources: fmt.Sprintf("      - {ip: %s/32, interface: lo, announce: bgp}\n", bgptest.VIPs[0]),
		url:       fmt.Sprintf("http://%s:%d/", bgptest.VIPs[0], lbtest.ServicePort),
	}
}

// publishedCheckInterval is the check interval in examples/haproxy/http.cfg.
const publishedCheckInterval = 500 * time.Millisecond

// haproxyCase returns a case with the published configuration of HAProxy, in which only the group's name and the check
// interval are replaced.
func haproxyCase(name string, interval time.Duration) steeringCase {
	return steeringCase{
		name: name, programs: []string{"haproxy"}, url: "http://127.0.0.1/", allowance: interval,
		prepare: func(ctx context.Context, c *cluster.Cluster) error {
			conf, err := os.ReadFile("../../examples/haproxy/http.cfg")
			published := fmt.Sprint("inter ", publishedCheckInterval)
			if err != nil || !bytes.Contains(conf, []byte(published)) {
				return fmt.Errorf("cannot find %q in the example: %v", published, err)
			}
			edit := strings.NewReplacer("/groups/app", "/groups/"+cluster.WebGroup, published, fmt.Sprint("inter ", interval))
			return lbtest.StartHAProxy(ctx, c.Lab, []byte(edit.Replace(string(conf))))
		},
	}
}

// steeringLimit is how much longer than the first case, in ms, the outage of another may be beyond its allowance.
const steeringLimit = 100

// BenchmarkSteering measures the outage of an HTTP service during a switchover and after a crash, for each way of leading
// clients to it.
func BenchmarkSteering(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	picket := buildPicket(b)
	events := []string{"switchover", "crash"}
	for _, c := range steeringCases {
		b.Run(c.name, func(b *testing.B) {
			if !isFirstCall(b) {
				return
			}
			bc := newSteeredCluster(b, picket, c)
			for _, event := range events {
				bc.runSeries(b, newSeries(c.name+"-"+event, partOutage), opt.runs, func(ctx context.Context, _ int) (map[string]float64, string, error) {
					return bc.measureSteering(ctx, c, event == "crash")
				})
			}
		})
	}
	for _, c := range steeringCases[1:] {
		for _, event := range events {
			if got, base := opt.medians[c.name+"-"+event], opt.medians[steeringCases[0].name+"-"+event]; got > 0 && base > 0 {
				what := fmt.Sprintf("%s, %s: median %.1f ms, minus %.1f ms with %s, minus %v for the mechanism", c.name, event, got, base, steeringCases[0].name, c.allowance)
				printLine("%s", formatVerdict(what, got-base-harness.Milliseconds(c.allowance), steeringLimit))
			}
		}
	}
}

// newSteeredCluster creates the cluster of a case, and starts the HTTP client in place of the echo prober.
func newSteeredCluster(b *testing.B, picket string, c steeringCase) *benchCluster {
	b.Helper()
	for _, p := range c.programs {
		if _, err := exec.LookPath(p); err != nil {
			b.Skipf("needs %s: packaging/dev/with-tools.sh all provides it", p)
		}
	}
	head, _, _ := strings.Cut(cluster.ConfigText([]string{"node1", "node2", "node3"}, "", ""), "      - ip:")
	o := cluster.Options{Lab: c.lab, File: head + lbtest.Resource + c.resources}
	o.Lab.Picket = picket
	o.BeforeApply = func(ctx context.Context, formed *cluster.Cluster) error {
		if err := lbtest.Prepare(ctx, formed); err != nil || c.prepare == nil {
			return err
		}
		return c.prepare(ctx, formed)
	}
	bc := newUnprobedCluster(b, o)
	if err := bc.applyServiceTuning(b.Context(), cluster.WithTiming(o.File, opt.timing)); err != nil {
		b.Fatal(err)
	}
	bc.echo = &echoReader{tail: fileTail{path: filepath.Join(bc.Lab.Dir(), "nodes", netlab.Client, "etc", "bench", httpRecords)}}
	if err := startHelper(b, bc.Lab, netlab.Client, "bench-echo-http", c.url); err != nil {
		b.Fatal(err)
	}
	return bc
}

// measureSteering moves the group or cuts the power of its owner, which is not the leader, and measures the client's outage.
func (bc *benchCluster) measureSteering(ctx context.Context, c steeringCase, crash bool) (map[string]float64, string, error) {
	if c.beforeRun != nil {
		if err := c.beforeRun(ctx, bc.Cluster); err != nil {
			return nil, "", err
		}
	}
	st, err := bc.placeGroup(ctx, func(owner, leader string) bool { return !crash || owner != leader })
	if err != nil {
		return nil, "", err
	}
	owner := st.Group(cluster.WebGroup).Owner
	note := "owner " + owner + ", leader " + st.Leader
	if err := bc.awaitSteadyReplies(ctx, c); err != nil {
		return nil, note, err
	}
	busy, err := bc.prepareRun(ctx)
	if err != nil {
		return nil, note, err
	}
	from := check.Now()
	if crash {
		err = bc.Lab.SetPower(ctx, owner, false)
		defer func() { _ = bc.Lab.SetPower(ctx, owner, true) }() // The next run waits for the node and reports any failure.
	} else {
		_, err = bc.PicketChecked(ctx, st.Leader, "group", "move", cluster.WebGroup, "--to", bc.Nodes[(bc.NodeIndex(owner)+1)%len(bc.Nodes)])
	}
	if err != nil {
		return nil, note, err
	}
	if _, err := bc.AwaitWebGroupRunning(ctx, 30*time.Second, func(now string) bool { return now != owner }); err != nil {
		return nil, note, err
	}
	if err := bc.awaitSteadyReplies(ctx, c); err != nil {
		return nil, note, err
	}
	g, err := bc.echo.longestGap(ctx, from, check.Now())
	if err != nil || g.Open {
		return nil, note, fmt.Errorf("the client gets no answer: %v", err)
	}
	return map[string]float64{partOutage: float64(g.Length()) / 1e6, "busy": busy}, note, nil
}

// awaitSteadyReplies waits for a reply, and then long enough for the mechanism to forget the previous owner.
func (bc *benchCluster) awaitSteadyReplies(ctx context.Context, c steeringCase) error {
	since := check.Now()
	if err := pollUntil(ctx, 30*time.Second, func() (bool, error) { return bc.echo.hasReplySince(since) }); err != nil {
		return fmt.Errorf("wait for a reply: %w", err)
	}
	return harness.Sleep(ctx, 300*time.Millisecond+3*c.allowance)
}

const (
	// httpInterval is the interval between the HTTP client's requests, and thus the resolution of the outages that it
	// measures. A request does not wait for its predecessor.
	httpInterval = 5 * time.Millisecond
	httpRecords  = "http.jsonl"
)

// httpProberMain is the helper program "bench-echo-http URL". It requests the URL on a new connection every httpInterval, and
// records the results like the echo prober.
func httpProberMain(args []string) error {
	if err := os.MkdirAll(clientDir, 0o755); err != nil {
		return err
	}
	out, err := os.Create(filepath.Join(clientDir, httpRecords))
	if err != nil {
		return err
	}
	var mu sync.Mutex
	records := json.NewEncoder(out)
	client := &http.Client{Timeout: 500 * time.Millisecond, Transport: &http.Transport{DisableKeepAlives: true}}
	for range time.Tick(httpInterval) {
		go func() {
			r := check.Record{Kind: check.KindTally}
			if resp, err := client.Get(args[1]); err == nil {
				if _, err := io.Copy(io.Discard, resp.Body); err == nil && resp.StatusCode == http.StatusOK {
					r.Kind = check.KindReply
				}
				resp.Body.Close()
			}
			mu.Lock()
			defer mu.Unlock()
			r.T = check.Now()
			_ = records.Encode(r) // A missing record shows as an outage.
		}()
	}
	return nil
}
