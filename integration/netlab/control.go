package netlab

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/check"
)

// controlRequest is a request on the supervisor's control socket. A connection carries one request, except that
// signal requests may follow an exec request while its program runs.
type controlRequest struct {
	Op   string         `json:"op"`
	Node string         `json:"node,omitempty"`
	Cut  *Cut           `json:"cut,omitempty"`
	Link string         `json:"link,omitempty"`
	On   bool           `json:"on,omitempty"`
	Argv []string       `json:"argv,omitempty"`
	Env  []string       `json:"env,omitempty"`
	Sig  int            `json:"sig,omitempty"`
	VIP  netip.Addr     `json:"vip,omitzero"`
	BMC  *bmcsim.Faults `json:"bmc,omitempty"`
	N    int            `json:"n,omitempty"`
	Echo bool           `json:"echo,omitempty"`
}

// Kinds of control replies. Any number of replyEcho messages and one replyStarted may precede the final
// replyDone.
const (
	replyEcho    = "echo"
	replyStarted = "started"
	replyDone    = "done"
)

// controlReply is a message from the supervisor to a client of the control socket.
type controlReply struct {
	Kind string          `json:"kind"`
	Text string          `json:"text,omitempty"`
	Err  string          `json:"err,omitempty"`
	Code int             `json:"code,omitempty"`
	Data json.RawMessage `json:"data,omitempty"`
}

// serveConn reads one request from c, executes it and sends the replies.
func (s *supervisor) serveConn(c *net.UnixConn) {
	var req controlRequest
	var mu sync.Mutex
	respond := func(r controlReply) {
		mu.Lock()
		defer mu.Unlock()
		if err := send(c, r); err != nil && !errors.Is(err, unix.EPIPE) { // EPIPE means that the client has disconnected
			s.log.Error("failed to send a response", "order", req.Op, "node", req.Node, "error", err)
		}
	}
	files, err := receive(c, &req)
	if err != nil {
		if !errors.Is(err, io.EOF) { // EOF means that the client only checked whether a lab is running
			s.log.Error("received an invalid request", "error", err)
			respond(controlReply{Kind: replyDone, Err: "the lab cannot decode the request: " + err.Error()})
		}
		return
	}
	defer closeAll(files)
	if req.Echo {
		defer s.tools.subscribe(func(line string) { respond(controlReply{Kind: replyEcho, Text: line}) })()
	}
	r := controlReply{Kind: replyDone}
	switch req.Op {
	case "exec":
		r.Code, err = s.exec(c, req, files, respond)
	case opConnect:
		err = s.connect(req, files)
	default:
		r.Data, err = s.handleRequest(req)
	}
	if err != nil {
		r.Err = err.Error()
	}
	respond(r)
	if req.Op == "down" {
		s.requestStop()
	}
}

// handleRequest executes any request without attached files and returns the data for the reply.
func (s *supervisor) handleRequest(req controlRequest) (json.RawMessage, error) {
	switch req.Op {
	case "status":
		return json.Marshal(s.status())
	case "watch":
		return nil, s.watchVIP(req.VIP)
	case "flush":
		return nil, s.rec.Flush()
	case "down":
		return nil, s.rec.Flush()
	case "heal":
		return nil, s.removeLinkFaults(req)
	}
	m, err := s.findMachine(req.Node, req.Op == "list" || req.Op == "cut")
	if err != nil {
		return nil, err
	}
	switch req.Op {
	case "cut":
		return nil, s.applyLinkFault(m, req.Cut)
	case "power":
		m.recordFault(fmt.Sprintf("power on=%v", req.On))
		if req.On {
			return nil, m.powerOn("lab")
		}
		return nil, m.powerOff("lab")
	case "plug":
		m.recordFault("plug in")
		return nil, m.plugPower()
	case "unplug":
		m.recordFault("disconnect power from the node and its BMC")
		return nil, m.unplugPower()
	case "start":
		return nil, m.startDaemon()
	case "signal":
		return nil, m.signalDaemon(unix.Signal(req.Sig))
	case "bmc":
		if req.BMC == nil {
			return nil, errors.New("the request does not specify the BMC faults")
		}
		m.recordFault(fmt.Sprintf("BMC faults %+v", *req.BMC))
		return nil, m.setBMCFaults(*req.BMC)
	case "clear-log":
		m.recordFault("clear the event log of the BMC")
		m.eventLog.Clear()
		return nil, nil
	case "fill-log":
		m.recordFault(fmt.Sprintf("%d events in the log of the BMC", req.N))
		m.eventLog.AddFillerEvents(req.N)
		return nil, nil
	case "list":
		l, err := m.currentInstance()
		if err != nil {
			return nil, err
		}
		r, err := l.call(initRequest{Op: opList})
		if err != nil {
			return nil, err
		}
		return json.Marshal(r.Procs)
	}
	return nil, fmt.Errorf("the lab does not support the request %q", req.Op)
}

// applyLinkFault validates a link fault and applies it to a link of m.
func (s *supervisor) applyLinkFault(m *machine, c *Cut) error {
	if c == nil {
		return errors.New("the request does not specify the link to cut")
	}
	var links []string
	for _, cable := range m.cables() {
		links = append(links, cable.link)
	}
	if m.index >= 0 {
		links = append(links, LinkBMC)
	}
	if !slices.Contains(links, c.Link) {
		return fmt.Errorf("%s has no link %q (it has %v)", m.name, c.Link, links)
	}
	if c.Direction == "" {
		c.Direction = Both
	}
	if c.Direction != Both && c.Direction != In && c.Direction != Out {
		return fmt.Errorf("the direction must be in, out or both, not %q", c.Direction)
	}
	if c.Carrier && c.Direction != Both {
		return errors.New("loss of carrier always affects both directions; omit --direction")
	}
	if err := c.validate(); err != nil {
		return err
	}
	if m.name == Router && c.What == FaultJitter {
		return errors.New("the router's links cannot have jitter; add it to the link of a node instead")
	}
	if c.Peer != "" {
		if _, err := s.findMachine(c.Peer, false); err != nil || c.Peer == m.name {
			return errors.Join(fmt.Errorf("the peer must be another node of the lab, not %q", c.Peer), err)
		}
	}
	m.recordFault(fmt.Sprintf("cut %s: %s", c.Link, c))
	return s.sw.applyLinkFault(m.name, *c)
}

// removeLinkFaults removes the link faults that req selects and records the repair.
func (s *supervisor) removeLinkFaults(req controlRequest) error {
	if req.Node != "" {
		if _, err := s.findMachine(req.Node, true); err != nil {
			return err
		}
	}
	n, err := s.sw.removeLinkFaults(req.Node, req.Link)
	s.rec.Add(check.Record{Stream: check.StreamFault, Kind: "heal", Node: req.Node, Text: fmt.Sprintf("restored %d link(s) %s", n, req.Link)})
	return err
}

// connect connects the socket that the client passed to a Unix socket on a node.
func (s *supervisor) connect(req controlRequest, files []*os.File) error {
	if len(files) != 1 || len(req.Argv) != 1 {
		return errors.New("a request to connect requires a socket and a path")
	}
	m, err := s.findMachine(req.Node, true)
	if err != nil {
		return err
	}
	l, err := m.currentInstance()
	if err == nil {
		_, err = l.call(initRequest{Op: opConnect, Argv: req.Argv}, files...)
	}
	return err
}

// exec runs a program on a node, with the files that the client passed as its standard streams, and returns its
// exit code. If the client disconnects, exec kills the program's whole process group.
func (s *supervisor) exec(c *net.UnixConn, req controlRequest, files []*os.File, respond func(controlReply)) (int, error) {
	m, err := s.findMachine(req.Node, true)
	if err != nil {
		return 0, err
	}
	l, err := m.currentInstance()
	if err != nil {
		return 0, err
	}
	t, err := l.startProgram(initRequest{Argv: req.Argv, Env: append(m.env(), req.Env...)}, files)
	if err != nil {
		return 0, err
	}
	closeAll(files) // otherwise the client would never see EOF on its pipes
	respond(controlReply{Kind: replyStarted})
	clientGone := make(chan struct{})
	go func() {
		defer close(clientGone)
		for {
			var next controlRequest
			extra, err := receive(c, &next)
			if err != nil {
				return
			}
			closeAll(extra)
			if next.Op == "signal" {
				_ = l.signal(-t.pid, unix.Signal(next.Sig)) // the program may have exited already
			}
		}
	}()
	select {
	case <-t.done:
	case <-clientGone:
		_ = l.signal(-t.pid, unix.SIGKILL)
		<-t.done
	}
	if t.code == 128+int(unix.SIGKILL) {
		select {
		case <-l.exited:
			return t.code, fmt.Errorf("%s: %w", m.name, errNodeDied)
		default:
		}
	}
	return t.code, nil
}
