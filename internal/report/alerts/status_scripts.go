package alerts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources/process"
	"github.com/picket-ha/picket/resources/script"
)

// Node states that are passed to a status script, as defined in Heartbeat's heartbeat.h. Heartbeat ran
// rc.d/status on every node when the state of another node changed; see notify_world() in its hb_resource.c,
// and its harc script.
const (
	statusActive = "active"
	statusDead   = "dead"
)

const (
	statusScript   = "status"
	scriptTimeout  = time.Minute
	scriptInterval = time.Second
)

// RunStatusScripts runs the configured Heartbeat status scripts whenever the state of another node changes,
// until ctx is done. It runs on every node, regardless of which is the leader.
func (r *Notifier) RunStatusScripts(ctx context.Context) error {
	var previous map[ids.Node]string
	jobs := make(chan func(), 64)
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case job := <-jobs:
				job()
			}
		}
	}()
	return cluster.Every(ctx, scriptInterval, func() {
		var dirs []string
		s := r.State()
		for _, t := range s.Config.Alerts {
			if t.RCD != "" {
				dirs = append(dirs, t.RCD)
			}
		}
		if len(dirs) == 0 {
			previous = nil
			return
		}
		v, err := r.Observer.View(ctx)
		if err != nil {
			return
		}
		current := legacyNodeStatuses(&s, v.Peers)
		for n, st := range current {
			if old := previous[n]; previous != nil && old != st {
				for _, dir := range dirs {
					select {
					case jobs <- func() { r.runStatusScript(ctx, dir, n, old, st) }:
					default:
						r.Log.Warn("skipped a status script because too many are queued",
							"code", reason.StatusScriptFailed, "dir", dir, "node", n, "status", st)
					}
				}
			}
		}
		previous = current
	})
}

// legacyNodeStatuses returns the states of the other nodes in Heartbeat's terms. An unreachable node counts as
// dead only once it owns no groups, because the scripts may take over resources that picket does not know
// about.
func legacyNodeStatuses(s *state.State, peers []heartbeat.PeerView) map[ids.Node]string {
	out := map[ids.Node]string{}
	for _, p := range peers {
		switch {
		case !p.Ever:
		case !p.Silent:
			out[p.Peer] = statusActive
		case len(s.OwningBoots(p.Peer)) == 0:
			out[p.Peer] = statusDead
		default:
			out[p.Peer] = statusActive
		}
	}
	return out
}

// resourceStartPattern matches Heartbeat's stock status script, which starts the resources listed in
// haresources.
var resourceStartPattern = lazyregexp.New(`\bmach_down\b|\bResourceManager\b`)

// checkStatusScript returns an error if the status script in dir cannot or must not be run.
func checkStatusScript(dir string) error {
	path := filepath.Join(dir, statusScript)
	if err := process.CheckProgram(path, []string{dir}); err != nil {
		return err
	}
	text, err := os.ReadFile(path)
	if err == nil && resourceStartPattern.Match(text) {
		err = fmt.Errorf("%s calls Heartbeat's mach_down or ResourceManager, which would start resources outside picket's control: remove that line", path)
	}
	return err
}

// runStatusScript runs the status script in dir as Heartbeat's harc did, with the script's own name as the
// argument and the message in the environment. A missing script is ignored.
func (r *Notifier) runStatusScript(ctx context.Context, dir string, node ids.Node, oldStatus, newStatus string) {
	path := filepath.Join(dir, statusScript)
	err := checkStatusScript(dir)
	if errors.Is(err, process.ErrMissing) || errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, scriptTimeout)
		defer cancel()
		env := append(process.Environment(r.Self(), 0), script.HeartbeatEnv(r.Self())...)
		env = append(env, "HA_t=status", "HA_st="+newStatus, "HA_src="+strings.ToLower(string(node)), "HA_OSTATUS="+oldStatus,
			fmt.Sprintf("HA_ts=%x", time.Now().Unix()))
		var out process.Outcome
		out, err = r.Sender.Run(ctx, process.Job{
			Resource: ids.Resource("alert:" + path),
			Action:   "status",
			Path:     path,
			Args:     []string{statusScript},
			Env:      env,
			Keep:     2048,
		})
		if err == nil && out.Code != 0 {
			err = fmt.Errorf("the script exited with code %d", out.Code)
		}
	}
	if err != nil {
		r.Log.Warn("a status script failed", "code", reason.StatusScriptFailed, "path", path, "node", node, "status", newStatus, "err", err)
		return
	}
	r.Log.Info("ran a status script", "path", path, "node", node, "status", newStatus)
}
