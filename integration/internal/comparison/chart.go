package comparison

import (
	"fmt"
	"html"
	"math"
	"strings"

	"github.com/picket-ha/picket/integration/harness"
)

// The dimensions of the chart, in pixels.
const (
	chartWidth = 880
	margin     = 16
	plotLeft   = 290
	plotWidth  = 470 // leaves room for the figures after the longest bar
	plotTop    = 62
	rowHeight  = 21
	barHeight  = 14
)

// barColors remain distinguishable with the common kinds of color blindness.
var barColors = map[string]string{Picket: "#0072b2", Keepalived: "#e69f00", Pacemaker: "#999999"}

const leaderColor = "#56b4e9"

// chartRow is a bar, or a heading if it has no color.
type chartRow struct {
	label, color string
	outage       harness.Distribution
}

func (rs Results) chartRows() []chartRow {
	var rows []chartRow
	for i, heading := range []string{"Without a fence device", "With a simulated BMC"} {
		var bars []chartRow
		for _, r := range rs.measured() {
			if r.BMC != (i == 1) {
				continue
			}
			label := r.label()
			if r.FreezeOverlap {
				label += " *"
			}
			bars = append(bars, chartRow{label, barColors[r.Product], r.distribution(PowerCut)})
			if d := r.distribution(LeaderPowerCut); d.N > 0 {
				bars = append(bars, chartRow{label + ", leader fails", leaderColor, d})
			}
		}
		if len(bars) > 0 {
			rows = append(append(rows, chartRow{label: heading}), bars...)
		}
	}
	return rows
}

// SVG returns a bar chart of the outages after a power cut. It has a background of its own, so that it is
// legible on a dark page too.
func (rs Results) SVG() string {
	const title = "Outage of a virtual IP after a power cut"
	rows, seconds := rs.chartRows(), 1.0
	for _, r := range rows {
		seconds = max(seconds, math.Ceil(r.outage.P95/1000))
	}
	x := func(ms float64) float64 { return plotLeft + plotWidth*ms/1000/seconds }
	bottom := plotTop + len(rows)*rowHeight + 4

	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	text := func(x float64, y int, attributes, s string) {
		line(`<text x="%.1f" y="%d" %s>%s</text>`, x, y, attributes, html.EscapeString(s))
	}
	line(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img" `+
		`font-family="sans-serif" font-size="13" fill="#222">`, chartWidth, bottom+54)
	line(`<title>%s</title><rect width="100%%" height="100%%" fill="#fff"/>`, title)
	text(margin, 26, `font-size="17" font-weight="bold"`, title)
	text(margin, 46, `fill="#555"`, "A bar shows the median, and its line extends to the 95th percentile. Shorter is better.")
	for s := 0.0; s <= seconds; s += math.Ceil(seconds / 10) {
		line(`<path d="M%.1f %dV%d" stroke="#e4e4e4"/>`, x(1000*s), plotTop+rowHeight, bottom)
		text(x(1000*s), bottom+16, `text-anchor="middle" fill="#555"`, fmt.Sprintf("%g s", s))
	}
	for i, r := range rows {
		middle := plotTop + i*rowHeight + rowHeight/2
		if r.color == "" {
			text(margin, middle+6, `font-weight="bold"`, r.label)
			continue
		}
		median, p95 := x(r.outage.Median), x(r.outage.P95)
		text(2*margin, middle+4, `text-anchor="start"`, r.label)
		line(`<rect x="%d" y="%d" width="%.1f" height="%d" fill="%s"/>`, plotLeft, middle-barHeight/2, median-plotLeft, barHeight, r.color)
		line(`<path d="M%.1f %dH%.1fm0 -4v8" stroke="#222" fill="none"/>`, median, middle, p95)
		text(p95+6, middle+4, `font-size="12"`, formatOutage(r.outage)+" ms")
	}
	text(margin, bottom+42, `fill="#555"`, "* Two nodes answered for the address when the cluster software on the active node was frozen.")
	line("</svg>")
	return b.String()
}
