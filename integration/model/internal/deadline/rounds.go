package deadline

import (
	"fmt"
	"hash/maphash"
	"math/bits"

	"github.com/picket-ha/picket/integration/model/internal/search"
)

// The rules by which a new leader learns of the last round of its predecessor.
const (
	AskAQuorum          Rule = "a new leader takes the latest time that a quorum reports"
	CountConfigurations Rule = "a node reports the arrival of a configuration like a round"
	CountRestarts       Rule = "a node reports the start of its process like a round"
)

const voters, configurations = 5, 4

// A nodeSet has one bit for each node. Node 0 is the former leader.
type nodeSet uint8

func (s nodeSet) isQuorumOf(c nodeSet) bool {
	return 2*bits.OnesCount8(uint8(s&c)) > bits.OnesCount8(uint8(c))
}

type roundWorld struct {
	config [configurations]nodeSet // the voters, in the order of the log
	has    [voters]int             // the newest configuration in each node's log
	// informed holds the nodes that would report a time after the beginning of the newest round.
	informed nodeSet
}

// nodesWhere returns the nodes whose newest configuration satisfies f.
func (w *roundWorld) nodesWhere(f func(has int) bool) (s nodeSet) {
	for i, has := range w.has {
		if f(has) {
			s |= 1 << i
		}
	}
	return s
}

// CheckRounds explores every schedule of rounds, restarts and membership changes. The result is a schedule after which a node
// can be elected and can begin its wait before the newest round, or nil.
func CheckRounds(without Rule) (search.Stats, []string) {
	var initial []roundWorld
	for n := 1; n <= voters; n++ {
		initial = append(initial, roundWorld{config: [configurations]nodeSet{1<<n - 1}, informed: 1<<voters - 1})
	}
	seed := maphash.MakeSeed()
	return schedule(search.Graph[roundWorld, string]{
		Next: func(w roundWorld, _ bool, yield func(string, roundWorld)) { w.steps(without, yield) },
		Hash: func(w roundWorld) uint64 { return maphash.Comparable(seed, w) },
		Bad: func(w roundWorld) bool {
			for i, own := range w.has {
				c, self := w.config[own], nodeSet(1<<i)
				electable := c&self != 0 && w.nodesWhere(func(has int) bool { return has <= own }).isQuorumOf(c)
				if electable && w.informed&self == 0 && (without == AskAQuorum || (^w.informed).isQuorumOf(c)) {
					return true
				}
			}
			return false
		},
	}.Search(initial, search.Unlimited))
}

func (w roundWorld) steps(without Rule, yield func(string, roundWorld)) {
	newest := w.has[0]
	c := w.config[newest]
	for q := nodeSet(1); q < 1<<voters; q += 2 {
		if n := w; q&^c == 0 && q.isQuorumOf(c) {
			n.informed = q
			yield(fmt.Sprintf("the nodes %05b of %05b complete a round", q, c), n)
		}
	}
	committed := w.nodesWhere(func(has int) bool { return has == newest }).isQuorumOf(c)
	for i := 1; i < voters; i++ {
		node := nodeSet(1 << i)
		if n := w; committed && newest+1 < configurations {
			n.has[0], n.config[newest+1] = newest+1, c^node
			yield(fmt.Sprintf("the voters become %05b", c^node), n)
		}
		if n := w; w.has[i] < newest {
			if n.has[i]++; without != CountConfigurations {
				n.informed |= node
			}
			yield(fmt.Sprintf("node %d receives a configuration", i), n)
		}
		if n := w; without == CountRestarts { // With the rule, a restart only makes a report later.
			n.informed &^= node
			yield(fmt.Sprintf("node %d is restarted", i), n)
		}
	}
}
