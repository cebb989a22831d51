// Package metrics exports the status in the format of Prometheus.
package metrics

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
)

// scrapeTimeout bounds the request for the core's view during a scrape.
const scrapeTimeout = 2 * time.Second

// Histogram buckets, in seconds. Heartbeats are sent every 50 ms to 1 s, and the loops run every 20 ms to 1 s.
// The interesting range lies between a fraction of those intervals and the time after which a node is
// considered lost.
var (
	delayBuckets  = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
	commitBuckets = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5}
)

// Meters holds the Prometheus metrics of this process. Some are updated as events occur, and scrapeCollector
// reads the others at each scrape.
//
// Every label has a bounded set of values: peers and links are limited by the existing paths, causes and
// outcomes by fixed sets, and fence devices by maxDeviceSeries.
type Meters struct {
	lastRead atomic.Pointer[time.Time]
	reg      *prometheus.Registry

	delay, jitter              *prometheus.HistogramVec
	loopLateness               *prometheus.HistogramVec
	commitLatency              prometheus.Histogram
	fenceAttempts              *prometheus.CounterVec
	termChanges, leaderChanges prometheus.Counter

	mu          sync.Mutex
	lastArrival map[heartbeat.Path]heartbeatArrival
	devices     map[string]bool
	term        uint64
	leader      ids.Node
}

// maxDeviceSeries limits how many fence devices get their own counter. If configuration changes make a process
// see more devices, it counts the rest as "other".
const maxDeviceSeries = 64

// heartbeatArrival describes the latest heartbeat on a path. at is when this node read it, and seq is when the
// sender built it, each on that node's boot clock.
type heartbeatArrival struct {
	session uint64
	at      time.Duration
	seq     uint64
}

// NewMeters returns the metrics for the given picket version. Call RegisterSource to add the metrics that are
// read at each scrape.
func NewMeters(version string) *Meters {
	hist := func(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
		return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
	}
	m := &Meters{
		reg:         prometheus.NewRegistry(),
		lastArrival: map[heartbeat.Path]heartbeatArrival{},
		devices:     map[string]bool{},
		delay: hist("picket_heartbeat_delay_seconds",
			"Delay of each heartbeat beyond the configured interval, in seconds, by peer and link. An early heartbeat counts as 0.",
			delayBuckets, "peer", "link"),
		jitter: hist("picket_heartbeat_jitter_seconds",
			"Change in one-way transit time between consecutive heartbeats, in seconds, by peer and link (RFC 3550, 6.4.1, not smoothed). It does not depend on synchronized clocks.",
			delayBuckets, "peer", "link"),
		loopLateness: hist("picket_loop_lateness_seconds",
			"Scheduling delay of the daemon's internal loops, in seconds. The daemon cannot process heartbeats while it is delayed.",
			delayBuckets, "loop"),
		commitLatency: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "picket_commit_latency_seconds",
			Help:    "Time from proposing a Raft entry on this node, as the leader, to applying it, in seconds. Failed proposals are excluded.",
			Buckets: commitBuckets,
		}),
		fenceAttempts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "picket_fence_attempts_total",
			Help: "Power operations performed by this daemon, by target node, fence device, operation and outcome.",
		}, []string{"node", "device", "op", "outcome"}),
		termChanges: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "picket_raft_term_changes_total",
			Help: "Raft term changes (elections) observed by this daemon since it started.",
		}),
		leaderChanges: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "picket_leader_changes_total",
			Help: "Leader changes observed by this daemon. Losing the leader without electing a different one is not counted.",
		}),
	}
	for _, l := range []string{LoopHeartbeat, LoopCore} {
		m.loopLateness.WithLabelValues(l)
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name:        "picket_build_info",
		Help:        "Always 1. The labels give the picket and Go versions.",
		ConstLabels: prometheus.Labels{"version": version, "goversion": runtime.Version()},
	})
	build.Set(1)
	m.reg.MustRegister(m.delay, m.jitter, m.loopLateness, m.commitLatency, m.fenceAttempts, m.termChanges, m.leaderChanges, build,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Names of the loops whose lateness is measured.
const (
	LoopHeartbeat = "heartbeat" // sends the heartbeats
	LoopCore      = "core"      // runs the core, which makes the decisions
)

// LatenessObserver returns a function that records how late an iteration of the named loop was.
func (m *Meters) LatenessObserver(loop string) func(time.Duration) {
	o := m.loopLateness.WithLabelValues(loop)
	return func(by time.Duration) { o.Observe(max(by, 0).Seconds()) }
}

// ObserveHeartbeat records the delay and jitter of an accepted heartbeat. now is when the heartbeat was read,
// and interval is the sender's configured heartbeat interval.
func (m *Meters) ObserveHeartbeat(now, interval time.Duration, iface string, b heartbeat.Beat) {
	p := heartbeat.Path{Peer: b.From, Interface: iface}
	m.mu.Lock()
	defer m.mu.Unlock()
	last, ok := m.lastArrival[p]
	if ok && last.session == b.Session && b.Seq <= last.seq {
		return // A newer heartbeat has overtaken this one.
	}
	if !ok && len(m.lastArrival) >= heartbeat.MaxPaths {
		return
	}
	m.lastArrival[p] = heartbeatArrival{b.Session, now, b.Seq}
	if !ok || last.session != b.Session {
		return // The gap before the first heartbeat of a peer's process is not a delay.
	}
	gap, sent := now-last.at, time.Duration(b.Seq-last.seq)
	m.delay.WithLabelValues(string(p.Peer), p.Interface).Observe(max(gap-interval, 0).Seconds())
	m.jitter.WithLabelValues(string(p.Peer), p.Interface).Observe((gap - sent).Abs().Seconds())
}

// RetainPaths deletes the series of all heartbeat paths other than the given ones.
func (m *Meters) RetainPaths(paths []heartbeat.Path) {
	m.mu.Lock()
	defer m.mu.Unlock()
	exists := map[heartbeat.Path]bool{}
	for _, p := range paths {
		exists[p] = true
	}
	for p := range m.lastArrival {
		if !exists[p] {
			delete(m.lastArrival, p)
			m.delay.DeleteLabelValues(string(p.Peer), p.Interface)
			m.jitter.DeleteLabelValues(string(p.Peer), p.Interface)
		}
	}
}

// CountFenceAttempt counts a power operation that this node performed on the given target node.
func (m *Meters) CountFenceAttempt(node ids.Node, device string, r fencing.Report) {
	m.mu.Lock()
	key := string(node) + "/" + device
	if m.devices[key] || len(m.devices) < maxDeviceSeries {
		m.devices[key] = true
	} else {
		node, device = "other", "other"
	}
	m.mu.Unlock()
	m.fenceAttempts.WithLabelValues(string(node), device, string(r.Op), string(r.Outcome)).Inc()
}

// observeLeader counts changes of the term and of the leader. It is called every few milliseconds.
func (m *Meters) observeLeader(leader ids.Node, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.term != 0 && term > m.term {
		m.termChanges.Add(float64(term - m.term))
	}
	m.term = max(m.term, term)
	if leader == "" || leader == m.leader {
		return
	}
	if m.leader != "" {
		m.leaderChanges.Inc()
	}
	m.leader = leader
}

// MeteredLog wraps the driver's log and records commit latency and leader changes in Meters.
type MeteredLog struct {
	driver.Log
	Term   func() uint64
	Meters *Meters
}

// Submit submits an entry and measures the time until it is applied on this node.
func (l MeteredLog) Submit(ctx context.Context, data []byte) (func() error, error) {
	began := time.Now()
	wait, err := l.Log.Submit(ctx, data)
	if err != nil {
		return nil, err
	}
	return l.measureWait(began, wait), nil
}

var _ driver.BatchLog = MeteredLog{}

// SubmitAll is like Submit for a batch. It returns nil if the wrapped log does not accept the batch.
func (l MeteredLog) SubmitAll(ctx context.Context, data [][]byte) (waits []func() error) {
	began := time.Now()
	if log, ok := l.Log.(driver.BatchLog); ok {
		for _, wait := range log.SubmitAll(ctx, data) {
			waits = append(waits, l.measureWait(began, wait))
		}
	}
	return waits
}

func (l MeteredLog) measureWait(began time.Time, wait func() error) func() error {
	return func() error {
		err := wait()
		if err == nil {
			l.Meters.commitLatency.Observe(time.Since(began).Seconds())
		}
		return err
	}
}

// SinceEarlierRounds implements driver.RoundHistory. If the wrapped log does not, it returns 0, which shortens no wait.
func (l MeteredLog) SinceEarlierRounds(term uint64) time.Duration {
	if h, ok := l.Log.(driver.RoundHistory); ok {
		return h.SinceEarlierRounds(term)
	}
	return 0
}

// AnsweredInTerm implements driver.AnswerHistory. If the wrapped log does not, it returns every server, which delays no grant.
func (l MeteredLog) AnsweredInTerm(term uint64) (nodes []ids.Node) {
	if h, ok := l.Log.(driver.AnswerHistory); ok {
		return h.AnsweredInTerm(term)
	}
	for _, s := range l.Servers() {
		nodes = append(nodes, s.Name)
	}
	return nodes
}

// OnFirstAnswer implements driver.AnswerHistory.
func (l MeteredLog) OnFirstAnswer(f func()) {
	if h, ok := l.Log.(driver.AnswerHistory); ok {
		h.OnFirstAnswer(f)
	}
}

// Leader returns the result of the wrapped log's Leader method and counts changes of the leader and the term.
func (l MeteredLog) Leader() (ids.Node, uint64) {
	n, term := l.Log.Leader()
	l.Meters.observeLeader(n, max(term, l.Term()))
	return n, term
}

// readerPatience is the longest interval at which a collector is assumed to read the metrics.
const readerPatience = 15 * time.Minute

// HasReader reports whether something has read the metrics recently.
func (m *Meters) HasReader() bool {
	at := m.lastRead.Load()
	return at != nil && time.Since(*at) < readerPatience
}

// Metrics returns all metrics in the Prometheus text format, version 0.0.4.
func (m *Meters) Metrics(ctx context.Context) ([]byte, error) {
	m.lastRead.Store(new(time.Now()))
	fams, err := m.reg.Gather()
	if err != nil {
		return nil, fmt.Errorf("failed to gather metrics: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var b bytes.Buffer
	enc := expfmt.NewEncoder(&b, expfmt.NewFormat(expfmt.TypeTextPlain))
	for _, f := range fams {
		if err := enc.Encode(f); err != nil {
			return nil, fmt.Errorf("failed to encode metric %s: %w", f.GetName(), err)
		}
	}
	return b.Bytes(), nil
}
