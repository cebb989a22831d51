package comparison

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
)

func exampleResults() Results {
	peer, absent := Setup{Keepalived, Defaults, false}, Setup{Pacemaker, Defaults, true}
	return Results{
		{Setup: Setup{Picket, "default", false}, Peers: []Setup{peer, absent}, FreezeTested: true,
			Outages: map[Event][]float64{PowerCut: {3000, 1500, 1400}, LeaderPowerCut: {2000, 5000, 2100}, Switchover: {6}}},
		{Setup: Setup{Picket, "fast", false}, Outages: map[Event][]float64{PowerCut: {1500}}},
		{Setup: Setup{Picket, "fastest", false}, Outages: map[Event][]float64{PowerCut: {750}}, Failed: "no node answers\nlogs"},
		{Setup: peer, Overlaps: 1, FreezeTested: true, FreezeOverlap: true,
			Outages: map[Event][]float64{PowerCut: {3000, 4000, 2900}, Switchover: {600}}},
		{Setup: absent, Skipped: "corosync is not installed"},
	}
}

func TestMarkdown(t *testing.T) {
	got := exampleResults().Markdown()
	for _, want := range []string{
		"| picket default | No | 1,500 (3,000) | 2,100 (5,000) | 6.0 (6.0) | 0 of 7 | No |",
		"| picket fast | No | 1,500 (1,500) | - | - | 0 of 1 | - |",
		"| 1 of 4 | Yes |",
		"| default | No | keepalived defaults | 0.50 (0.75) | 0.70 (1.25) | 0.01 (0.01) |\n\n",
		"in the same run | Met | **Missed** at the 95th percentile |",
		"| fast | 1.5 s | **Missed** | Not measured |",
		"| fastest | 1 s | **Failed** | **Failed** |",
		"**Skipped:** Pacemaker defaults with BMC: corosync is not installed.",
		"**Failed:** picket fastest without BMC: no node answers.",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from:\n%s", want, got)
		}
	}
	if got := exampleResults()[:1].Markdown(); !strings.Contains(got, "in the same run | Not measured | Not measured |") {
		t.Errorf("a target has a verdict although its peer was not measured:\n%s", got)
	}
}

// TestSVG checks that the chart is well-formed, and that its bars are proportional to the medians.
func TestSVG(t *testing.T) {
	var chart struct {
		Rects []struct {
			Width string `xml:"width,attr"`
		} `xml:"rect"`
	}
	if err := xml.Unmarshal([]byte(exampleResults().SVG()), &chart); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range chart.Rects {
		got = append(got, r.Width)
	}
	if want := []string{"100%", "141.0", "197.4", "141.0", "70.5", "282.0"}; !slices.Equal(got, want) {
		t.Errorf("widths = %v, want %v", got, want)
	}
}
