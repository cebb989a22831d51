package netlab

import (
	"container/heap"
	"math/rand/v2"
	"time"
)

// maxQueuedFrames limits the frames in transit in one direction. Further frames are dropped, as in a real
// switch.
const maxQueuedFrames = 4096

// frameScheduler decides the delay, loss and duplication of the frames in one direction. Its decisions depend
// only on the seed and the sequence of frames, not on their arrival times.
type frameScheduler struct {
	rnd                           *rand.Rand
	impaired                      bool
	fixedDelay, maxDelay          time.Duration
	lossPercent, duplicatePercent int
	queue                         frameHeap
	lastSeq                       uint64
}

func newFrameScheduler(c Cut, impaired bool, stream uint64) *frameScheduler {
	return &frameScheduler{rnd: rand.New(rand.NewPCG(c.Seed, stream)), impaired: impaired, fixedDelay: c.fixedDelay, maxDelay: time.Duration(c.Amount) * time.Millisecond, lossPercent: c.Loss, duplicatePercent: c.Twice}
}

// enqueue schedules the delivery of a frame, unless it drops the frame. Each copy gets an independent delay,
// which is what reorders frames.
func (f *frameScheduler) enqueue(now time.Time, b []byte) {
	lost, duplicated := f.rnd.IntN(100) < f.lossPercent, f.rnd.IntN(100) < f.duplicatePercent
	delays := [2]time.Duration{time.Duration(f.rnd.Int64N(int64(f.maxDelay) + 1)), time.Duration(f.rnd.Int64N(int64(f.maxDelay) + 1))}
	switch {
	case !f.impaired:
		delays, duplicated = [2]time.Duration{}, false
	case lost:
		return
	default:
		now = now.Add(f.fixedDelay)
	}
	for i, d := range delays {
		if (i == 1 && !duplicated) || len(f.queue) >= maxQueuedFrames {
			return
		}
		f.lastSeq++
		heap.Push(&f.queue, queuedFrame{due: now.Add(d), seq: f.lastSeq, frame: b})
	}
}

// nextDue returns the time at which the next frame is due. It returns false if the queue is empty.
func (f *frameScheduler) nextDue() (time.Time, bool) {
	if len(f.queue) == 0 {
		return time.Time{}, false
	}
	return f.queue[0].due, true
}

// popDue removes and returns the next frame that is due at now, or returns nil if there is none.
func (f *frameScheduler) popDue(now time.Time) []byte {
	if len(f.queue) == 0 || f.queue[0].due.After(now) {
		return nil
	}
	return heap.Pop(&f.queue).(queuedFrame).frame
}

// queuedFrame is a frame in transit. seq orders frames that are due at the same time.
type queuedFrame struct {
	due   time.Time
	seq   uint64
	frame []byte
}

// frameHeap implements heap.Interface, with the frame that is due first at the top.
type frameHeap []queuedFrame

func (t frameHeap) Len() int { return len(t) }
func (t frameHeap) Less(i, j int) bool {
	return t[i].due.Before(t[j].due) || (t[i].due.Equal(t[j].due) && t[i].seq < t[j].seq)
}
func (t frameHeap) Swap(i, j int) { t[i], t[j] = t[j], t[i] }
func (t *frameHeap) Push(x any)   { *t = append(*t, x.(queuedFrame)) }
func (t *frameHeap) Pop() any {
	last := len(*t) - 1
	p := (*t)[last]
	*t = (*t)[:last]
	return p
}
