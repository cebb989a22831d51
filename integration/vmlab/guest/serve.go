package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// serve greets the lab and carries out its orders until the port fails.
func serve(path string) error {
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
	answer := func(a proto.Response) {
		mu.Lock()
		defer mu.Unlock()
		if err := out.Encode(a); err != nil {
			say("an answer was lost: %v", err)
		}
	}
	answer(proto.Response{Boot: strings.TrimSpace(string(boot))})
	in := json.NewDecoder(f)
	for {
		var o proto.Request
		if err := in.Decode(&o); errors.Is(err, io.EOF) {
			// The lab's side is closed: it may come back.
			time.Sleep(50 * time.Millisecond)
			in = json.NewDecoder(f)
			continue
		} else if err != nil {
			return err
		}
		go func() { answer(do(o)) }()
	}
}

// handleSmall carries out what pid 1 does by itself: to write a file, to look, to keep a descriptor.
func handleSmall(o proto.Request, a *proto.Response) (is bool, err error) {
	switch {
	case o.File != "":
		return true, os.WriteFile(o.File, o.Stdin, os.FileMode(o.Mode))
	case o.Look:
		a.Sight, err = look()
		return true, err
	case o.Get != "":
		a.Out, err = askPicket(o.Get, time.Duration(o.TimeoutMS)*time.Millisecond)
		return true, err
	case o.Keep != "":
		return true, keep(o.PID, o.Keep)
	}
	return false, nil
}

func do(o proto.Request) proto.Response {
	a := proto.Response{ID: o.ID, Exit: -1}
	fail := func(err error) proto.Response {
		a.Err = []byte(err.Error())
		return a
	}
	if is, err := handleSmall(o, &a); is {
		if err != nil {
			return fail(err)
		}
		a.Exit = 0
		return a
	}
	if len(o.Argv) == 0 {
		return fail(errors.New("an order without a program"))
	}
	limit := 10 * time.Second
	if o.TimeoutMS > 0 {
		limit = time.Duration(o.TimeoutMS) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if o.Detach {
		ctx = context.Background()
	}
	cmd := exec.CommandContext(ctx, o.Argv[0], o.Argv[1:]...)
	cmd.Env = []string{"PATH=" + proto.SearchPath, "HOME=/"}
	cmd.Stdin = bytes.NewReader(o.Stdin)
	cmd.WaitDelay = time.Second
	var stdout, stderr clipped
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if o.Detach {
		cmd.Stdout, cmd.Stderr, cmd.Stdin = nil, nil, nil
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := cmd.Start(); err != nil {
			return fail(err)
		}
		go func() { _ = cmd.Wait() }()
		a.Exit = 0
		return a
	}
	err := cmd.Run()
	a.Out, a.Err = stdout.b.Bytes(), stderr.b.Bytes()
	var exit *exec.ExitError
	switch {
	case err == nil:
		a.Exit = 0
	case errors.As(err, &exit):
		a.Exit = exit.ExitCode()
		if ctx.Err() != nil {
			a.Err = append(a.Err, fmt.Sprintf("\nended after %v", limit)...)
		}
	default:
		return fail(err)
	}
	return a
}

// clipped keeps the first MaxOutput bytes.
type clipped struct{ b bytes.Buffer }

func (c *clipped) Write(p []byte) (int, error) {
	if left := proto.MaxOutput - c.b.Len(); left > 0 {
		c.b.Write(p[:min(len(p), left)])
	}
	return len(p), nil
}
