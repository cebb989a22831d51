package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
)

// lookEvery is how often somebody reads status on each node.
const lookEvery = 2 * time.Second

// witness keeps what the diary and status have said. It is safe for concurrent use.
type witness struct {
	mu       sync.Mutex
	entries  []entry
	looks    []look
	answers  map[string]entry // the newest, by group
	broken   error            // why it has stopped to watch
	localAck bool             // whether a local writer has inserted a row
}

// watch starts the client, and follows the diary and status until the function that it returns is called.
func (w *world) watch(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	s := &w.seen
	s.answers = map[string]entry{}
	var wg sync.WaitGroup
	wg.Go(func() {
		out, err := w.Lab.Run(ctx, netlab.Client, "client")
		s.ended(ctx, fmt.Errorf("the client has ended: %s %w", out.Stderr, err))
	})
	wg.Go(func() { s.ended(ctx, followDiary(ctx, w.shared(), s.add)) })
	for i, n := range w.Nodes {
		wg.Go(func() {
			subjects := slices.Clone(w.Nodes)
			for _, g := range groups {
				subjects = append(subjects, g.name)
			}
			for turn, pause := 2*i, lookEvery*time.Duration(i)/time.Duration(len(w.Nodes)); sleep(ctx, pause); turn, pause = turn+1, lookEvery {
				if l, ok := w.look(ctx, n, subjects[turn%len(subjects)]); ok {
					s.mu.Lock()
					s.looks = append(s.looks, l)
					s.mu.Unlock()
				}
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

func (s *witness) ended(ctx context.Context, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil {
		s.broken = err
	}
}

func (s *witness) add(e entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries = append(s.entries, e); e.Word == wordAnswer {
		s.answers[e.Group] = e
	}
	s.localAck = s.localAck || e.Word == wordLocalAck
}

func (s *witness) hasLocalAck() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.localAck
}

// owner is the node on which the client last reached a group.
func (s *witness) owner(group string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.answers[group].Node
}

// served reports whether the client reaches a group now.
func (s *witness) served(group string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return check.Now()-s.answers[group].T < int64(time.Second)
}

// leader is whom status has last called so.
func (s *witness) leader() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range slices.Backward(s.looks) {
		if l.Leader != "" {
			return l.Leader
		}
	}
	return nodes[0]
}

// take returns what was seen, and forgets all of it but the beginnings of lives that go on.
func (s *witness) take() ([]entry, []look, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, looks := s.entries, s.looks
	s.entries, s.looks = nil, nil
	for _, e := range entries {
		switch e.Word {
		case wordBegin:
			e.Beside = nil // that has been judged
			s.entries = append(s.entries, e)
		case wordEnd, wordCrash, wordKilled:
			s.entries = slices.DeleteFunc(s.entries, func(x entry) bool { return x.Life == e.Life })
		}
	}
	return entries, looks, s.broken
}
