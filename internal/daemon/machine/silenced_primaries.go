package machine

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources/deadline"
	"github.com/picket-ha/picket/resources/deadline/addrfilter"
)

// SilencedPrimaries cuts primaries off from their clients for the core.
type SilencedPrimaries struct {
	port   func(ids.Resource) uint16
	log    *slog.Logger
	wake   chan struct{}
	blocks map[core.Primary]io.Closer // used only by Run

	mu          sync.Mutex
	wanted      []core.Primary
	silentUntil map[ids.Group]time.Duration // when each group's latest silence ended, or addrfilter.Never
}

// NewSilencedPrimaries returns a SilencedPrimaries that finds the primaries with port, which must not wait for them.
func NewSilencedPrimaries(port func(ids.Resource) uint16, log *slog.Logger) *SilencedPrimaries {
	return &SilencedPrimaries{port: port, log: log, wake: make(chan struct{}, 1),
		blocks: map[core.Primary]io.Closer{}, silentUntil: map[ids.Group]time.Duration{}}
}

// Set passes the core's request to Run. It does not block.
func (s *SilencedPrimaries) Set(a core.SilencePrimaries) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wanted = a.Primaries
	cluster.Wake(s.wake)
}

// Run attaches and detaches the filters until ctx is done. s may be nil.
func (s *SilencedPrimaries) Run(ctx context.Context) error {
	for s != nil {
		select {
		case <-ctx.Done():
			s.silenceOnly(nil)
			return nil
		case <-s.wake:
		}
		s.mu.Lock()
		wanted := s.wanted
		s.mu.Unlock()
		s.silenceOnly(wanted)
	}
	return nil
}

func (s *SilencedPrimaries) silenceOnly(wanted []core.Primary) {
	for p, block := range s.blocks {
		if !slices.Contains(wanted, p) {
			_ = block.Close()
			delete(s.blocks, p)
			s.setSilentUntil(p.Group, deadline.Now())
		}
	}
	for _, p := range wanted {
		port := s.port(p.Resource)
		if s.blocks[p] != nil || port == 0 {
			continue
		}
		block, err := addrfilter.BlockPort(port)
		if err != nil {
			s.log.Warn("failed to cut the primary of this isolated node off from its clients", "code", reason.ReplicaActionFailed, "resource", p.Resource, "err", err)
			continue
		}
		s.blocks[p] = block
		s.setSilentUntil(p.Group, addrfilter.Never)
		s.log.Warn("this node is isolated, so its primary is cut off from its clients", "code", reason.PrimarySilenced, "resource", p.Resource)
	}
}

func (s *SilencedPrimaries) setSilentUntil(g ids.Group, until time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silentUntil[g] = until
}

// wasSilentSince reports whether a primary of the group has been silenced since the given time. s may be nil.
func (s *SilencedPrimaries) wasSilentSince(g ids.Group, since time.Duration) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.silentUntil[g] > since
}
