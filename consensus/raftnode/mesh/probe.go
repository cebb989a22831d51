package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// recordDial records the result of a TCP connect for Refused and SinceKernelResponse. It ignores a connect that
// was canceled, for example because another path won the race. It reports whether the peer's kernel refused the connection.
func (m *Mesh) recordDial(ctx context.Context, p path, err error) (daemonDown bool) {
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.peers[p.peer] == nil {
		return false
	}
	o := dialResult{at: time.Now(), connected: err == nil, refused: errors.Is(err, syscall.ECONNREFUSED), lastResponse: m.dialResults[p].lastResponse}
	if o.connected || o.refused {
		o.lastResponse = o.at
	}
	o.daemonDown = o.refused && m.isRefusalCredibleLocked(p)
	o.sawExit = o.daemonDown || !o.connected && m.dialResults[p].sawExit
	m.dialResults[p] = o
	return o.daemonDown
}

// SinceKernelResponse returns how long ago the peer's kernel last accepted or refused a connection on any link.
// The result is negative if it never has.
func (m *Mesh) SinceKernelResponse(peer ids.Node) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	age := time.Duration(-1)
	for p, o := range m.dialResults {
		if d := time.Since(o.lastResponse); p.peer == peer && !o.lastResponse.IsZero() && (age < 0 || d < age) {
			age = d
		}
	}
	return age
}

// Refused reports whether the dials of the last 3 s show that the peer's kernel is up but nothing is listening:
// at least one link was refused, none connected, and no connection is open. Links that did not respond at all
// are ignored, and so are refusals that may come from a firewall on a routed path. age is the time since the latest refusal.
func (m *Mesh) Refused(peer ids.Node) (refused bool, age time.Duration) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.connCount[peer] > 0 {
		return false, 0
	}
	for _, p := range m.pathsLocked(peer) {
		o, ok := m.dialResults[p]
		if !ok || now.Sub(o.at) > dialResultTTL {
			continue
		}
		if o.connected {
			return false, 0
		}
		if o.daemonDown && (!refused || now.Sub(o.at) < age) {
			refused, age = true, now.Sub(o.at)
		}
	}
	return refused, age
}

// ProbeResult is the result of a plain TCP connect to a peer over one link.
type ProbeResult struct {
	Link string // name of the local link
	// Connected means that the peer's kernel accepted the connection, which it also does for a daemon that is
	// hung or stopped. Refused means that the machine is up but nothing is listening. If both are false, there
	// was no response, or only a refusal that may come from a firewall on a routed path.
	Connected, Refused bool
}

// ProbeLinks attempts a plain TCP connection to the peer on all links in parallel and returns the results,
// sorted by link. It also records them for Refused. The error wraps ErrUnknownPeer or ErrClosed.
func (m *Mesh) ProbeLinks(ctx context.Context, peer ids.Node) ([]ProbeResult, error) {
	ps := m.sortedPaths(peer)
	if len(ps) == 0 {
		return nil, fmt.Errorf("probe %s: %w", peer, ErrUnknownPeer)
	}
	ctx, cancel := context.WithTimeout(ctx, m.opts.DialTimeout)
	defer cancel()
	results := make(chan ProbeResult, len(ps))
	for _, p := range ps {
		ok := m.spawn(func() {
			i := slices.IndexFunc(m.opts.Links, func(l Link) bool { return l.Name == p.link })
			raw, err := m.dialTCP(ctx, m.opts.Links[i], p.to)
			refused := m.recordDial(ctx, p, err)
			if err == nil {
				raw.Close()
			}
			results <- ProbeResult{Link: p.link, Connected: err == nil, Refused: refused}
		})
		if !ok {
			return nil, fmt.Errorf("probe %s: %w", peer, ErrClosed)
		}
	}
	var out []ProbeResult
	for range ps {
		out = append(out, <-results)
	}
	slices.SortFunc(out, func(a, b ProbeResult) int { return cmp.Compare(a.Link, b.Link) })
	return out, nil
}
