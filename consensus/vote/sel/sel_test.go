package sel

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/votetest"
	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
)

const (
	uuid, user, password = "5f3c1a2e-7b40-4c55-9d10-000000000001", "admin", "secret"
	node1, node2         = ids.Node("node1"), ids.Node("node2")
)

var (
	epoch          = vote.NewEpoch(3_000_000, 1)
	claim1, claim2 = vote.Claim{By: node1, Entry: 1<<33 + 7}, vote.Claim{By: node2, Entry: 9}
	whenFullModes  = map[string]bmcsim.OverflowPolicy{"refuse": bmcsim.OverflowRefuse, "wrap": bmcsim.OverflowWrap, "reuse": bmcsim.OverflowReuse, "renumber": bmcsim.OverflowRenumber}
)

// poweredOnChassis is a machine that is always on.
type poweredOnChassis struct{}

func (poweredOnChassis) IsOn() bool      { return true }
func (poweredOnChassis) PowerOff() error { return nil }
func (poweredOnChassis) PowerOn() error  { return nil }

// fixture is a simulated BMC together with the options for its stores. Their Host is neither of the two nodes,
// so the tests never access the real BMC of the machine that runs them.
type fixture struct {
	*bmcsim.BMC
	t    *testing.T
	log  *bmcsim.Log
	opts Options
	// commands counts the event log commands. hook is called once, before command number hookAt.
	commands, hookAt atomic.Int64
	hook             atomic.Pointer[func()]
}

func testOptions(t *testing.T, host string, port uint16) Options {
	file := filepath.Join(t.TempDir(), "bmc")
	must(t, os.WriteFile(file, []byte(password), 0o600))
	return Options{Cluster: "c0ffee", Nodes: votetest.Nodes, Host: "host", UUID: uuid,
		BMC: state.IPMIOpts{Host: host, Port: port, User: user, PasswordFile: file, Suite: 3, Interval: 5 * time.Second, Retries: 4}}
}

// startBMC starts a BMC on an in-memory network. It must be called within inBubble.
func startBMC(t *testing.T, l *bmcsim.Log) *fixture {
	socket := newMemSocket()
	b := startBMCOn(t, l, socket)
	b.opts.Use.Dial = socket.dial
	return b
}

// startBMCOn starts a BMC on socket, or on a loopback UDP port if socket is nil.
func startBMCOn(t *testing.T, l *bmcsim.Log, socket net.PacketConn) *fixture {
	b := &fixture{t: t, log: l}
	l.BeforeCommand = func() {
		if b.commands.Add(1) == b.hookAt.Load() {
			(*b.hook.Load())()
		}
	}
	var err error
	b.BMC, err = bmcsim.New(bmcsim.Options{Addr: "127.0.0.1:0", Conn: socket, User: user, Password: password, GUID: uuid,
		Sessions: 16, OperatorOnly: true, Chassis: poweredOnChassis{}, Log: l})
	must(t, err)
	t.Cleanup(func() { b.Close() })
	b.opts = testOptions(t, "127.0.0.1", uint16(b.Addr().(*net.UDPAddr).Port))
	return b
}

func (b *fixture) open(n ids.Node) vote.Store {
	o := b.opts
	o.Self = n
	s := New(o)
	b.t.Cleanup(s.Close)
	return s
}

// beforeCommand arranges for f to be called before the nth event log command from now.
func (b *fixture) beforeCommand(n int, f func()) {
	b.hook.Store(&f)
	b.hookAt.Store(b.commands.Load() + int64(n))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, substr string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), substr) || strings.Contains(err.Error(), password) {
		t.Fatalf("got %v, want %q", err, substr)
	}
}

func wantState(t *testing.T, s vote.Store, want vote.StoredState) {
	t.Helper()
	if got, err := vote.Read(t.Context(), s, epoch); err != nil || got != want {
		t.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
}

// tryTake attempts to take the vote with claim c, and reports whether c's node then holds it.
func tryTake(t *testing.T, s vote.Store, c vote.Claim) bool {
	n, _ := vote.ClaimIfFree(t.Context(), s, epoch, c)
	return n.IsHeldBy(c.By, c.Entry)
}

func TestContract(t *testing.T) {
	for name, whenFull := range whenFullModes {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := startBMC(t, &bmcsim.Log{Capacity: 64, WhenFull: whenFull})
				if whenFull != bmcsim.OverflowRefuse {
					b.log.AddFillerEvents(100)
				}
				votetest.Contract(t, 10, b.open)
				if got := b.PowerCommands(); len(got) > 0 {
					t.Errorf("the BMC received the power commands %+v, want none", got)
				}
			})
		})
	}
	for name, f := range map[string]bmcsim.Faults{"twice": {DoubleEntries: true}, "late": {LateEntries: 20 * time.Millisecond}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := startBMC(t, &bmcsim.Log{})
				b.SetFaults(f)
				votetest.Contract(t, 3, b.open)
			})
		})
	}
}

// TestLogChangeDuringTakeNeverGrantsTwice checks that a second node never gets a vote that the first one holds,
// at whichever point of its Take the log is cleared or receives new events.
func TestLogChangeDuringTakeNeverGrantsTwice(t *testing.T) {
	const capacity = 12
	for name, whenFull := range whenFullModes {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := startBMC(t, &bmcsim.Log{Capacity: capacity, WhenFull: whenFull})
				first, second := b.open(node1), b.open(node2).(*store)
				for events := range capacity + 1 { // With 0 events, the log is cleared instead.
					if !tier.Slow && events > 1 && events != capacity-4 && events != capacity {
						continue // Each case costs thousands of encrypted commands.
					}
					for n, reached := 1, true; reached; n++ {
						b.log.Clear()
						b.log.AddFillerEvents(capacity - 4)
						must(t, first.Offer(t.Context(), epoch))
						// Otherwise, the second node starts as if it had just booted.
						if second.logReader = (logReader{log: second.log}); n%2 == events%2 {
							wantState(t, second, vote.StoredState{Offered: true})
						}
						b.log.AddFillerEvents(1)
						if !tryTake(t, first, claim1) {
							t.Fatal("the first node did not get the vote")
						}
						// The second node has lost a race.
						b.log.Add(newBody(kindClaim+1, second.key(epoch), claim2.Entry).record())
						b.beforeCommand(n, func() {
							if events == 0 {
								b.log.Clear()
							}
							b.log.AddFillerEvents(events)
						})
						won := tryTake(t, second, claim2)
						reached = b.hookAt.Swap(0) <= b.commands.Load()
						if won || tryTake(t, second, claim2) {
							t.Fatalf("%d events before command %d: both nodes got the vote", events, n)
						}
					}
				}
			})
		})
	}
}

// TestLogClearedDuringTake checks that neither node gets the vote if the log is cleared during a Take and
// refilled up to the same IDs.
func TestLogClearedDuringTake(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := startBMC(t, &bmcsim.Log{})
		s, other := b.open(node1), b.open(node2)
		s.(*store).readBackAttempts = 2
		for n := 1; ; n++ {
			b.log.Clear()
			b.log.AddFillerEvents(2)
			must(t, s.Offer(t.Context(), epoch))
			wantState(t, other, vote.StoredState{Offered: true})
			b.beforeCommand(n, func() { b.log.Clear(); b.log.AddFillerEvents(3) })
			won := tryTake(t, s, claim1)
			if b.hookAt.Swap(0) > b.commands.Load() {
				if !won {
					t.Fatal("the vote was not granted although the event log was not cleared")
				}
				return
			}
			if won || tryTake(t, other, claim2) {
				t.Fatalf("the vote was granted although the event log was cleared before command %d", n)
			}
		}
	})
}

// TestLateDuplicateOffer checks that a duplicate of the offer that is stored after the claim does not free the
// vote once the claim has been overwritten.
func TestLateDuplicateOffer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := startBMC(t, &bmcsim.Log{Capacity: 8, WhenFull: bmcsim.OverflowWrap})
		s := b.open(node1)
		must(t, s.Offer(t.Context(), epoch))
		offer := b.log.Entries()[1]
		if !tryTake(t, s, claim1) {
			t.Fatal("the first node did not get the vote")
		}
		b.log.AddFillerEvents(1)
		b.log.Add(offer)
		other := b.open(node2)
		for i := range 9 {
			if b.log.AddFillerEvents(1); tryTake(t, other, claim2) {
				t.Fatalf("both nodes got the vote after %d events", i+1)
			}
		}
		b.log.Clear()
		b.log.Add(offer)
		wantState(t, other, vote.StoredState{})
	})
}

// TestDisplacedOfferIsIgnored checks that an offer that has lost its position is ignored, both by a node that
// reads incrementally and by one that has just booted.
func TestDisplacedOfferIsIgnored(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := startBMC(t, &bmcsim.Log{Capacity: 4, WhenFull: bmcsim.OverflowWrap})
		s := b.open(node1).(*store)
		claim := newBody(kindClaim, s.key(epoch), 1)
		for name, change := range map[string]func(was [][16]byte){
			"what it followed is gone": func([][16]byte) { b.log.AddFillerEvents(2) },
			"only the offer is gone": func(was [][16]byte) {
				b.log.Clear()
				b.log.Add(was[0])
				b.log.AddFillerEvents(1)
				b.log.Add(was[2])
			},
			"it follows a claim": func(was [][16]byte) {
				b.log.Clear()
				b.log.Add(claim.record())
				b.log.Add(was[0])
				b.log.Add(was[1])
			},
		} {
			b.log.Clear()
			b.log.AddFillerEvents(1)
			must(t, s.Offer(t.Context(), epoch))
			b.log.AddFillerEvents(1)
			wantState(t, s, vote.StoredState{Offered: true})
			change(b.log.Entries())
			t.Log(name)
			wantState(t, s, vote.StoredState{})
			wantState(t, b.open(node2), vote.StoredState{})
		}
	})
}

func TestEmptyLogWithUnusualCompletionCode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := startBMC(t, &bmcsim.Log{NotFoundCode: 0xc9})
		wantState(t, b.open(node1), vote.StoredState{})
		must(t, b.open(node1).Offer(t.Context(), epoch))
	})
}

func TestOfferIsRewrittenAfterInterveningEvent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := startBMC(t, &bmcsim.Log{})
		b.log.AddFillerEvents(1)
		b.beforeCommand(2, func() { b.log.AddFillerEvents(1) })
		must(t, b.open(node1).Offer(t.Context(), epoch))
		wantState(t, b.open(node2), vote.StoredState{Offered: true})
		if n := len(b.log.Entries()); n != 4 {
			t.Errorf("%d entries, want two events and two offers", n)
		}
	})
}

func TestClustersAreIsolated(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := startBMC(t, &bmcsim.Log{})
		ours := b.open(node1)
		must(t, ours.Offer(t.Context(), epoch))
		b.opts.Cluster = "decaf"
		theirs := b.open(node2)
		wantState(t, theirs, vote.StoredState{})
		must(t, theirs.Offer(t.Context(), epoch))
		if !tryTake(t, theirs, claim2) {
			t.Fatal("the second cluster did not get its own vote")
		}
		wantState(t, ours, vote.StoredState{Offered: true})
	})
}

// TestGoldenRecord pins the record format, because every later version must be able to read existing logs.
func TestGoldenRecord(t *testing.T) {
	b := newBody(kindClaim+1, keyOf("c0ffee", vote.NewEpoch(7, 2)), 0x0102030405)
	if got, want := fmt.Sprintf("%x %x", b, b.digest()), "ea42a2c4c8111ad39a0102030405 d90719100e"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFullLog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		fillLog(t, startBMC)
	})
}

// fillLog tests a store while its log fills up, and returns the error that Check reports for the full log.
func fillLog(t *testing.T, start func(*testing.T, *bmcsim.Log) *fixture) (*fixture, vote.Store, error) {
	ctx := t.Context()
	b := start(t, &bmcsim.Log{Capacity: 40})
	s := b.open(node1)
	for range 3 {
		must(t, s.Check(ctx))
		must(t, b.open(node1).Check(ctx))
	}
	must(t, s.Offer(ctx, epoch))
	if n := len(b.log.Entries()); n != 2 {
		t.Fatalf("%d entries, want one probe and the offer", n)
	}
	b.log.AddFillerEvents(38 - minFreeEntries)
	must(t, s.Check(ctx))
	b.log.AddFillerEvents(1)
	wantError(t, s.Check(ctx), "space for only 7 more")
	if !tryTake(t, s, claim1) {
		t.Fatal("the vote was not granted although the event log had space")
	}
	b.log.AddFillerEvents(40)
	wantError(t, s.Offer(ctx, epoch+1), "has a full event log")
	err := s.Check(ctx)
	wantError(t, err, "has a full event log")
	wantState(t, s, vote.StoredState{Offered: true, Claim: claim1})
	return b, s, err
}

func TestOverwritingLogPassesCheck(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := startBMC(t, &bmcsim.Log{Capacity: 40, WhenFull: bmcsim.OverflowWrap})
		b.log.AddFillerEvents(50)
		s := b.open(node1)
		must(t, s.Check(t.Context()))
		was := b.log.Entries()[0]
		must(t, s.Check(t.Context()))
		if b.log.Entries()[0] != was {
			t.Error("the second Check wrote another event log entry")
		}
	})
}

func TestBMCThatDoesNotStoreEntries(t *testing.T) {
	for name, c := range map[string]struct {
		bmcsim.Faults
		says string
	}{
		"forgotten":       {bmcsim.Faults{ForgetEntries: true}, "acknowledged an entry that is not in its event log"},
		"garbled":         {bmcsim.Faults{StampEntries: true}, "acknowledged an entry that is not in its event log"},
		"no such type":    {bmcsim.Faults{RefuseEntries: 0x80}, "does not allow other software"},
		"no such command": {bmcsim.Faults{RefuseEntries: 0xc1}, "does not allow other software"},
		"not allowed":     {bmcsim.Faults{RefuseEntries: 0xd4}, "denied user admin permission for Add SEL Entry"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := startBMC(t, &bmcsim.Log{})
				b.log.AddFillerEvents(1)
				b.SetFaults(c.Faults)
				s := b.open(node1)
				s.(*store).readBackAttempts = 2
				for range 10 {
					wantError(t, s.Offer(t.Context(), epoch), c.says)
					wantError(t, s.Check(t.Context()), c.says)
				}
				if n := len(b.log.Entries()); n > 4 {
					t.Errorf("the event log has %d entries after repeated failures, want at most 4", n)
				}
				wantState(t, s, vote.StoredState{})
			})
		})
	}
}

func TestThousandsOfEntries(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const entries = 4000
		b := startBMC(t, &bmcsim.Log{Capacity: entries + 100})
		b.log.AddFillerEvents(entries)
		s := b.open(node1)
		pieces := 0
		for done := false; !done; pieces++ {
			ctx, cancel := context.WithCancel(t.Context())
			b.beforeCommand(500, cancel)
			_, err := s.Offered(ctx, epoch)
			done = err == nil
			if cancel(); pieces > 20 {
				t.Fatalf("the initial scan of the event log did not finish in 20 calls: %v", err)
			}
		}
		b.hookAt.Store(0)
		if n := b.commands.Load(); pieces < 2 || n > entries+100 {
			t.Errorf("the initial scan took %d commands in %d calls, want about one command per entry in at least 2 calls", n, pieces)
		}
		must(t, s.Offer(t.Context(), epoch))
		must(t, s.Check(t.Context()))
		count := func(what string, most int64, f func()) {
			before := b.commands.Load()
			f()
			n := b.commands.Load() - before
			if t.Logf("%s: %d commands", what, n); n > most {
				t.Errorf("%s: too many commands, want at most %d", what, most)
			}
		}
		count("a look and a check", 8, func() {
			wantState(t, s, vote.StoredState{Offered: true})
			must(t, s.Check(t.Context()))
		})
		count("a take", 18, func() {
			if !tryTake(t, s, claim1) {
				t.Error("the vote was not granted")
			}
		})
	})
}

func TestSessions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := startBMC(t, &bmcsim.Log{})
		s := b.open(node1)
		must(t, s.Offer(t.Context(), epoch))
		if !tryTake(t, s, claim1) || b.LoginAttempts() != 1 {
			t.Errorf("%d logins", b.LoginAttempts())
		}
		wait.Until(t, time.Minute, "the logout", func() bool { return b.SessionCount() == 0 })
		wantState(t, s, vote.StoredState{Offered: true, Claim: claim1})

		b.SetFaults(bmcsim.Faults{Dead: true})
		_, err := s.Offered(wait.Context(t, 100*time.Millisecond), epoch)
		wantError(t, err, "BMC at 127.0.0.1")
		b.SetFaults(bmcsim.Faults{})
		wantState(t, s, vote.StoredState{Offered: true, Claim: claim1})
	})
}

// TestLostResponse checks that the first claim still wins if the response to an added entry is lost and the
// request is sent again.
func TestLostResponse(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := startBMC(t, &bmcsim.Log{})
		b.opts.BMC.Interval = time.Second
		b.log.AddFillerEvents(1)
		b.beforeCommand(2, func() { b.SetFaults(bmcsim.Faults{DropResponses: 1}) })
		s := b.open(node1)
		err := s.Offer(t.Context(), epoch)
		if err != nil { // A BMC may drop a packet whose sequence number it has already seen.
			t.Log(err)
			must(t, s.Offer(t.Context(), epoch))
		}
		if !tryTake(t, b.open(node2), claim2) || tryTake(t, s, claim1) {
			t.Error("the first claim did not win")
		}
	})
}

func TestRefusedLoginIsNotRepeated(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := startBMC(t, &bmcsim.Log{})
		must(t, os.WriteFile(b.opts.BMC.PasswordFile, []byte("wrong"), 0o600))
		s := b.open(node1)
		wantError(t, s.Check(t.Context()), "does not accept user admin")
		logins := b.LoginAttempts()
		for range 20 {
			wantError(t, s.Check(t.Context()), "does not accept user admin")
		}
		if b.LoginAttempts() > logins+1 {
			t.Errorf("%d logins", b.LoginAttempts())
		}
		must(t, os.WriteFile(b.opts.BMC.PasswordFile, []byte(password+"\r\n"), 0o600))
		must(t, s.Check(t.Context()))
	})
}

func TestBMCIdentityMismatch(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		for _, f := range []bmcsim.Faults{{WrongGUID: true}, {NoGUID: true}} {
			b := startBMC(t, &bmcsim.Log{})
			b.SetFaults(f)
			wantError(t, b.open(node1).Offer(t.Context(), epoch), "check the BMC's address")
			if b.commands.Load() > 0 {
				t.Error("the event log was accessed although the BMC's identity was not verified")
			}
			b.opts.BMC.TrustIdentity = true
			must(t, b.open(node1).Offer(t.Context(), epoch))
		}
	})
}

func TestAwaitLAN(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		own, other := startBMC(t, &bmcsim.Log{}), startBMC(t, &bmcsim.Log{})
		own.SetFaults(bmcsim.Faults{Dead: true})
		other.SetFaults(bmcsim.Faults{Dead: true})
		own.opts.Other, own.opts.Patience = &other.opts.BMC, time.Hour
		other.opts.BMC.Host = "127.0.0.2"
		dialOwn := own.opts.Use.Dial
		own.opts.Use.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if strings.HasPrefix(addr, other.opts.BMC.Host+":") {
				return other.opts.Use.Dial(ctx, network, addr)
			}
			return dialOwn(ctx, network, addr)
		}
		s := own.open(node1).(*store)
		wantError(t, s.awaitLAN(wait.Context(t, 50*time.Millisecond)), "let the other node claim the vote first")
		other.SetFaults(bmcsim.Faults{})
		must(t, s.awaitLAN(wait.Context(t, time.Minute)))
		if n := other.LoginAttempts(); n > 0 {
			t.Errorf("the other BMC received %d logins, want 0", n)
		}

		other.SetFaults(bmcsim.Faults{Dead: true})
		s.opts.Patience = 200 * time.Millisecond
		wait.Until(t, time.Minute, "short waits add up", func() bool { return s.awaitLAN(wait.Context(t, 20*time.Millisecond)) == nil })
	})
}

func storeFactory(o Options) func(ids.Node) vote.Store {
	return func(n ids.Node) vote.Store {
		o.Self = n
		return New(o)
	}
}

// TestZeroAsNextID checks that the store works with BMCs that end their log with a next ID of 0 instead of
// FFFFh, or that return 0 sporadically. ID 0 also denotes the first entry, so a reader that followed it would
// start over.
func TestZeroAsNextID(t *testing.T) {
	read := map[uint16]bool{}
	for name, zero := range map[string]func(id uint16, last bool) bool{
		"at the end":          func(_ uint16, last bool) bool { return last },
		"once for each entry": func(id uint16, _ bool) bool { first := !read[id]; read[id] = true; return first },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := startBMC(t, &bmcsim.Log{ZeroNext: func(id uint16, last bool) bool { return !t.Failed() && zero(id, last) }})
				b.log.AddFillerEvents(8)
				b.beforeCommand(2000, func() { t.Error("the log is read repeatedly") })
				votetest.Contract(t, 2, b.open)
			})
		})
	}
}

// TestZeroDoesNotHideEntries checks that a next ID of 0 in the middle of the log is not treated as its end,
// because a claim or a withdrawal may follow.
func TestZeroDoesNotHideEntries(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var broken atomic.Bool
		b := startBMC(t, &bmcsim.Log{ZeroNext: func(uint16, bool) bool { return broken.Load() }})
		first := b.open(node1)
		must(t, first.Offer(t.Context(), epoch))
		must(t, first.Withdraw(t.Context(), epoch))
		broken.Store(true)
		_, err := vote.Read(t.Context(), b.open(node2), epoch)
		wantError(t, err, "firmware")
	})
}

// TestLogChangeDuringWithdraw checks that a successful Withdraw ends the offer, even if new events in a full log
// make the reader skip that offer.
func TestLogChangeDuringWithdraw(t *testing.T) {
	const capacity = 10
	for _, name := range []string{"wrap", "reuse", "renumber"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := startBMC(t, &bmcsim.Log{Capacity: capacity, WhenFull: whenFullModes[name]})
				first, rebooted := b.open(node1), b.open(node2).(*store)
				for n := 1; n <= capacity; n++ {
					b.log.Clear()
					b.log.AddFillerEvents(capacity - 3)
					must(t, first.Offer(t.Context(), epoch))
					b.log.AddFillerEvents(2)
					rebooted.logReader = logReader{log: rebooted.log}
					b.beforeCommand(n, func() { b.log.AddFillerEvents(2) })
					must(t, rebooted.Withdraw(t.Context(), epoch))
					if tryTake(t, first, claim1) {
						t.Errorf("events before command %d: a withdrawn vote was granted", n)
					}
				}
			})
		})
	}
}
