package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// controlClient talks to this machine's picket daemon over its control socket, as any user program may
// (cmd/picket/control/README.md). That avoids starting a picket command, which takes half a second of the
// machine's only core.
var controlClient = &http.Client{Transport: &http.Transport{
	DisableKeepAlives: true,
	DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", "/run/picket/picket.sock")
	},
}}

func getFromPicket(path string, limit time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://picket"+path, nil)
	if err != nil {
		return nil, err
	}
	r, err := controlClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	b, err := io.ReadAll(io.LimitReader(r.Body, proto.MaxOutput))
	if err == nil && r.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s: %s", path, r.Status, b)
	}
	return b, err
}
