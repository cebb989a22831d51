// Package follow implements the follow resource type, which keeps a group on the node where another program,
// such as Patroni, has elected its leader. Each node checks its own instance of that program. Whatever the
// instances report, the Raft log ensures that the group runs on only one node.
package follow

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/neterr"
	"github.com/picket-ha/picket/resources/internal/oneshot"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
	"github.com/picket-ha/picket/resources/script"
)

// maxTimeouts is the number of consecutive timed-out checks that count as a failure.
const maxTimeouts = 3

// Follower runs the leader check on this node. It implements resources.Replica.
type Follower struct {
	id   ids.Resource
	opt  options
	node kind.Node

	client   *http.Client // reset after a failed request, because the CA file may have changed
	timeouts int
}

// Tend checks whether the elected leader is on this node. A leader under load may respond late, so the previous
// result remains valid after one timeout, and after a second one unless another node reports that it has the
// leader.
func (f *Follower) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	limit := cmp.Or(v.Config.MonitorTimeout, defaultTimeout)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	check := f.queryLeaderByScript
	if f.opt.URL != "" {
		check = f.queryLeaderByURL
	}
	notLeader, err := check(ctx)
	// A slow script is terminated during the last eighth of its timeout.
	if end, _ := ctx.Deadline(); err != nil && time.Until(end) <= limit/8 {
		isOtherLeader := func(p resources.Peer) bool { return p.Name != v.Self && p.Up && p.Copy.Is == state.CopyReady }
		f.timeouts++
		if last := v.Node(v.Self).Copy; f.timeouts < maxTimeouts && last.Is != "" &&
			(f.timeouts == 1 || !slices.ContainsFunc(v.Nodes, isOtherLeader)) {
			return resources.ReplicaStatus{Is: last.Is, Why: last.Why}
		}
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: fmt.Sprintf("the leader check did not respond within %v", limit)}
	}
	switch f.timeouts = 0; {
	case err != nil:
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
	case notLeader != "":
		return resources.ReplicaStatus{Is: state.CopyBusy, Why: notLeader}
	}
	return resources.ReplicaStatus{Is: state.CopyReady}
}

// queryLeaderByURL requests the configured URL. notLeader explains why the leader is not on this node, and is empty if
// it is.
func (f *Follower) queryLeaderByURL(ctx context.Context) (notLeader string, err error) {
	if f.client == nil {
		if f.client, err = f.newClient(); err != nil {
			return "", err
		}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, f.opt.URL, nil)
	if err != nil {
		return "", err
	}
	resp, err := f.client.Do(req)
	if err != nil {
		f.client = nil
		return "", neterr.StripVaryingDetails(err)
	}
	defer resp.Body.Close()
	// Read the body even if it is not needed, or the server logs a broken pipe five times a second.
	body, err := io.ReadAll(io.LimitReader(resp.Body, process.MaxTail))
	switch {
	case resp.StatusCode != http.StatusOK:
		return fmt.Sprintf("the leader check returned HTTP status %d", resp.StatusCode), nil
	case err != nil && f.opt.Expect != "":
		return "", neterr.StripVaryingDetails(err)
	}
	return f.notLeaderReason(string(body)), nil
}

// newClient returns an HTTP client that uses no proxy and follows no redirects, because either could return the
// response of another machine.
func (f *Follower) newClient() (*http.Client, error) {
	conf := &tls.Config{}
	if f.opt.CA != "" {
		pem, err := os.ReadFile(f.opt.CA)
		if err != nil {
			return nil, fmt.Errorf("cannot read the CA file of the leader check: %w", err)
		}
		if conf.RootCAs = x509.NewCertPool(); !conf.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s contains no PEM certificate", f.opt.CA)
		}
	}
	return &http.Client{
		Transport:     oneshot.Transport{TLS: conf},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// queryLeaderByScript runs the configured script. Its results are as for queryLeaderByURL. They omit the script's output, which
// may differ on every call.
func (f *Follower) queryLeaderByScript(ctx context.Context) (notLeader string, err error) {
	if err := process.CheckProgram(f.opt.Path, script.Dirs()); err != nil {
		return "", err
	}
	programs, err := f.node.Programs()
	if err != nil {
		return "", err
	}
	out, err := programs.Run(ctx, process.Job{
		Resource: f.id,
		Action:   "the leader check",
		Path:     f.opt.Path,
		Args:     f.opt.Args,
		FileArgs: f.opt.FileArgs,
		Env:      process.Environment(f.node.Name, 0),
	})
	switch {
	case err != nil:
		return "", err
	case out.IsInterpreterFailure():
		return "", fmt.Errorf("cannot run the leader check: %s", process.MaskArguments(out.Summary(), f.opt.Args))
	case out.Code != 0:
		return fmt.Sprintf("the leader check exited with code %d", out.Code), nil
	}
	return f.notLeaderReason(out.Stdout), nil
}

// notLeaderReason returns "" if the response contains the expected text, and otherwise the reason why the node is
// not the leader.
func (f *Follower) notLeaderReason(response string) string {
	if strings.Contains(response, f.opt.Expect) {
		return ""
	}
	return "the response to the leader check does not contain '" + f.opt.Expect + "'"
}

// Examine reports what would keep the check from running on this machine.
func (f *Follower) Examine(context.Context) *resources.Obstacle {
	_, err := f.newClient()
	if f.opt.Path != "" {
		err = process.CheckProgram(f.opt.Path, script.Dirs())
	}
	if err == nil {
		_, _, err = process.ReadArguments(f.opt.Args, f.opt.FileArgs)
	}
	if err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	return nil
}

// Start does nothing, because picket does not manage the service.
func (f *Follower) Start(context.Context, ids.Epoch, bool) error { return nil }

// Stop does nothing.
func (f *Follower) Stop(context.Context) error { return nil }

// Halt does nothing.
func (f *Follower) Halt(context.Context) error { return nil }

// Monitor does nothing, because Tend performs the check.
func (f *Follower) Monitor(context.Context) error { return nil }

// Describe returns a description of the check for use in messages.
func (f *Follower) Describe() string { return "leader check " + f.opt.URL + f.opt.Path }
