package driver

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

const (
	// turnTime is what a turn of the loop may take before it counts as one in which this process did not run.
	turnTime = 20 * time.Millisecond
	// lateAfter is the lateness of the loop that core hears of.
	lateAfter = 50 * time.Millisecond
	// lookEvery is the least time between two looks at what has no events of its own.
	lookEvery = 200 * time.Millisecond
)

// loop is the only goroutine that touches core. It sleeps until something happens, or until core wants to be woken.
func (d *Driver) loop() {
	defer d.wg.Done()
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		select {
		case f := <-d.urgent:
			d.turn(f)
			d.sleep(t, false)
			continue
		default:
		}
		fired := false
		select {
		case <-d.ctx.Done():
			return
		case f := <-d.urgent:
			d.turn(f)
		case f := <-d.queue:
			d.turn(f)
		case <-t.C:
			fired = true
			if d.o.OnTurn != nil {
				d.o.OnTurn(d.o.Clock() - d.alarm)
			}
			d.turn(d.tick)
		}
		d.sleep(t, fired)
	}
}

// sleep sets the timer to the moment at which core wants to be woken.
func (d *Driver) sleep(t *time.Timer, fired bool) {
	now := d.turned
	if !d.fresh && (len(d.queue) == 0 || now-d.made() >= turnTime) {
		d.refresh(now)
	}
	if wake := d.c.Wake(); fired || wake != d.alarm {
		d.alarm = wake
		t.Reset(wake - now)
	}
}

// tick lets time pass for core, unless what has happened since the timer was set moved the moment on.
func (d *Driver) tick() {
	if d.o.Clock() >= d.c.Wake() {
		d.step(core.Tick{})
	}
}

// refresh makes what the next heartbeats carry.
func (d *Driver) refresh(now time.Duration) {
	d.content.Store(&content{d.c.Heartbeat(now), now})
	d.fresh = true
}

func (d *Driver) made() time.Duration {
	if c := d.content.Load(); c != nil {
		return c.at
	}
	return 0
}

// turn does one thing. If this process did not run when it should have, core hears of that before anything else is
// judged.
func (d *Driver) turn(f func()) {
	now := d.o.Clock()
	d.turning.begin(now)
	d.late(now, d.alarm)
	d.lookLeader()
	if now-d.looked >= lookEvery {
		d.looked = now
		d.look()
	}
	f()
	d.turned = d.o.Clock()
	d.late(d.turned, now+turnTime)
	if took := d.turning.end(d.turned); took >= toldAfter {
		d.o.Logger.Warn("the event loop stalled, and this node made no decisions during that time",
			"code", reason.EventLoopStalled, "for", took)
	}
	if d.o.Turned != nil {
		d.o.Turned(d.turned)
	}
}

// late tells core that this process did not run since it was due, once.
func (d *Driver) late(now, due time.Duration) {
	if now-due > lateAfter {
		d.alarm = max(d.alarm, now)
		d.step(core.ProcessDelayed{By: now - due})
	}
}

// look asks for what has no events of its own. It rides on turns that come anyway, and wakes nobody.
func (d *Driver) look() {
	d.lookServers()
	d.lookMute()
	for _, s := range d.servers {
		if s.Name == d.o.Core.Self {
			continue
		}
		if is := d.network.Refused(s.Name); is != d.refused[s.Name] {
			d.refused[s.Name] = is
			d.step(core.ConnectionRefused{Peer: s.Name, Is: is})
		}
	}
}

func (d *Driver) lookServers() {
	if s, v := d.log.Servers(), d.log.Vote(); !slices.Equal(s, d.servers) || v != d.vote {
		d.servers, d.vote = s, v
		d.step(core.Servers{List: s, Vote: v})
	}
}

func (d *Driver) lookAnswering() {
	if is := d.log.Answering(); !slices.Equal(is, d.answering) {
		d.answering = is
		d.step(core.RaftResponsive{Nodes: is})
	}
}

// lookMute tells core who answers raft, and who does not. The latter takes two looks: this process may have stood
// still, and the answer be in a socket.
func (d *Driver) lookMute() {
	d.lookAnswering()
	is := d.log.Mute()
	both := slices.DeleteFunc(slices.Clone(is), func(n ids.Node) bool { return !slices.Contains(d.muteWas, n) })
	if d.muteWas = is; !slices.Equal(both, d.mute) {
		d.mute = both
		d.step(core.RaftUnresponsive{Nodes: both})
	}
}

func (d *Driver) lookLeader() {
	n, term := d.log.Leader()
	if l := (core.Leadership{Leader: n, Term: term}); l != d.leader {
		d.leader = l
		d.step(l)
		if d.vote.Epoch != 0 {
			d.lookAnswering()
		}
	}
}
