package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/internal/waitfor"
)

// statusWithNode returns a confirmed status whose only node, node2, is in the given state and was last heard
// from age ago.
func statusWithNode(state string, age time.Duration) (control.Status, error) {
	return control.Status{Node: "node1", Revision: 1, Source: control.SourceLeader, Quorum: control.Quorum{OK: true},
		Nodes: []control.NodeStatus{{Name: "node2", State: state, Voter: true, AgeMS: age.Milliseconds()}}}, nil
}

func TestPollUntil(t *testing.T) {
	noDaemon := control.Unavailable("", "the daemon is not running", "")
	tests := []struct {
		name    string
		timeout time.Duration
		// respond returns the daemon's response at the given time after the start of the wait.
		respond                   func(ctx context.Context, at time.Duration) (control.Status, error)
		result                    string
		exit                      int
		earliest, latest          time.Duration
		maxRequests, progressRows int
	}{
		{"holds at once", time.Minute, func(context.Context, time.Duration) (control.Status, error) {
			return statusWithNode("online", 0)
		}, waitMet, 0, 0, minPollInterval, 1, 0},
		{"the daemon starts and the node joins", time.Minute, func(_ context.Context, at time.Duration) (control.Status, error) {
			switch {
			case at < 10*time.Second:
				return control.Status{}, noDaemon
			case at < 20*time.Second:
				return statusWithNode("joining", 0)
			}
			return statusWithNode("online", 0)
		}, waitMet, 0, 20 * time.Second, 20*time.Second + maxPollInterval, 60, 3},
		{"the node fails just before the wait", time.Minute, func(_ context.Context, at time.Duration) (control.Status, error) {
			return statusWithNode("online", at+50*time.Millisecond)
		}, waitTimeout, control.ExitTimeout, time.Minute, time.Minute, 135, 2},
		{"a single check accepts a recent heartbeat", 0, func(context.Context, time.Duration) (control.Status, error) {
			return statusWithNode("online", 300*time.Millisecond)
		}, waitMet, 0, 0, minPollInterval, 1, 0},
		{"a single check fails", 0, func(context.Context, time.Duration) (control.Status, error) {
			return statusWithNode("lost", 0)
		}, waitTimeout, control.ExitTimeout, 0, minPollInterval, 1, 0},
		{"the daemon stops during the wait", time.Minute, func(_ context.Context, at time.Duration) (control.Status, error) {
			if at < 30*time.Second {
				return statusWithNode("lost", 0)
			}
			return control.Status{}, noDaemon
		}, waitUnavailable, control.ExitUnavailable, time.Minute, time.Minute, 140, 3},
		{"the daemon hangs", 20 * time.Second, func(ctx context.Context, _ time.Duration) (control.Status, error) {
			<-ctx.Done()
			return control.Status{}, ctx.Err()
		}, waitUnavailable, control.ExitUnavailable, 20 * time.Second, 20 * time.Second, 1, 0},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, requests := time.Now(), 0
				var progress []string
				w, err := pollUntil(t.Context(), waitfor.NodeOnline("node2"), tc.timeout,
					func(ctx context.Context) (control.Status, error) {
						requests++
						return tc.respond(ctx, time.Since(start))
					},
					func(format string, args ...any) { progress = append(progress, fmt.Sprintf(format, args...)) })
				if err != nil || w.Result != tc.result || w.Met != (len(w.Missing) == 0) {
					t.Fatalf("got %+v and error %v, want the result %s", w, err, tc.result)
				}
				if took := time.Since(start); took < tc.earliest || took > tc.latest || requests > tc.maxRequests {
					t.Errorf("took %v and %d requests, want %v to %v and at most %d", took, requests, tc.earliest, tc.latest, tc.maxRequests)
				}
				if len(progress) != tc.progressRows {
					t.Errorf("got progress %q, want %d lines", progress, tc.progressRows)
				}
				var stderr strings.Builder
				var code exitCode
				errors.As((&runner{stderr: &stderr}).finishWait(w), &code)
				if int(code) != tc.exit || !w.Met && !strings.Contains(stderr.String(), w.Missing[0].Code) {
					t.Errorf("got exit code %d and %q, want %d and the reason code", code, stderr.String(), tc.exit)
				}
			})
		})
	}
}

func TestPollUntilEndsEarly(t *testing.T) {
	poll := func(ctx context.Context, node string, err error) error {
		_, err = pollUntil(ctx, waitfor.NodeOnline(node), time.Hour, func(context.Context) (control.Status, error) {
			s, _ := statusWithNode("lost", 0)
			return s, err
		}, func(string, ...any) {})
		return err
	}
	synctest.Test(t, func(t *testing.T) {
		if err := poll(t.Context(), "typo", nil); control.ExitCode(err) != control.ExitUsage {
			t.Errorf("an unknown name: got %v, want a usage error", err)
		}
		if err := poll(t.Context(), "node2", control.Refused("", "permission denied", "")); control.ExitCode(err) != control.ExitRefused {
			t.Errorf("no permission: got %v, want a refusal", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, cancel)
		if err := poll(ctx, "node2", nil); !errors.Is(err, context.Canceled) {
			t.Errorf("an interrupt: got %v, want %v", err, context.Canceled)
		}
	})
}
