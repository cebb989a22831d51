// Package control is the supported Go client for picket's control API, which every picket daemon serves as HTTP
// and JSON on the Unix socket /run/picket/picket.sock. The picket command and the web UI use the same API.
// README.md in this directory specifies the routes, the operations and the consistency guarantees.
//
// # Reading the cluster's state
//
// Create a [Client] on any node of the cluster and call its methods:
//
//	client := control.NewClient("/run/picket/picket.sock")
//	status, err := client.Status(ctx)
//	if err != nil {
//		return err
//	}
//	for _, group := range status.Groups {
//		fmt.Println(group.Name, group.State, group.Owner)
//	}
//
// [Client.Status] also works without quorum, so check [Status.Source] if you need current data. [Client.Why]
// explains the state of a resource group or a node, [Client.Events] streams events, and [Client.Simulate]
// predicts the effect of a node failure.
//
// # Changing the cluster
//
// Every change is an [Operation] that is passed to [Client.Operate]:
//
//	answer, err := client.Operate(ctx, control.Operation{
//		Kind:  "group-move",
//		ID:    strings.ToLower(rand.Text()), // from crypto/rand
//		Group: "web",
//		To:    "node2",
//	})
//
// Operate returns when the change is committed to the Raft log. Its effects, such as the group starting on node2,
// follow later and appear in the status and the events.
//
// # Permissions
//
// The daemon identifies the calling process through the socket. Members of the Unix group picket can read.
// Members of picket-operators can also run routine operations, such as moving a group, and root can run all
// operations.
//
// # Errors and retries
//
// Errors from the daemon, and failures to reach it, have the type [*Error]. The client never retries, but
// [Error.Class] tells the caller whether a retry is safe. After [ClassUnavailable], nothing was changed. After
// [ClassUnknown], the operation may still take effect, so check the status first, and retry only with the same
// [Operation.ID].
//
// # Compatibility
//
// New versions add routes, fields, operations and codes, but never rename or remove them. The client ignores
// response fields that it does not know, and fields that an older daemon does not send keep their zero values.
// Human-readable texts can change in any release, so programs should test codes and states instead.
//
// # Terminology
//
// Some identifiers use picket's own terms:
//
//   - A group is a resource group: an ordered list of resources that run together on one node.
//   - The owner of a group is its active node.
//   - A held group is blocked until it is safe to start, usually because fencing has not been confirmed.
//   - A copy is one node's replica of a resource, and a complete copy is an in-sync replica.
//   - A drill is a test that really powers off or resets a node.
//   - A code is a stable reason code, such as FENCE_UNPROVEN, which "picket explain" describes.
//
// Fields whose names end in MS are in milliseconds, and those that end in S are in seconds. A time that is unknown
// is the zero time. A slice that is documented as never null is an empty array in JSON if it has no elements.
package control
