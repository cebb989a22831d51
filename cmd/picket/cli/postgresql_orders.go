package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/resources/postgresql"
)

const (
	// orderNoteInterval is the shortest time between two notes on the progress of a replicaOrder.
	orderNoteInterval = 5 * time.Second
	// orderPatience is how long a problem may last before a replicaOrder stops waiting.
	orderPatience = 45 * time.Second
)

// replicaOrder is a command that makes one node work on its replica, and follows that work.
type replicaOrder struct {
	*runner
	node           string
	dryRun, asJSON bool
	timeout        time.Duration

	db    database
	began time.Time
}

func (x *replicaOrder) addFlags(c *cobra.Command, nodeUsage string) {
	c.Flags().StringVar(&x.node, "node", "", nodeUsage)
	c.Flags().BoolVar(&x.dryRun, "dry-run", false, "print what would happen and change nothing")
	c.Flags().Var((*timeoutFlag)(&x.timeout), "timeout", "stop waiting after this `TIME`; by default, there is no limit")
	addJSONFlag(c, &x.asJSON)
}

// find looks up the database and the node.
func (x *replicaOrder) find(ctx context.Context, args []string) (err error) {
	if x.began = time.Now(); x.node == "" {
		return control.Usage("name the node with --node")
	}
	if x.db, err = x.findDatabase(ctx, args); err == nil && x.replica().Node == "" {
		return control.Usage("%s is not a node of group %s", display.Line(x.node), x.db.group.Name)
	}
	return err
}

func (x *replicaOrder) replica() control.CopyStatus {
	if i := slices.IndexFunc(x.db.replicas, func(c control.CopyStatus) bool { return c.Node == x.node }); i >= 0 {
		return x.db.replicas[i]
	}
	return control.CopyStatus{}
}

// send sends a request with options to the node.
func (x *replicaOrder) send(ctx context.Context, request string, options, result any) error {
	b, err := json.Marshal(options)
	if err != nil {
		return err
	}
	return x.askDatabase(ctx, x.db, x.node, result, request, string(b))
}

// await refreshes x.db until check has nothing left to wait for, or has reported trouble for orderPatience.
func (x *replicaOrder) await(ctx context.Context, check func() (waiting string, trouble bool)) error {
	healthyAt, notedAt, noted := time.Now(), time.Now(), ""
	for {
		waiting, trouble := "", true
		if db, err := x.findDatabase(ctx, []string{x.db.resource}); err != nil {
			waiting = err.Error()
		} else {
			x.db = db
			waiting, trouble = check()
		}
		if !trouble {
			healthyAt = time.Now()
		}
		switch advice := "to see the current state, run: picket why " + x.db.group.Name; {
		case waiting == "":
			return nil
		case time.Since(healthyAt) > orderPatience:
			return x.giveUp(control.ExitNotAchieved, waiting, advice)
		case x.timeout > 0 && time.Since(x.began) >= x.timeout:
			return x.giveUp(control.ExitTimeout, fmt.Sprintf("timed out after %s: %s", formatAge(x.timeout), waiting), advice)
		case waiting != noted && time.Since(notedAt) > orderNoteInterval:
			noted, notedAt = waiting, time.Now()
			x.notef("waiting: %s", display.Line(waiting))
		}
		if !bounded.Sleep(ctx, maxPollInterval) {
			return ctx.Err()
		}
	}
}

// awaitOrder waits until the node has finished the order with the given ID, and returns its result. advice follows a failure.
func (x *replicaOrder) awaitOrder(ctx context.Context, statusRequest, id, advice string) (string, error) {
	var status postgresql.OrderStatus
	x.changed = true
	err := x.await(ctx, func() (string, bool) {
		status = postgresql.OrderStatus{}
		if err := x.askDatabase(ctx, x.db, x.node, &status, statusRequest); err != nil {
			return err.Error(), true
		}
		if status.ID == id && status.Running {
			return x.node + " is working: " + orDash(status.Progress), false
		}
		return "", false
	})
	switch {
	case err != nil:
		return "", err
	case status.ID != id:
		return "", x.giveUp(control.ExitNotAchieved, "the daemon on "+x.node+" has restarted, or has received another request", "run the command again")
	case status.Error != "":
		return "", x.giveUp(control.ExitNotAchieved, "the request has failed on "+x.node+": "+status.Error, advice)
	}
	return display.Line(status.Result), nil
}

func (x *replicaOrder) giveUp(code int, why, advice string) error {
	x.printedError = control.Refused("", display.Line(why), advice)
	x.notef("picket: %s", x.printedError)
	return exitCode(code)
}
