//go:build vm

package vmlab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
)

// newHTTPClient returns a client on the public network that connects only once, so that it cannot hide a broken connection.
func (h *hostTest) newHTTPClient(timeout time.Duration) *http.Client {
	var hasDialed atomic.Bool
	dial := func(_ context.Context, network, addr string) (c net.Conn, err error) {
		if hasDialed.Swap(true) {
			return nil, errors.New("the established connection was lost")
		}
		err = h.client.runInNamespace(func() (err error) {
			c, err = net.DialTimeout(network, addr, timeout)
			return err
		})
		return c, err
	}
	return &http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: dial}}
}

// requestFrom sends a request to the virtual IP, and returns an error unless the HAProxy of node answers.
func requestFrom(c *http.Client, node string) error {
	r, err := c.Get("http://" + vip)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err == nil && strings.TrimSpace(string(body)) != node {
		err = fmt.Errorf("the response is %q, want %s", body, node)
	}
	return err
}

// requestOnce is like requestFrom, but uses a new connection.
func (h *hostTest) requestOnce(node string, timeout time.Duration) error {
	c := h.newHTTPClient(timeout)
	defer c.CloseIdleConnections()
	return requestFrom(c, node)
}

// underClient calls change while a client sends requests over one lasting connection and over new ones. node must answer
// all of them, and the group must not restart.
func (h *hostTest) underClient(node, what string, change func()) {
	h.Helper()
	epoch := h.awaitServing(node).Group("web").Epoch
	lasting := h.newHTTPClient(commandTimeout)
	defer lasting.CloseIdleConnections()
	h.must(requestFrom(lasting, node))

	ctx, stop := context.WithCancel(h.ctx)
	defer stop()
	result := make(chan error, 1)
	var longest time.Duration
	go func() {
		var err error
		for isLast := false; !isLast && err == nil; time.Sleep(pollInterval) {
			isLast = ctx.Err() != nil
			began := time.Now()
			err = errors.Join(requestFrom(lasting, node), h.requestOnce(node, commandTimeout))
			longest = max(longest, time.Since(began))
		}
		result <- err
	}()
	change()
	newEpoch := h.awaitServing(node).Group("web").Epoch
	stop()
	err := <-result
	if err != nil || newEpoch != epoch {
		h.Errorf("%s, served by %s: the epoch went from %d to %d; the client's error: %v", what, node, epoch, newEpoch, err)
	}
	h.Logf("%s, served by %s: the client waited for at most %v", what, node, longest.Round(time.Millisecond))
}
