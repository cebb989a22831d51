package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
)

// operator gives orders, asks questions and breaks services. Every order ends by itself or is taken back.
type operator struct {
	bed      *harness.Testbed
	passing  int    // the number of the newest passing group
	revision uint64 // of the last apply
	before   uint64 // of the one before
}

func (o *operator) steps() []step {
	return []step{
		{"standby", 14, o.says("node standby NODE --for 2s")},
		{"standby, online", 2, o.says("node standby NODE --for 10s", "node online NODE")},
		{"maintenance", 1, o.says("node maintenance NODE --for 1s")},
		{"move", 4, o.says("group move GROUP --for 5s")},
		{"stop, start", 2, o.says("group stop GROUP", "group start GROUP")},
		{"restart", 2, o.says("group restart GROUP")},
		{"ban", 2, o.says("group ban GROUP --node NODE --for 5s")},
		{"unmanage", 1, o.says("group unmanage GROUP --for 2s")},
		{"cleanup", 3, o.says("group cleanup SERVICE")},
		{"token", 2, o.says("token create --ttl 1m", "web --token --for 1m")},
		{"key rotation", 1, o.says("key rotate")},
		{"alert test", 1, o.says("alerts test")},
		{"why", 1, o.says("why GROUP", "why NODE")},
		{"simulate", 1, o.says("simulate --lose NODE")},
		{"histories", 1, o.says("fence history", "config history", "alerts")},
		{"status", 1, o.exits("status", 0, 1)},
		{"doctor", 1, o.exits("doctor", 0, 1)},
		{"refused order", 1, o.exits("group move no-such-group", 2, 4)},
		{"apply", 4, o.apply},
		{"refused apply", 1, o.refusedApply},
		{"rollback", 1, o.rollback},
		{"service crashes", 2, o.breaks("kill -9 $(cat $0.pid)")},
		{"start fails", 1, o.breaks("touch $0.fail; kill -9 $(cat $0.pid)")},
		{"switchover", 2, o.says("group move " + replicated + " --for 5s")},
		{"replica crashes", 1, o.onAnyNode("rm -f /run/stateful")},
		{"clone crashes", 1, o.onAnyNode("kill -9 $(cat /run/" + cloned + ".pid)")},
		{"check hangs", 1, o.breaks("touch $0.hang1 $0.hang2 $0.hang3")},
	}
}

// says gives commands in turn, with one choice of NODE, GROUP and SERVICE for all of them.
func (o *operator) says(commands ...string) func(context.Context, *rand.Rand) error {
	return func(ctx context.Context, r *rand.Rand) (failed error) {
		on := pick(r, lasting)
		fill := strings.NewReplacer("NODE", pick(r, nodes), "GROUP", pick(r, groups), "SERVICE", pick(r, services))
		for _, c := range commands {
			_, err := o.bed.MustPicket(ctx, on, strings.Fields(fill.Replace(c))...)
			failed = errors.Join(failed, err)
		}
		return failed
	}
}

func (o *operator) exits(command string, codes ...int) func(context.Context, *rand.Rand) error {
	return func(ctx context.Context, r *rand.Rand) error {
		return run(ctx, o.bed, pick(r, lasting), codes, strings.Fields("picket "+command)...)
	}
}

// onAnyNode runs a shell command on a randomly chosen node.
func (o *operator) onAnyNode(command string) func(context.Context, *rand.Rand) error {
	return func(ctx context.Context, r *rand.Rand) error {
		return run(ctx, o.bed, pick(r, nodes), []int{0}, "sh", "-c", command)
	}
}

// run runs a program on a node, where it has to end with one of some exit codes.
func run(ctx context.Context, bed *harness.Testbed, node string, codes []int, argv ...string) error {
	out, err := bed.Lab.Run(ctx, node, argv...)
	if err == nil && !slices.Contains(codes, out.Code) {
		err = fmt.Errorf("exit code %d on %s: %.300s", out.Code, node, out.Stderr+out.Stdout)
	}
	return err
}

func (o *operator) offer(ctx context.Context, node, file string) (netlab.Output, error) {
	if err := os.WriteFile(etc(o.bed.Dir, node, "cluster.yaml"), []byte(file), 0o600); err != nil {
		return netlab.Output{}, err
	}
	return o.bed.MustPicket(ctx, node, "apply", "--json", "/etc/picket/cluster.yaml")
}

// apply replaces both passing groups by new ones.
func (o *operator) apply(ctx context.Context, r *rand.Rand) error {
	o.passing += 2
	out, err := o.offer(ctx, pick(r, lasting), clusterFile(o.passing-1, o.passing))
	if err != nil {
		return err
	}
	var answer struct{ Revision uint64 }
	if err := json.Unmarshal([]byte(out.Stdout), &answer); err != nil {
		return err
	}
	o.before, o.revision = o.revision, answer.Revision
	return nil
}

// refusedApply offers a file that reads well, so that it takes the daemons to find that no node has its script.
func (o *operator) refusedApply(ctx context.Context, r *rand.Rand) error {
	o.passing++
	out, err := o.offer(ctx, pick(r, lasting),
		clusterFile(o.passing)+fmt.Sprintf("      - script: /etc/picket/scripts/missing-%d\n", o.passing))
	if out.Code == 2 || out.Code == 4 {
		return nil
	}
	return errors.Join(errors.New("it was not refused"), err)
}

func (o *operator) rollback(ctx context.Context, r *rand.Rand) error {
	return o.says(fmt.Sprintf("config rollback %d", o.before))(ctx, r)
}

// breaks runs a line of shell where a service runs. $0 is the stem of the service's files.
func (o *operator) breaks(line string) func(context.Context, *rand.Rand) error {
	return func(ctx context.Context, r *rand.Rand) error {
		name := pick(r, services)
		s, err := o.bed.StatusOf(ctx, pick(r, lasting))
		if err != nil {
			return err
		}
		g := s.Group(name)
		if g.Owner == "" {
			return fmt.Errorf("%s is %s: %s", name, g.State, g.Reason.Text)
		}
		return run(ctx, o.bed, g.Owner, []int{0}, "sh", "-c", line, "/run/"+name)
	}
}
