package overlap

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"
)

const (
	pollInterval = 50 * time.Millisecond
	// reconnectInterval is longer, because PostgreSQL starts a process for each session.
	reconnectInterval = 400 * time.Millisecond
	dialTimeout       = 300 * time.Millisecond
	// firstAnswerTimeout limits the wait on a connection that has not been answered yet.
	firstAnswerTimeout = 2 * time.Second
)

// Statements for the database postgres, which the user postgres must be able to use without a password.
const (
	// CreateMarker creates the value that the SQL clients read.
	CreateMarker = "create table marker as select 0 as n"
	// AdvanceMarker increases that value and returns it.
	AdvanceMarker = "update marker set n = n + 1 returning n"
	readMarker    = "select pg_read_file('/etc/hostname'), pg_is_in_recovery(), n from marker"
)

func (o *Observer) runClient(c Client, p Path) {
	pause := pollInterval
	if p.Mode.reconnects() {
		pause = reconnectInterval
	}
	for ; o.ctx.Err() == nil; time.Sleep(pause) {
		answered, err := o.useConnection(c, p)
		if answered && !p.Mode.reconnects() {
			o.mu.Lock()
			o.lost[p] = err
			o.mu.Unlock()
			return
		}
	}
}

// useConnection records the answers on one connection.
func (o *Observer) useConnection(c Client, p Path) (answered bool, err error) {
	conn, err := dial(c, p)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	defer context.AfterFunc(o.ctx, func() { conn.Close() })()
	unanswered := time.AfterFunc(firstAnswerTimeout, func() { conn.Close() })
	defer unanswered.Stop()
	isSQL, begin := p.Mode == Session || p.Mode == NewSessions, beginLines
	if isSQL {
		begin = beginSQL
	}
	next, err := begin(conn, p)
	if err != nil {
		return false, err
	}
	var last answer
	var lastRequested time.Time
	for {
		requested := time.Now()
		a, err := next()
		if err != nil {
			if answered { // An error message or a part of an answer is data too.
				o.record(p, last, lastRequested, conn.lastArrival())
			}
			return answered, err
		}
		o.record(p, a, requested, conn.lastArrival())
		if p.Mode.reconnects() || !answered && !unanswered.Stop() {
			return false, nil
		}
		answered, last, lastRequested = true, a, requested
		if isSQL {
			time.Sleep(pollInterval)
		}
	}
}

// beginLines returns a function that reads the next answer of the program in ./server.
func beginLines(conn net.Conn, p Path) (next func() (answer, error), err error) {
	if p.Mode == Datagrams {
		_, err = io.WriteString(conn, p.String())
	}
	lines := bufio.NewReader(conn)
	return func() (answer, error) {
		line, err := lines.ReadString('\n')
		return answer{node: strings.TrimSpace(line)}, err
	}, err
}

// beginSQL logs in to PostgreSQL, and returns a function that reads the marker.
func beginSQL(conn net.Conn, p Path) (next func() (answer, error), err error) {
	conf, err := pgconn.ParseConfig("postgres://postgres@" + p.Address + "/postgres?sslmode=disable")
	if err != nil {
		return nil, err
	}
	// After an error, pgconn dials again to cancel the query. That must not reach the host's network.
	unused := make(chan net.Conn, 1)
	unused <- conn
	close(unused)
	conf.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		c, ok := <-unused
		if !ok {
			return nil, net.ErrClosed
		}
		return c, nil
	}
	session, err := pgconn.ConnectConfig(context.Background(), conf)
	return func() (answer, error) {
		results, err := session.Exec(context.Background(), readMarker).ReadAll()
		if err != nil {
			return answer{}, err
		}
		row := results[0].Rows[0]
		marker, err := strconv.Atoi(string(row[2]))
		return answer{strings.TrimSpace(string(row[0])), string(row[1]) == "t", marker}, err
	}, err
}

// A stampedConn knows when the kernel received the data that was read last. The time of the read would not do, because on
// a busy host a client can read after a takeover what arrived before it.
type stampedConn struct {
	net.Conn
	raw     syscall.RawConn
	arrival atomic.Int64
}

func dial(from Client, p Path) (*stampedConn, error) {
	network := "tcp"
	if p.Mode == Datagrams {
		network = "udp"
	}
	c := &stampedConn{}
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: -1, Control: enableTimestamps}
	err := from.Enter(func() (err error) {
		c.Conn, err = dialer.Dial(network, p.Address)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.raw, err = c.Conn.(syscall.Conn).SyscallConn()
	return c, err
}

func enableTimestamps(_, _ string, raw syscall.RawConn) error {
	var setErr error
	err := raw.Control(func(fd uintptr) { setErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1) })
	return errors.Join(err, setErr)
}

func (c *stampedConn) lastArrival() time.Time { return time.Unix(0, c.arrival.Load()) }

func (c *stampedConn) Read(b []byte) (int, error) {
	var control [64]byte
	var n, controlLen int
	var readErr error
	err := c.raw.Read(func(fd uintptr) bool {
		n, controlLen, _, _, readErr = unix.Recvmsg(int(fd), b, control[:], 0)
		return readErr != unix.EAGAIN
	})
	switch {
	case err != nil:
		return 0, err
	case readErr != nil:
		return 0, readErr
	case n == 0:
		return 0, io.EOF
	}
	c.arrival.Store(arrivalTime(control[:controlLen]))
	return n, nil
}

// arrivalTime decodes a timestamp. The kernel omits it for a moment after the first socket has asked for timestamps.
func arrivalTime(control []byte) int64 {
	messages, _ := unix.ParseSocketControlMessage(control)
	for _, m := range messages {
		var at unix.Timespec
		if _, err := binary.Decode(m.Data, binary.NativeEndian, &at); err == nil {
			return at.Nano()
		}
	}
	return time.Now().UnixNano()
}
