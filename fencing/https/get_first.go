package https

import (
	"context"
	"sync"
	"time"
)

// staggerDelay is how long GetFromFirstResponder waits for a server before it also queries the next one.
const staggerDelay = 300 * time.Millisecond

// GetFromFirstResponder requests path from interchangeable servers, starting the requests in order with a short delay. It
// returns the first response with a status below 500 together with that server's client, and closes the other
// clients. If every server fails, it returns the result from the first server in the list.
func GetFromFirstResponder(ctx context.Context, clients []*Client, path string) (*Client, Response, error) {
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
			if best.i < 0 || s.i < best.i || s.err == nil && s.a.Status < 500 {
				best = s
			}
		}
		if best.err == nil && best.a.Status < 500 { // a 4xx status is final, because all servers share the same accounts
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
