package ocf

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
)

// relayArg is the first argument that makes the test binary act in place of "picket replica call".
const relayArg = "relay-to-replica"

// relayReply is the result of Answer.
type relayReply struct {
	Out, Err string
	Code     int
}

// relay sends the arguments of a Pacemaker tool to the test that listens on socket, and returns the tool's exit code.
func relay(socket string, args []string) int {
	var reply relayReply
	conn, err := net.Dial("unix", socket)
	if err == nil {
		defer conn.Close()
		err = json.NewEncoder(conn).Encode(args)
	}
	if err == nil {
		err = json.NewDecoder(conn).Decode(&reply)
	}
	if err != nil {
		reply.Err = err.Error()
	}
	if reply.Err != "" {
		fmt.Fprintln(os.Stderr, reply.Err)
		return 1
	}
	fmt.Print(reply.Out)
	return reply.Code
}
