package https

import (
	"context"
	"sync"
	"time"
)

// staggerDelay is how long a server is waited for before the next one is asked, too.
const staggerDelay = 300 * time.Millisecond

// GetFirst asks servers that can stand in for each other, one after the other, until one gives an answer, and ends the
// others. Where none does, it says why the first did not.
func GetFirst(ctx context.Context, clients []*Client, path string) (*Client, Response, error) {
	type result struct {
		i   int
		a   Response
		err error
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan result, len(clients))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	startRequest := func(i int) {
		wg.Go(func() {
			a, err := clients[i].Get(ctx, path)
			results <- result{i, a, err}
		})
	}
	next := time.NewTimer(0)
	defer next.Stop()
	best := result{i: -1}
	for started, finished := 0, 0; finished < len(clients); {
		select {
		case <-next.C:
			if started < len(clients) {
				startRequest(started)
				started++
				next.Reset(staggerDelay)
			}
			continue
		case s := <-results:
			finished++
			if best.i < 0 || s.i < best.i || s.err == nil && s.a.OK() {
				best = s
			}
		}
		if best.err == nil && best.a.Status < 500 { // a refusal counts: all know the same accounts
			break
		}
		next.Reset(0)
	}
	for i, c := range clients {
		if i != best.i || best.err != nil {
			c.Close()
		}
	}
	if best.i < 0 {
		return nil, Response{}, context.Canceled
	}
	return clients[best.i], best.a, best.err
}
