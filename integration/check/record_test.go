package check

import (
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/picket-ha/picket/integration/tempdir"
)

func TestMain(m *testing.M) {
	tempdir.UseShort()
	goleak.VerifyTestMain(m)
}

func TestRecorderAndLoad(t *testing.T) {
	dir := t.TempDir()
	r, err := NewRecorder(dir)
	if err != nil {
		t.Fatal(err)
	}
	want := []Record{
		{T: 5, Stream: StreamPower, Kind: KindBoot, Node: "node1", Boot: "a"},
		{T: 7, Stream: StreamARP, Kind: KindProbe, VIP: vip, MACs: []string{"m1"}, From: 6},
		{T: 9, Stream: StreamPower, Kind: KindOff, Node: "node1", Boot: "a", Source: "bmc"},
	}
	for _, i := range []int{0, 2, 1} {
		r.Add(want[i])
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	h, err := Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want, h.Records); d != "" {
		t.Error(d)
	}
	// A Reader resumes where it stopped, even after a partial line, and sorts late records into place.
	reader := NewReader(dir)
	if h, err = reader.Read(); err != nil || len(h.Records) != 3 {
		t.Fatalf("%d records, %v", len(h.Records), err)
	}
	appendTo := func(text string) {
		f, err := os.OpenFile(filepath.Join(dir, "power.jsonl"), os.O_APPEND|os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteString(text)
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	appendTo(`{"t":8,"stream":"pow`)
	if half, err := reader.Read(); err != nil || len(half.Records) != 3 {
		t.Errorf("Read with a partial last line = %d records, %v; want 3, nil", len(half.Records), err)
	}
	appendTo(`er","kind":"reset","node":"node1"}` + "\n")
	all, err := reader.Read()
	if err != nil {
		t.Fatal(err)
	}
	want = slices.Insert(want, 2, Record{T: 8, Stream: StreamPower, Kind: KindReset, Node: "node1"})
	if d := cmp.Diff(want, all.Records); d != "" {
		t.Error(d)
	}
	if h.Records[2].T != 9 {
		t.Error("a later Read modified a previously returned history")
	}
	// A killed harness may leave a partial last line. Any other invalid line is an error.
	path := filepath.Join(dir, "power.jsonl")
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for text, bad := range map[string]bool{string(b) + `{"t":10,"str`: false, "rubbish\n" + string(b): true, `{"t":1,"stream":"arp"}` + "\n": true} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Load(dir); (err != nil) != bad {
			t.Errorf("%.20q: %v", text, err)
		}
	}
}

func TestRecorderKeepsItsFirstError(t *testing.T) {
	r, err := NewRecorder(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	r.Add(Record{Stream: "gossip"})
	if err := r.Close(); err == nil || !strings.Contains(err.Error(), "gossip") {
		t.Errorf("Close: %v", err)
	}
	if _, err := NewRecorder("/dev/null/x"); err == nil {
		t.Error("NewRecorder accepted a directory below /dev/null")
	}
}

func TestOracle(t *testing.T) {
	dir := t.TempDir()
	rec, err := NewRecorder(filepath.Join(dir, "records"))
	if err != nil {
		t.Fatal(err)
	}
	o, err := NewOracle(dir, rec, slog.New(slog.NewTextHandler(io.Discard, nil)))
	if err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("unix", filepath.Join(dir, OracleSocket))
	if err != nil {
		t.Fatal(err)
	}
	before := Now()
	// An agent must not be able to forge a power record.
	_, err = io.WriteString(c, `{"t":1,"stream":"writer","kind":"write","node":"node1"}`+"\n"+`{"stream":"power","kind":"off"}`+"\n"+`{"stream":"lock","kind":"busy"}`+"\n")
	if err != nil {
		t.Fatal(err)
	}
	deadline := time.Now().Add(5 * time.Second)
	var h History
	for len(h.Records) < 2 && time.Now().Before(deadline) {
		if err := rec.Flush(); err != nil {
			t.Fatal(err)
		}
		if h, err = Load(filepath.Join(dir, "records")); err != nil {
			t.Fatal(err)
		}
	}
	if len(h.Records) != 2 || h.Records[0].T < before || h.Records[1].Stream != StreamLock {
		t.Errorf("heard %+v", h.Records)
	}
	if err := o.Close(); err != nil {
		t.Error(err)
	}
	c.Close()
	if err := rec.Close(); err != nil {
		t.Error(err)
	}
}

// TestARPParseReply checks that only a reply to the prober's own request is accepted.
func TestARPParseReply(t *testing.T) {
	own := net.HardwareAddr{2, 0, 0, 0, 0x60, 0xfb}
	p := arpProbe{mac: own, ip: netip.MustParseAddr("192.168.60.251"), vip: netip.MustParseAddr(vip)}
	owner := net.HardwareAddr{2, 0, 0, 0, 0x60, 0x11}
	good := p.request()
	binary.BigEndian.PutUint16(good[20:], 2)
	copy(good[22:], owner)
	copy(good[28:], p.vip.AsSlice())
	copy(good[32:], own)
	copy(good[38:], p.ip.AsSlice())
	if got := p.parseReply(good); got != owner.String() {
		t.Fatalf("parseReply of a valid reply = %q, want the owner's MAC address", got)
	}
	change := func(f func(b []byte)) []byte {
		b := append([]byte(nil), good...)
		f(b)
		return b
	}
	for name, b := range map[string][]byte{
		"short":                   good[:41],
		"empty":                   nil,
		"a request":               change(func(b []byte) { b[21] = 1 }),
		"not ARP":                 change(func(b []byte) { b[12] = 0x86 }),
		"gratuitous":              change(func(b []byte) { copy(b[38:], p.vip.AsSlice()) }),
		"of another address":      change(func(b []byte) { b[31]++ }),
		"to another host":         change(func(b []byte) { b[37]++ }),
		"to another host address": change(func(b []byte) { b[41]++ }),
	} {
		if got := p.parseReply(b); got != "" {
			t.Errorf("%s: the frame was accepted as a reply from %s", name, got)
		}
	}
}

// TestNDPParseReply checks that only a solicited advertisement for the prober's own solicitation is accepted.
func TestNDPParseReply(t *testing.T) {
	own := net.HardwareAddr{2, 0, 0, 0, 0x60, 0xfb}
	p := ndpProbe{mac: own, ip: netip.MustParseAddr("fd00:60::251"), vip: netip.MustParseAddr("fd00:60::200")}
	owner := net.HardwareAddr{2, 0, 0, 0, 0x60, 0x11}
	good := p.request()
	if got := icmpv6Checksum(good[22:54], good[54:]); got != 0 {
		t.Errorf("checksum over the whole request = %#x, want 0", got)
	}
	if to := p.destination().String(); to != "33:33:ff:00:02:00" || good[53] != 0 || good[52] != 2 {
		t.Errorf("the request is sent to %s, want the solicited-node multicast address (33:33:ff:00:02:00)", to)
	}
	copy(good, own)
	copy(good[6:], owner)
	copy(good[22:], p.vip.AsSlice())
	copy(good[38:], p.ip.AsSlice())
	good[54], good[58], good[78] = icmpv6Advertise, flagSolicited, optTarget
	copy(good[80:], owner)
	if got := p.parseReply(good); got != owner.String() {
		t.Fatalf("parseReply of a valid reply = %q, want the owner's MAC address", got)
	}
	change := func(f func(b []byte)) []byte {
		b := append([]byte(nil), good...)
		f(b)
		return b
	}
	for name, b := range map[string][]byte{
		"short":                   good[:77],
		"empty":                   nil,
		"a question":              change(func(b []byte) { b[54] = icmpv6Solicit }),
		"not IPv6":                change(func(b []byte) { b[12] = 8 }),
		"not ICMPv6":              change(func(b []byte) { b[20] = 17 }),
		"forwarded":               change(func(b []byte) { b[21] = 254 }),
		"unsolicited":             change(func(b []byte) { b[58] = 0x20 }),
		"of another address":      change(func(b []byte) { b[77]++ }),
		"to another host":         change(func(b []byte) { b[5]++ }),
		"to another host address": change(func(b []byte) { b[53]++ }),
	} {
		if got := p.parseReply(b); got != "" {
			t.Errorf("%s: the frame was accepted as a reply from %s", name, got)
		}
	}
	if got := p.parseReply(good[:ndpFrameLen]); got != owner.String() {
		t.Errorf("parseReply of a reply without an option = %q, want the owner's MAC address", got)
	}
}
