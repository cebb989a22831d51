//go:build integration && slow

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
)

// The emulator listens on the lab's router.
const ec2Address, ec2Port, ec2Region = "192.168.60.1", "5000", "eu-central-1"

// awsWrapper runs the aws command, whose path is its operand, with the emulator's endpoint and dummy credentials. It
// disables the instance metadata service and any configuration files of the host.
const awsWrapper = `#!/bin/sh
export AWS_EC2_METADATA_DISABLED=true AWS_ACCESS_KEY_ID=dummy AWS_SECRET_ACCESS_KEY=dummy
export AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
exec %s --endpoint-url http://` + ec2Address + ":" + ec2Port + ` "$@"
`

// ec2Emulator connects moto to a routed lab. Stopping and starting an instance switches the power of its node, and the
// first route table controls the lab's router.
type ec2Emulator struct {
	// Instances and Interfaces hold the IDs for each node.
	Instances, Interfaces, Tables []string

	lab   *netlab.Lab
	nodes []string

	mu    sync.Mutex
	calls []ec2Call
}

// ec2Call is a request that the emulator has accepted.
type ec2Call struct {
	Client string // the source address
	Params map[string]string
}

// startEC2Emulator runs testdata/ec2.py with the given Python interpreter until the test t ends.
func (s *scenario) startEC2Emulator(t *testing.T, python string) *ec2Emulator {
	s.Helper()
	program, err := os.ReadFile("testdata/ec2.py")
	s.must(err)
	argv := []string{python, s.writeSharedFile("ec2.py", string(program)), ec2Address, ec2Port, ec2Region}
	stdin, acknowledgments, err := os.Pipe()
	s.must(err)
	output, stdout, err := os.Pipe()
	s.must(err)

	ctx := t.Context()
	var running sync.WaitGroup
	t.Cleanup(func() {
		running.Wait()
		_, _, _ = stdin.Close(), acknowledgments.Close(), output.Close()
	})
	running.Go(func() {
		defer stdout.Close()
		if code, err := s.Lab.Exec(ctx, netlab.Router, argv, nil, [3]*os.File{stdin, stdout, os.Stderr}, nil); ctx.Err() == nil {
			t.Errorf("the EC2 emulator exited with code %d: %v", code, err)
		}
	})
	e := &ec2Emulator{lab: s.Lab, nodes: s.Nodes}
	lines := json.NewDecoder(output)
	s.must(lines.Decode(e))
	running.Go(func() {
		for {
			var call ec2Call
			if lines.Decode(&call) != nil {
				return // The emulator has exited.
			}
			if err := e.applyToLab(ctx, call); err != nil && ctx.Err() == nil {
				t.Errorf("%v: %v", call, err)
			}
			e.mu.Lock()
			e.calls = append(e.calls, call)
			e.mu.Unlock()
			_, _ = acknowledgments.WriteString("\n") // If this fails, so does the next Decode.
		}
	})
	return e
}

// applyToLab gives a call the effect that it would have in a real VPC.
func (e *ec2Emulator) applyToLab(ctx context.Context, call ec2Call) error {
	p := call.Params
	switch p["Action"] {
	case "StopInstances", "StartInstances":
		return e.lab.SetPower(ctx, e.nodes[slices.Index(e.Instances, p["InstanceId.1"])], p["Action"] == "StartInstances")
	case "CreateRoute", "ReplaceRoute":
		if p["RouteTableId"] != e.Tables[0] {
			return nil
		}
		target := netlab.Options{Routed: true}.Addr(slices.Index(e.Interfaces, p["NetworkInterfaceId"]), netlab.LinkPublic)
		out, err := e.lab.Run(ctx, netlab.Router, "ip", "route", "replace", p["DestinationCidrBlock"], "via", target.String())
		if err == nil && out.Code != 0 {
			err = fmt.Errorf("ip route replace: %s", out.Stderr)
		}
		return err
	}
	return nil
}

// callsFromNodes returns the parameters of the calls that the nodes have made, oldest first.
func (e *ec2Emulator) callsFromNodes() (calls []map[string]string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.calls {
		if c.Client != ec2Address {
			calls = append(calls, c.Params)
		}
	}
	return calls
}

// setEC2Reachable makes the router accept or silently drop the packets for the emulator.
func (s *scenario) setEC2Reachable(reachable bool) {
	s.Helper()
	rules := "add table ip outage; add chain ip outage input { type filter hook input priority 0; }; " +
		"add rule ip outage input tcp dport " + ec2Port + " drop"
	if reachable {
		rules = "delete table ip outage"
	}
	s.runOn(netlab.Router, "nft", rules)
}
