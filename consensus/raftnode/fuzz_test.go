package raftnode

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// fixedBackend is a storeBackend that returns one arbitrary entry and value, as a damaged disk might.
type fixedBackend struct {
	storeBackend
	log raft.Log
	val []byte
}

func (o fixedBackend) GetLog(_ uint64, l *raft.Log) error { *l = o.log; return nil }
func (o fixedBackend) Get([]byte) ([]byte, error)         { return o.val, nil }

// FuzzStoredEntry checks that the store either returns what was written or reports fatal damage.
func FuzzStoredEntry(f *testing.F) {
	s := newStore(nil, "/x/raft.db", "join it again", func(error) {})
	good := &raft.Log{Index: 7, Term: 2, Data: []byte("data")}
	sum := s.logCRC(good, good.Data)
	f.Add(uint64(7), uint64(2), []byte("data"), []byte{byte(sum >> 24), byte(sum >> 16), byte(sum >> 8), byte(sum)}, []byte{})
	f.Add(uint64(7), uint64(0), []byte{}, []byte{}, []byte{1, 2, 3})
	f.Fuzz(func(t *testing.T, index, term uint64, data, tail, val []byte) {
		fatal := 0
		s := newStore(fixedBackend{log: raft.Log{Index: index, Term: term, Data: append(bytes.Clone(data), tail...)}, val: val}, "/x/raft.db", "join it again", func(error) { fatal++ })
		var l raft.Log
		err := s.GetLog(7, &l)
		if (err != nil) != (fatal == 1) {
			t.Fatalf("got error %v and %d fatal calls, want one fatal call exactly when there is an error", err, fatal)
		}
		if err == nil && (index != 7 || len(tail) >= crcLen && !bytes.HasPrefix(l.Data, data)) {
			t.Fatalf("entry %d was returned as entry 7, with data %q", index, l.Data)
		}
		if err != nil && !errors.Is(err, ErrDamaged) {
			t.Fatalf("got error %v, want ErrDamaged", err)
		}
		_, _ = s.Get([]byte("k"))
	})
}

// FuzzIdentityFile checks that readIdentity returns either a valid identity or an error.
func FuzzIdentityFile(f *testing.F) {
	f.Add([]byte(`{"store":"abc","node":"node1"}`))
	f.Add([]byte(`null`))
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := os.WriteFile(filepath.Join(dir, identityName), b, 0o600); err != nil {
			t.Fatal(err)
		}
		id, err := readIdentity(dir)
		if (err == nil) != (id != nil && id.Store != "") {
			t.Fatalf("%+v, %v", id, err)
		}
	})
}

// pipeStreamLayer is a raft.StreamLayer whose connections the test supplies.
type pipeStreamLayer struct{ conns chan net.Conn }

func (p pipeStreamLayer) Accept() (net.Conn, error) {
	c, ok := <-p.conns
	if !ok {
		return nil, net.ErrClosed
	}
	return c, nil
}
func (p pipeStreamLayer) Close() error   { return nil }
func (p pipeStreamLayer) Addr() net.Addr { return nameAddr("node1") }
func (p pipeStreamLayer) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, net.ErrClosed
}

// FuzzRaftStream checks that Raft's transport survives arbitrary bytes from another node of the cluster.
func FuzzRaftStream(f *testing.F) {
	f.Add([]byte{0})       // an AppendEntries without a body
	f.Add([]byte{1, 0x80}) // a RequestVote that is an empty map
	// a snapshot of the maximum size
	f.Add([]byte{2, 0x81, 0xa4, 'S', 'i', 'z', 'e', 0xcf, 255, 255, 255, 255, 255, 255, 255, 255})
	f.Add([]byte{9})
	p := pipeStreamLayer{make(chan net.Conn)}
	nt := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: p, MaxPool: 1, Timeout: time.Second, Logger: hclog.NewNullLogger()})
	done, ended := make(chan struct{}), make(chan struct{})
	f.Cleanup(func() { close(done); _ = nt.Close(); close(p.conns); <-ended })
	go func() {
		defer close(ended)
		for {
			select {
			case <-done:
				return
			case rpc := <-nt.Consumer():
				if rpc.Reader != nil {
					_, _ = io.Copy(io.Discard, io.LimitReader(rpc.Reader, 1<<16))
				}
				rpc.Respond(&raft.AppendEntriesResponse{}, nil)
			}
		}
	}()
	f.Fuzz(func(t *testing.T, b []byte) {
		ours, theirs := net.Pipe()
		p.conns <- theirs
		go func() { _, _ = io.Copy(io.Discard, ours) }()
		_ = ours.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = ours.Write(b)
		_ = ours.Close()
	})
}

// FuzzSnapshotFiles checks that arbitrary snapshot files are either accepted or reported as damaged.
func FuzzSnapshotFiles(f *testing.F) {
	f.Add([]byte(`{"Version":1,"Index":5,"Term":2,"CRC":"AAAAAAAAAAA="}`), []byte{})
	f.Add([]byte(`null`), []byte(snapMagic))
	dir := f.TempDir()
	snapshot := filepath.Join(dir, snapDir, "2-5-1")
	f.Fuzz(func(t *testing.T, meta, data []byte) {
		if err := errors.Join(os.MkdirAll(snapshot, 0o700), os.WriteFile(filepath.Join(snapshot, "meta.json"), meta, 0o600),
			os.WriteFile(filepath.Join(snapshot, "state.bin"), data, 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, err := checkSnapshotFiles(dir, newStore(nil, dir, "", nil)); err != nil && !errors.Is(err, ErrDamaged) {
			t.Errorf("got %v, want nil or ErrDamaged", err)
		}
	})
}
