package routing

import (
	"bufio"
	"errors"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

var hostRoute = netip.MustParsePrefix("192.0.2.80/32")

// recorded returns a reply of BIRD 2.0.12 or FRR 8.4.4.
func recorded(t testing.TB, name string) string {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// replying returns a connection that discards commands and yields the given replies.
func replying(replies ...string) connection {
	return connection{bufio.NewReader(strings.NewReader(strings.Join(replies, ""))), io.Discard}
}

const (
	frrSuccess = "\x00\x00\x00\x00"
	birdRoute  = "1007-Table master4:\n 192.0.2.80/32        unicast [vips 17:14:17.150] * (240)\n \tdev lo\n0000 \n"
)

func TestSessions(t *testing.T) {
	protocols, bfd, neighbors := recorded(t, "bird-protocols.txt"), recorded(t, "bird-bfd.txt"), recorded(t, "frr-neighbors.json")
	pair := func(name4, name6 string, bfd, restart bool) []Session {
		return []Session{
			{Name: name4, State: "Established", IPv4: true, HoldTime: 9 * time.Second, BFD: bfd, GracefulRestart: restart},
			{Name: name6, State: "Established", IPv6: true, HoldTime: 9 * time.Second, BFD: bfd, GracefulRestart: restart},
		}
	}
	for name, c := range map[string]struct {
		daemon Daemon
		want   []Session
	}{
		"BIRD":             {bird{replying(protocols, bfd)}, pair("router4", "router6", true, true)},
		"BIRD without BFD": {bird{replying(protocols, "9001 There is no BFD protocol running\n")}, pair("router4", "router6", false, true)},
		"only the peer of BIRD restarts gracefully": {
			bird{replying(strings.ReplaceAll(protocols, "Local capabilities", "Neighbor capabilities"), bfd)}, pair("router4", "router6", true, false),
		},
		"FRR": {frr{replying(neighbors, frrSuccess)}, pair("192.168.61.1", "fd00:61::1", true, false)},
		"FRR with graceful restart": {
			frr{replying(strings.ReplaceAll(neighbors, "Disable*", "Restart*"), frrSuccess)}, pair("192.168.61.1", "fd00:61::1", true, true),
		},
		"FRR without neighbors": {frr{replying(`{"bgpNoSuchNeighbor":true}`, frrSuccess)}, nil},
	} {
		if got, err := c.daemon.Sessions(); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: Sessions = %+v, %v; want %+v", name, got, err, c.want)
		}
	}
}

// TestUnknownFormats checks that a reply that picket does not understand is not taken for a lack of sessions.
func TestUnknownFormats(t *testing.T) {
	for _, reply := range []string{`{"192.168.61.1":{"state":"Established"}}`, `{"192.168.61.1":{"bgpState":"Established","peerBfdInfo":[]}}`} {
		if got, err := (frr{replying(reply, frrSuccess)}).Sessions(); err == nil {
			t.Errorf("Sessions = %+v for %s, want an error", got, reply)
		}
	}
	if _, err := greetBIRD(replying("0001 BIRD 1.6.8 ready.\n")); err == nil {
		t.Error("BIRD 1 is accepted")
	}
}

func TestAdvertises(t *testing.T) {
	sessions := []Session{
		{Name: "down", State: "Active", IPv4: true},
		{Name: "first", State: "Established", IPv4: true},
		{Name: "second", State: "Established", IPv4: true},
	}
	const notFound = "8001 Network not found\n"
	route := recorded(t, "frr-route.json")
	for name, c := range map[string]struct {
		daemon       Daemon
		want, failed bool
	}{
		"BIRD":                       {daemon: bird{replying(birdRoute)}, want: true},
		"BIRD on the second session": {daemon: bird{replying("0000 \n", birdRoute)}, want: true},
		"BIRD without the route":     {daemon: bird{replying(notFound, notFound)}},
		"BIRD with a peer's route":   {daemon: bird{replying(notFound, strings.Replace(birdRoute, "vips", "first", 1))}},
		"BIRD refuses":               {daemon: bird{replying("9001 syntax error\n")}, failed: true},
		"BIRD exits":                 {daemon: bird{replying(birdRoute[:30])}, failed: true},
		"FRR":                        {daemon: frr{replying(route, frrSuccess)}, want: true},
		"FRR without the route":      {daemon: frr{replying("{}", frrSuccess)}},
		"FRR filters the route":      {daemon: frr{replying(strings.Replace(route, "advertisedTo", "other", 1), frrSuccess)}},
		"FRR with a peer's route":    {daemon: frr{replying(strings.Replace(route, "sourced", "other", 1), frrSuccess)}},
		"FRR refuses":                {daemon: frr{replying("% Unknown command\x00\x00\x00\x02")}, failed: true},
	} {
		if got, err := c.daemon.Advertises(hostRoute, sessions); got != c.want || (err != nil) != c.failed {
			t.Errorf("%s: Advertises = %v, %v; want %v", name, got, err, c.want)
		}
	}
}

func TestConnectWithoutDaemon(t *testing.T) {
	t.Chdir(t.TempDir())
	if _, err := Connect(t.Context(), "bird.ctl"); !errors.Is(err, ErrNotRunning) {
		t.Errorf("Connect = %v, want ErrNotRunning", err)
	}
}

// FuzzReplies checks that no reply causes a panic, or yields a name that could alter a command or a message.
func FuzzReplies(f *testing.F) {
	f.Add("0001 BIRD 2.0.12 ready.\n" + recorded(f, "bird-protocols.txt") + recorded(f, "bird-bfd.txt") + birdRoute)
	f.Add(recorded(f, "frr-neighbors.json") + frrSuccess + recorded(f, "frr-route.json") + frrSuccess)
	f.Fuzz(func(t *testing.T, replies string) {
		daemons := []Daemon{frr{replying(replies)}}
		if b, err := greetBIRD(replying(replies)); err == nil {
			daemons = append(daemons, b)
		}
		for _, d := range daemons {
			sessions, _ := d.Sessions()
			for _, s := range sessions {
				if strings.ContainsAny(s.Name+s.State, "'\n\x00\x1b ") {
					t.Errorf("%s: unsafe session %+v", d.Name(), s)
				}
			}
			if advertised, err := d.Advertises(hostRoute, sessions); advertised && err != nil {
				t.Errorf("%s: the route counts as advertised despite the error %v", d.Name(), err)
			}
		}
	})
}
