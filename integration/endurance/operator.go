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

// An operator issues commands and queries, and breaks services. The effect of every command either expires or
// is undone.
type operator struct {
	bed              *harness.Testbed
	lastTemporary    int    // the number of the newest temporary group
	revision         uint64 // the revision of the latest apply
	previousRevision uint64 // the revision of the apply before that
}

func (o *operator) steps() []step {
	return []step{
		{"standby", 14, o.commandsStep("node standby NODE --for 2s")},
		{"standby, online", 2, o.commandsStep("node standby NODE --for 10s", "node online NODE")},
		{"maintenance", 1, o.commandsStep("node maintenance NODE --for 1s")},
		{"move", 4, o.commandsStep("group move GROUP --for 5s")},
		{"stop, start", 2, o.commandsStep("group stop GROUP", "group start GROUP")},
		{"restart", 2, o.commandsStep("group restart GROUP")},
		{"ban", 2, o.commandsStep("group ban GROUP --node NODE --for 5s")},
		{"unmanage", 1, o.commandsStep("group unmanage GROUP --for 2s")},
		{"cleanup", 3, o.commandsStep("group cleanup SERVICE")},
		{"token", 2, o.commandsStep("token create --ttl 1m", "web --token --for 1m")},
		{"key rotation", 1, o.commandsStep("key rotate")},
		{"alert test", 1, o.commandsStep("alerts test")},
		{"why", 1, o.commandsStep("why GROUP", "why NODE")},
		{"simulate", 1, o.commandsStep("simulate --lose NODE")},
		{"histories", 1, o.commandsStep("fence history", "config history", "alerts")},
		{"status", 1, o.exitCodeStep("status", 0, 1)},
		{"doctor", 1, o.exitCodeStep("doctor", 0, 1)},
		{"refused order", 1, o.exitCodeStep("group move no-such-group", 2, 4)},
		{"apply", 4, o.replaceTemporaryGroups},
		{"refused apply", 1, o.checkInvalidConfigRefused},
		{"rollback", 1, o.rollback},
		{"service crashes", 2, o.serviceOwnerShellStep("kill -9 $(cat $0.pid)")},
		{"start fails", 1, o.serviceOwnerShellStep("touch $0.fail; kill -9 $(cat $0.pid)")},
		{"switchover", 2, o.commandsStep("group move " + replicatedGroup + " --for 5s")},
		{"replica crashes", 1, o.randomNodeShellStep("rm -f /run/stateful")},
		{"clone crashes", 1, o.randomNodeShellStep("kill -9 $(cat /run/" + clonedGroup + ".pid)")},
		{"check hangs", 1, o.serviceOwnerShellStep("touch $0.hang1 $0.hang2 $0.hang3")},
	}
}

// commandsStep returns a step that runs the picket commands in order. It replaces NODE, GROUP and SERVICE with
// the same random choice in all of them.
func (o *operator) commandsStep(commands ...string) func(context.Context, *rand.Rand) error {
	return func(ctx context.Context, r *rand.Rand) (failed error) {
		on := pick(r, measuredNodes)
		fill := strings.NewReplacer("NODE", pick(r, nodes), "GROUP", pick(r, groups), "SERVICE", pick(r, serviceGroups))
		for _, c := range commands {
			_, err := o.bed.PicketChecked(ctx, on, strings.Fields(fill.Replace(c))...)
			failed = errors.Join(failed, err)
		}
		return failed
	}
}

func (o *operator) exitCodeStep(command string, codes ...int) func(context.Context, *rand.Rand) error {
	return func(ctx context.Context, r *rand.Rand) error {
		return runOnNode(ctx, o.bed, pick(r, measuredNodes), codes, strings.Fields("picket "+command)...)
	}
}

// randomNodeShellStep returns a step that runs a shell command on a random node.
func (o *operator) randomNodeShellStep(command string) func(context.Context, *rand.Rand) error {
	return func(ctx context.Context, r *rand.Rand) error {
		return runOnNode(ctx, o.bed, pick(r, nodes), []int{0}, "sh", "-c", command)
	}
}

// runOnNode runs a program on a node, and returns an error unless it exits with one of the given codes.
func runOnNode(ctx context.Context, bed *harness.Testbed, node string, codes []int, argv ...string) error {
	out, err := bed.Lab.Run(ctx, node, argv...)
	if err == nil && !slices.Contains(codes, out.Code) {
		err = fmt.Errorf("exit code %d on %s: %.300s", out.Code, node, out.Stderr+out.Stdout)
	}
	return err
}

func (o *operator) applyFile(ctx context.Context, node, file string) (netlab.Output, error) {
	if err := os.WriteFile(configPath(o.bed.Dir, node, "cluster.yaml"), []byte(file), 0o600); err != nil {
		return netlab.Output{}, err
	}
	return o.bed.PicketChecked(ctx, node, "apply", "--json", "/etc/picket/cluster.yaml")
}

// replaceTemporaryGroups replaces both temporary groups with new ones.
func (o *operator) replaceTemporaryGroups(ctx context.Context, r *rand.Rand) error {
	o.lastTemporary += 2
	out, err := o.applyFile(ctx, pick(r, measuredNodes), clusterConfigText(o.lastTemporary-1, o.lastTemporary))
	if err != nil {
		return err
	}
	var answer struct{ Revision uint64 }
	if err := json.Unmarshal([]byte(out.Stdout), &answer); err != nil {
		return err
	}
	o.previousRevision, o.revision = o.revision, answer.Revision
	return nil
}

// checkInvalidConfigRefused checks that a configuration with a missing script is refused. The file is syntactically valid,
// so only the daemons can detect that no node has the script.
func (o *operator) checkInvalidConfigRefused(ctx context.Context, r *rand.Rand) error {
	o.lastTemporary++
	out, err := o.applyFile(ctx, pick(r, measuredNodes),
		clusterConfigText(o.lastTemporary)+fmt.Sprintf("      - script: /etc/picket/scripts/missing-%d\n", o.lastTemporary))
	if out.Code == 2 || out.Code == 4 {
		return nil
	}
	return errors.Join(errors.New("it was not refused"), err)
}

func (o *operator) rollback(ctx context.Context, r *rand.Rand) error {
	return o.commandsStep(fmt.Sprintf("config rollback %d", o.previousRevision))(ctx, r)
}

// serviceOwnerShellStep returns a step that runs a shell command on the active node of a random service. In the
// command, $0 is the common prefix of the service's files.
func (o *operator) serviceOwnerShellStep(line string) func(context.Context, *rand.Rand) error {
	return func(ctx context.Context, r *rand.Rand) error {
		name := pick(r, serviceGroups)
		s, err := o.bed.StatusFromNode(ctx, pick(r, measuredNodes))
		if err != nil {
			return err
		}
		g := s.Group(name)
		if g.Owner == "" {
			return fmt.Errorf("%s is %s: %s", name, g.State, g.Reason.Text)
		}
		return runOnNode(ctx, o.bed, g.Owner, []int{0}, "sh", "-c", line, "/run/"+name)
	}
}
