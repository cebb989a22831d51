package postgresql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// The requests that the commands of "picket postgresql" send to a node's replica.
const (
	// RequestReport returns a ServerReport in JSON.
	RequestReport = "report"
	// RequestCheckpoint makes a checkpoint, which shortens a following shutdown.
	RequestCheckpoint = "checkpoint"
	// RequestRestart restarts a standby soon. Its argument is ServerReport.StartedAt, so that a repeated request does not
	// cause another restart.
	RequestRestart = "restart"
)

// request is a request that any replica answers, whatever its role. It is handled concurrently with Tend, so a handler may
// use only the atomic fields of the Database and the snapshot disk.
type request struct {
	disk diskState
	view resources.View
	args []string
}

// requestHandler handles one kind of request. Its result is encoded as JSON.
type requestHandler struct {
	// operatorOnly refuses the request if it comes from another node's replica.
	operatorOnly bool
	args         int
	handle       func(*Database, context.Context, request) (any, error)
}

var requestHandlers = map[string]requestHandler{
	RequestReport: {handle: func(_ *Database, ctx context.Context, r request) (any, error) {
		return r.disk.inspectServer(ctx, r.view), nil
	}},
	requestLimits: {handle: func(_ *Database, _ context.Context, r request) (any, error) {
		r.disk.readSettings()
		return r.disk.wantedLimits(), nil
	}},
	RequestAcknowledgeSlot: {operatorOnly: true, args: 1, handle: (*Database).acknowledgeSlot},
	RequestSwitchoverLoss:  {operatorOnly: true, args: 1, handle: (*Database).answerSwitchoverLoss},
	requestSlotCopies:      {handle: (*Database).answerSlotCopies},
	RequestCheckpoint: {operatorOnly: true, handle: func(_ *Database, ctx context.Context, r request) (any, error) {
		return r.disk.checkpointAndSelect(ctx, "0")
	}},
	RequestAllowEmpty: {operatorOnly: true, handle: (*Database).allowEmpty},
	requestLineage:    {handle: (*Database).answerLineage},
	RequestRestart:    {operatorOnly: true, args: 1, handle: (*Database).requestRestart},

	RequestRecover:          {operatorOnly: true, args: 1, handle: (*Database).requestRecovery},
	RequestRecoveryStatus:   {handle: (*Database).recoveryStatus},
	RequestReinit:           {operatorOnly: true, args: 1, handle: (*Database).requestReinit},
	RequestReinitStatus:     {handle: (*Database).reinitStatus},
	RequestAcceptArchiveGap: {operatorOnly: true, handle: (*Database).acceptArchiveGap},
	requestArchiveReceipt:   {handle: (*Database).answerArchiveReceipt},
	requestArchiveFile:      {args: 1, handle: (*Database).answerArchiveFile},
}

// Answer handles requests from the other nodes of the group, and from an operator, for whom from is empty.
func (d *Database) Answer(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	if len(args) == 0 || requestHandlers[args[0]].handle == nil {
		return d.answerReplicationRequest(ctx, from, args)
	}
	h, disk, v := requestHandlers[args[0]], d.snapshot.Load(), d.cluster.View()
	switch {
	case from != "" && (h.operatorOnly || v.Node(from).Name == ""):
		return "", 0, fmt.Errorf("%s may not send this request", from)
	case len(args) != 1+h.args:
		return "", 0, fmt.Errorf("the request %s takes %d arguments", args[0], h.args)
	case disk == nil:
		return "", 0, errors.New("the replica has not been checked yet")
	}
	result, err := h.handle(d, ctx, request{*disk, v, args[1:]})
	if err != nil {
		return "", 0, err
	}
	b, err := json.Marshal(result)
	return string(b), 0, err
}

// publishSnapshot makes the current diskState available to Answer.
func (d *Database) publishSnapshot() {
	disk := d.diskState
	d.snapshot.Store(&disk)
}

// askOtherNodes sends a request to all other nodes at once, and returns their responses in the order of otherNodes. A node
// that does not respond has the zero value.
func askOtherNodes[T any](ctx context.Context, c resources.Cluster, v resources.View, args ...string) []T {
	peers := otherNodes(v)
	responses := make([]T, len(peers))
	var wg sync.WaitGroup
	for i, p := range peers {
		if !p.Up {
			continue
		}
		wg.Go(func() {
			out, _ := c.Ask(ctx, p.Name, args...) // After an error, out is not valid JSON.
			if response, err := decodeJSON[T]([]byte(out)); err == nil {
				responses[i] = response
			}
		})
	}
	wg.Wait()
	return responses
}

func (d *Database) requestRestart(ctx context.Context, r request) (any, error) {
	switch report := r.disk.inspectServer(ctx, r.view); {
	case r.view.Passive:
		return nil, errors.New("the group is unmanaged, or the node is in maintenance mode")
	case r.view.Owner == "" || r.view.Owner == r.view.Self || r.view.Leaving:
		return nil, errors.New("the primary has changed")
	case report.Error != "":
		return nil, errors.New(report.Error)
	case report.StartedAt == r.args[0]:
		d.standby.restartInEpoch.Store(uint64(r.view.Epoch))
		d.cluster.Wake()
	}
	return nil, nil
}
