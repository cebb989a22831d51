package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
)

// lookEvery is how often somebody reads status on each node.
const lookEvery = 2 * time.Second

// look is what picket status printed on a node.
type look struct {
	node     string
	from, to int64 // check.Now
	text     string
}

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
			for pause := lookEvery * time.Duration(i) / time.Duration(len(w.Nodes)); sleep(ctx, pause); pause = lookEvery {
				from := check.Now()
				if out, err := w.Ask(ctx, n, "status"); err == nil {
					s.mu.Lock()
					s.looks = append(s.looks, look{n, from, check.Now(), out.Stdout})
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

var reLeader = regexp.MustCompile(`leader (node\d)`)

// leader is whom status has last called so.
func (s *witness) leader() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range slices.Backward(s.looks) {
		if m := reLeader.FindStringSubmatch(l.text); m != nil {
			return m[1]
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

// headline is the first sentence of status; "" where it begins with the name of the cluster, as it does when no service
// is in trouble.
func (l look) headline() string {
	if strings.HasPrefix(l.text, "cluster ") {
		return ""
	}
	first, _, _ := strings.Cut(l.text, "\n\n")
	first, _, _ = strings.Cut(first, "\n->")
	return strings.Join(strings.Fields(first), " ")
}

var (
	reState     = regexp.MustCompile(`(?m)^state +(.*)$`)
	reCondition = regexp.MustCompile(`(?ms)^status +(.*?\])`)
)

// state is OK, DEGRADED or NO QUORUM; "" where no daemon has answered.
func (l look) state() string {
	if m := reState.FindStringSubmatch(l.text); m != nil {
		return m[1]
	}
	return ""
}

// current reports whether status speaks for the cluster, and not only for a node that knows itself to be behind.
func (l look) current() bool {
	return l.state() != "NO QUORUM" && strings.Contains(l.text, "from the leader") && !strings.Contains(l.text, "[CATCHING_UP]")
}

// gist is the look in one line.
func (l look) gist() string {
	if m := reCondition.FindStringSubmatch(l.text); m != nil && l.headline() == "" {
		return l.state() + ": " + strings.Join(strings.Fields(m[1]), " ")
	}
	return l.state() + ": " + l.headline()
}
