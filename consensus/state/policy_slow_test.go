//go:build slow

package state

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// mutuallyApartConfig returns a configuration with n groups. If apart is true, each group lists all others
// under 'apart'.
func mutuallyApartConfig(n int, apart bool) *Config {
	c := &Config{}
	for i := range n {
		c.Groups = append(c.Groups, GroupConfig{Name: ids.Group(fmt.Sprintf("g%04d", i)), Nodes: []ids.Node{"n1", "n2", "n3"}})
	}
	for i := range c.Groups {
		for j := range c.Groups {
			if apart && i != j {
				c.Groups[i].Apart = append(c.Groups[i].Apart, c.Groups[j].Name)
			}
		}
	}
	return c
}

// TestCheckPoliciesScalesWithInput checks that the running time is roughly proportional to the number of
// constraints. Four times as many groups have sixteen times as many constraints, and the test allows a generous
// margin beyond that.
func TestCheckPoliciesScalesWithInput(t *testing.T) {
	cost := func(n int) time.Duration {
		c, best := mutuallyApartConfig(n, true), time.Hour
		for range 5 {
			began := time.Now()
			if err := CheckPolicies(c); err != nil {
				t.Fatal(err)
			}
			best = min(best, time.Since(began))
		}
		return best
	}
	if few, many := cost(64), cost(256); many > 100*few {
		t.Errorf("checking 64 groups took %v and 256 groups took %v, want at most 100 times as long for 16 times the names", few, many)
	}
}
