package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
)

// Call is one call of another node.
type Call struct {
	From ids.Node
	// Arg is what follows the slash in the method: relay/node2.
	Arg  string
	Body []byte
}

// CallHandler answers a call.
type CallHandler func(ctx context.Context, c Call) ([]byte, error)

// CallMux is the table of the calls that this node answers. Each package enters its own before the first one comes.
type CallMux map[string]CallHandler

// Handle enters a method. One that ends in a slash takes an argument behind it.
func (t CallMux) Handle(method string, f CallHandler) {
	if t[method] != nil {
		panic("duplicate handler for RPC method " + method)
	}
	t[method] = f
}

// CodeUnknownMethod is what a node answers to a call that came with a later version.
const CodeUnknownMethod = "UNKNOWN_METHOD"

// Dispatch answers a call by whoever has entered it.
func (t CallMux) Dispatch(ctx context.Context, from ids.Node, method string, body []byte) ([]byte, error) {
	name, arg, hasArg := strings.Cut(method, "/")
	if hasArg {
		name += "/"
	}
	if f := t[name]; f != nil && hasArg == (arg != "") {
		return f(ctx, Call{From: from, Arg: arg, Body: body})
	}
	return nil, &mesh.RemoteError{
		Code: CodeUnknownMethod,
		Msg:  fmt.Sprintf("this version does not support the RPC method %s: upgrade picket on this node", method),
	}
}
