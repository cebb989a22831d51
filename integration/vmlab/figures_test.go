//go:build vm

package vmlab

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/tier"
)

// figuresFile names the file that make vm-figures has written; without it TestFigures does not run. figuresRounds says
// how often each story is played, figuresCuts how often a death is proven by the bound of the watchdog alone.
const (
	figuresFile   = "PICKET_VM_FIGURES"
	figuresRounds = "PICKET_VM_ROUNDS"
	figuresCuts   = "PICKET_VM_CUTS"
)

// TestFigures plays the stories again and again on one cluster, with every assertion of theirs, and writes what they
// measured as a table. Five rounds and twenty cuts take about 45 minutes on two calm cores, and 15 more with
// -tags slow, which adds the long ones.
func TestFigures(t *testing.T) {
	path := os.Getenv(figuresFile)
	if path == "" {
		t.Skip("make vm-figures plays the stories many times and writes a table")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Hour)
	defer cancel()
	l := start(t, ctx)
	keepsPace(t, ctx, l)
	form(t, ctx, l)
	g := &stage{ctx: ctx, l: l}
	rounds, cuts := count(t, figuresRounds, 5), count(t, figuresCuts, 20)
	defer func() {
		if err := os.WriteFile(path, []byte(table(g.figures, rounds, cuts, t.Failed())), 0o644); err != nil {
			t.Error(err)
		}
	}()
	for range rounds {
		for _, p := range played {
			if !p.long || tier.Slow {
				g.play(t, p.name, p.f)
			}
		}
	}
	for i := range cuts {
		if i%2 == 0 {
			g.play(t, "cord, only the watchdog proves", cord)
		} else {
			g.play(t, "frozen and dark, only the watchdog proves", frozen)
		}
	}
	diskTells(t, ctx, l)
}

func count(t *testing.T, name string, def int) int {
	t.Helper()
	if v := os.Getenv(name); v != "" {
		n, err := strconv.Atoi(v)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		return n
	}
	return def
}

// table is what was measured, as a page of the documentation.
func table(figures []figure, rounds, cuts int, failed bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Machines with kernels of their own\n\n`make vm-figures`, %s, %d rounds, %d cuts that only the bound of the watchdog proves. Three QEMU machines\n",
		time.Now().UTC().Format(time.DateOnly), rounds, cuts)
	b.WriteString("under TCG on one computer, `timing: {profile: cautious, drain: 2s}`: safety is shown here, speed is not.\n\n")
	if failed {
		b.WriteString("**A story failed in this run: see its log.**\n\n")
	}
	b.WriteString("| story | what | times | least | median | most |\n|---|---|---|---|---|---|\n")
	var keys []figure
	by := map[figure][]time.Duration{}
	for _, f := range figures {
		k := figure{story: f.story, what: f.what}
		if by[k] == nil {
			keys = append(keys, k)
		}
		by[k] = append(by[k], f.d)
	}
	for _, k := range keys {
		d := by[k]
		slices.Sort(d)
		fmt.Fprintf(&b, "| %s | %s | %d | %.2f s | %.2f s | %.2f s |\n", k.story, k.what, len(d), d[0].Seconds(), d[len(d)/2].Seconds(), d[len(d)-1].Seconds())
	}
	b.WriteString("\n\"From its death to the proof\" is the distance from the moment at which the harness clock had the machine dead for certain\nto the earliest moment at which the proof can have been given: it must never be below zero.\n")
	return b.String()
}
