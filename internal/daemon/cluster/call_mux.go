package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
)

// Call is an incoming RPC from another node.
type Call struct {
	From ids.Node
	// Arg is the part of the method name after the slash, such as "node2" in "relay/node2".
	Arg  string
	Body []byte
}

// CallHandler handles an incoming RPC and returns the body of the response.
type CallHandler func(ctx context.Context, c Call) ([]byte, error)

// CallMux routes incoming RPCs to handlers by method name. It has no lock, so every package must register its
// handlers before the first RPC arrives.
type CallMux map[string]CallHandler

// Handle registers the handler for a method. A method that ends in a slash requires an argument after the
// slash. Handle panics if the method already has a handler.
func (t CallMux) Handle(method string, f CallHandler) {
	if t[method] != nil {
		panic("duplicate handler for RPC method " + method)
	}
	t[method] = f
}

// CodeUnknownMethod is the error code for an RPC that has no handler, normally because a later version
// introduced it.
const CodeUnknownMethod = "UNKNOWN_METHOD"

// Dispatch calls the handler that is registered for method. If there is none, it returns a *mesh.RemoteError
// with the code CodeUnknownMethod.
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
