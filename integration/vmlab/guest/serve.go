package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/picket-ha/picket/integration/vmlab/proto"
	"github.com/picket-ha/picket/internal/bounded"
)

// serveRequests announces the boot on the port at path, and then executes the lab's requests concurrently until
// the port fails.
func serveRequests(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	var mu sync.Mutex
	out := json.NewEncoder(f)
	respond := func(resp proto.Response) {
		mu.Lock()
		defer mu.Unlock()
		if err := out.Encode(resp); err != nil {
			logf("an answer was lost: %v", err)
		}
	}
	respond(proto.Response{Boot: strings.TrimSpace(string(boot))})
	in := json.NewDecoder(f)
	for {
		var req proto.Request
		if err := in.Decode(&req); errors.Is(err, io.EOF) {
			// The lab has closed its end, but may reconnect.
			time.Sleep(50 * time.Millisecond)
			in = json.NewDecoder(f)
			continue
		} else if err != nil {
			return err
		}
		go func() { respond(handleRequest(req)) }()
	}
}

// handleBuiltin executes a request that needs no child process: File, Look, Get or Keep. handled is false for
// any other request.
func handleBuiltin(req proto.Request, resp *proto.Response) (handled bool, err error) {
	switch {
	case req.File != "":
		return true, os.WriteFile(req.File, req.Stdin, os.FileMode(req.Mode))
	case req.Look:
		resp.Sight, err = observeAddrsAndMounts()
		return true, err
	case req.Get != "":
		resp.Out, err = getFromPicket(req.Get, time.Duration(req.TimeoutMS)*time.Millisecond)
		return true, err
	case req.Keep != "":
		return true, keepProcessFDOpen(req.PID, req.Keep)
	}
	return false, nil
}

func handleRequest(req proto.Request) proto.Response {
	resp := proto.Response{ID: req.ID, Exit: -1}
	fail := func(err error) proto.Response {
		resp.Err = []byte(err.Error())
		return resp
	}
	if handled, err := handleBuiltin(req, &resp); handled {
		if err != nil {
			return fail(err)
		}
		resp.Exit = 0
		return resp
	}
	if len(req.Argv) == 0 {
		return fail(errors.New("an order without a program"))
	}
	limit := 10 * time.Second
	if req.TimeoutMS > 0 {
		limit = time.Duration(req.TimeoutMS) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if req.Detach {
		ctx = context.Background()
	}
	cmd := exec.CommandContext(ctx, req.Argv[0], req.Argv[1:]...)
	cmd.Env = []string{"PATH=" + proto.SearchPath, "HOME=/"}
	cmd.Stdin = bytes.NewReader(req.Stdin)
	cmd.WaitDelay = time.Second
	stdout, stderr := bounded.Head{Limit: proto.MaxOutput}, bounded.Head{Limit: proto.MaxOutput}
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if req.Detach {
		cmd.Stdout, cmd.Stderr, cmd.Stdin = nil, nil, nil
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := cmd.Start(); err != nil {
			return fail(err)
		}
		go func() { _ = cmd.Wait() }()
		resp.Exit = 0
		return resp
	}
	err := cmd.Run()
	resp.Out, resp.Err = stdout.Bytes, stderr.Bytes
	var exit *exec.ExitError
	switch {
	case err == nil:
		resp.Exit = 0
	case errors.As(err, &exit):
		resp.Exit = exit.ExitCode()
		if ctx.Err() != nil {
			resp.Err = append(resp.Err, fmt.Sprintf("\nended after %v", limit)...)
		}
	default:
		return fail(err)
	}
	return resp
}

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
