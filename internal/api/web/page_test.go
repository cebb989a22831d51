//go:build integration && slow

package web

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/wait"
)

// serveLocal serves a cluster as "picket web" does, until stop is called.
func serveLocal(t testing.TB, s *fakeCluster) (address string, stop func()) {
	t.Helper()
	ctx, stop := context.WithCancel(wait.Context(t, 10*browserTimeout))
	address, serve, err := ListenLocal(ctx, s.newControlServer(t).ReadOnlyHandler(), 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = serve() }()
	return address, stop
}

// hostileTexts lists strings that attempt to inject markup or scripts, or to break the layout.
var hostileTexts = []string{`<img src=x onerror="window.pwned=1">`, `<script>window.pwned=1</script>`, `javascript:window.pwned=1`,
	`"><svg onload=window.pwned=1>`, `https://evil.example/x`, "a\u202egnp.exe", `{{constructor.constructor('window.pwned=1')()}}`,
	strings.Repeat("W", 200)}

// hostileCluster returns a cluster that has hostileTexts in every field that can contain external text.
func hostileCluster() *fakeCluster {
	s := degradedCluster(3, 12)
	x := &s.status
	n := 0
	next := func() string { n++; return hostileTexts[n%len(hostileTexts)] }
	x.Cluster, x.Version = next(), next()
	for i := range x.Groups {
		g := &x.Groups[i]
		g.Name, g.Owner, g.Reason.Text, g.Reason.Code = next()+g.Name, next(), next(), next()
		g.Addresses = []string{next()}
		s.Append(groupRunsEvent(time.Now().Add(-time.Hour), g.Name, next()))
		s.Append(groupEvent(time.Now().Add(-time.Minute), g.Name, reason.MonitorFailed))
		g.Resources = append(g.Resources, control.ResourceStatus{ID: next(), Kind: next(), State: "failed", Text: next()})
	}
	for i := range x.Nodes {
		d := &x.Nodes[i]
		d.Name, d.Version, d.State = next()+d.Name, next(), next()
		d.Links[0].Addr, d.Links[0].Interface, d.Fence[0].Text = next(), next(), next()
	}
	for range hostileTexts {
		x.Troubles = append(x.Troubles, control.Trouble{Groups: []string{next()}, State: next(), Text: next(), Action: next(), Code: next()})
		x.Conditions = append(x.Conditions, control.Condition{Severity: next(), Subject: next(), Text: next(), Action: next(), Code: next()})
		x.Headlines = append(x.Headlines, control.Headline{Act: next(), Text: next(), Detail: next(), Action: next(), Risky: next()})
		s.Append(control.Event{Time: time.Now(), Kind: next(), Node: next(), Text: next(), Code: next()})
	}
	x.Brief, x.Headlines[0].Cause, x.Headlines[0].Impact = nil, next(), next()
	s.fences[0].Node, s.fences[0].Text, s.fences[0].EvidenceText = next(), next(), next()
	return s
}

// openLoaded opens the page at address, and waits until it has logged in and shows the cluster.
func (c *chromium) openLoaded(address string) *tab {
	c.t.Helper()
	p := c.openTab(address)
	p.waitFor("the state is told", `[".fences", ".events .row", ".targets", ".revisions", "#timeline :is(.range, .quiet)"].every((x) => document.querySelector(x)) &&
		!document.body.innerText.includes("Loading…")`)
	return p
}

// openExpanded is like openLoaded, but also expands some of the rows.
func (c *chromium) openExpanded(address string) *tab {
	c.t.Helper()
	p := c.openLoaded(address)
	p.mustEval(`document.querySelectorAll(":is(#groups, #nodes) .fold .toggle").forEach((x) => x.click())`)
	p.waitFor("what was folded is there", `!document.querySelector(":is(#groups, #nodes) .fold:not(:has(+ .member))")`)
	p.mustEval(`document.querySelectorAll("main > section").forEach((x) => x.querySelector(".row:not(.fold) .toggle, label input")?.click())`)
	p.waitFor("what was opened is told", `document.querySelector(".explained .row") && document.querySelector(".forecast li")`)
	return p
}

func (p *tab) mustEval(js string) {
	p.t.Helper()
	if err := p.eval(js, nil); err != nil {
		p.t.Fatal(err)
	}
}

// texts returns the text of each element that matches selector, collapsed to a single line.
func (p *tab) texts(selector string) (out []string) {
	p.t.Helper()
	if err := p.eval(fmt.Sprintf(`[...document.querySelectorAll(%q)].map((x) => x.innerText.replace(/\s+/g, " ").trim())`, selector), &out); err != nil {
		p.t.Fatal(err)
	}
	return out
}

// expectTexts checks that one element matches selector for each wanted text, and that the element's text begins
// with it.
func (p *tab) expectTexts(selector string, want ...string) {
	p.t.Helper()
	if got := p.texts(selector); !slices.EqualFunc(got, want, strings.HasPrefix) {
		p.t.Errorf("%s says\n%q, want\n%q", selector, got, want)
	}
}

// checkLayout checks the page at phone and desktop widths in both color schemes. The page must fit the window,
// its column headings and words must not wrap, and its colors must follow the scheme.
func (p *tab) checkLayout(name string) {
	p.t.Helper()
	for _, width := range []int{360, 390, 1366} {
		for _, scheme := range []string{"light", "dark"} {
			p.emulate(width, 800, scheme)
			var actual int
			if err := p.eval(`document.scrollingElement.scrollWidth`, &actual); err != nil || actual > width {
				p.t.Errorf("%s: the page is %d px wide in a window of %d px (%v)", name, actual, width, err)
			}
			var wrapped []string
			const js = `[...document.querySelectorAll("section > table > thead th")].filter((x) => x.offsetHeight > 40).map((x) => x.innerText)`
			if err := p.eval(js, &wrapped); err != nil || len(wrapped) > 0 {
				p.t.Errorf("%s: the column headings %q wrap in a window of %d (%v)", name, wrapped, width, err)
			}
			if err := p.eval(brokenWordsJS, &wrapped); err != nil || len(wrapped) > 0 && name != "hostile" {
				p.t.Errorf("%s: %q are broken across lines or overflow in a window of %d (%v)", name, wrapped, width, err)
			}
			var text, back string
			_ = p.eval(`getComputedStyle(document.body).color`, &text)
			_ = p.eval(`getComputedStyle(document.body).backgroundColor`, &back)
			if dark := brightness(text) > brightness(back); dark != (scheme == "dark") {
				p.t.Errorf("%s: text color %s on background %s does not match the %s scheme", name, text, back, scheme)
			}
			p.saveScreenshot(fmt.Sprintf("%s-%d-%s", name, width, scheme))
		}
	}
}

// brokenWordsJS lists the visible words that occupy more than one line, and the sections that are wider than the page.
const brokenWordsJS = `(() => {
	const out = [...document.querySelectorAll("main > section")].filter((x) => x.scrollWidth > x.clientWidth + 1).map((x) => "section " + x.id);
	const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), range = new Range();
	for (let n; n = walker.nextNode();) {
		if (n.parentElement.closest(".unseen, thead, .chart")) continue;
		for (const m of n.data.matchAll(/\S+/g)) {
			range.setStart(n, m.index);
			range.setEnd(n, m.index + m[0].length);
			if (new Set([...range.getClientRects()].filter((r) => r.width > 0).map((r) => r.top)).size > 1) out.push(m[0]);
		}
	}
	return out })()`

// brightness returns the sum of the components of a CSS color in rgb() notation.
func brightness(rgb string) int {
	var r, g, b int
	_, _ = fmt.Sscanf(rgb, "rgb(%d, %d, %d)", &r, &g, &b)
	return r + g + b
}

// checkNoForeignRequestsOrErrors checks that the page sent requests only to the server at address, and that it
// produced no exceptions or log entries.
func (p *tab) checkNoForeignRequestsOrErrors(address string) {
	p.t.Helper()
	own, err := url.Parse(address)
	if err != nil {
		p.t.Fatal(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	requests := 0
	for _, e := range p.events {
		var params struct {
			Request struct{ URL string }
			Entry   struct{ Level, Text string }
		}
		if e.Session != p.session || json.Unmarshal(e.Params, &params) != nil {
			continue
		}
		switch e.Method {
		case "Network.requestWillBeSent":
			requests++
			if u, err := url.Parse(params.Request.URL); err != nil || u.Host != own.Host {
				p.t.Errorf("the web UI requested %s from another host", params.Request.URL)
			}
		case "Runtime.exceptionThrown", "Log.entryAdded":
			p.t.Errorf("the web UI logged an error: %s", e.Params)
		}
	}
	if requests < 10 {
		p.t.Errorf("only %d requests were recorded, so the check is probably broken", requests)
	}
}

// TestPage checks the page in a browser with 3 and 100 groups, at phone and desktop widths, and in light and
// dark mode. The page must not contact any other server, and must never interpret external text as markup.
func TestPage(t *testing.T) {
	c, shadow := startChromium(t, t.TempDir()), healthyCluster(3, 3)
	shadow.status.Shadow = true
	for name, s := range map[string]*fakeCluster{"well": shadow, "down": degradedCluster(3, 3), "many": degradedCluster(16, 100), "hostile": hostileCluster()} {
		address, stop := serveLocal(t, s)
		p := c.openExpanded(address)
		p.checkLayout(name)
		var result struct {
			Pwned, Foreign int
			Address, Said  string
		}
		err := p.eval(`({pwned: window.pwned || 0, address: location.href, said: document.body.innerText,
			foreign: document.querySelectorAll("#page :is(img, script, svg, iframe, object, embed, style, link, a:not([href^='#']))").length})`, &result)
		if err != nil {
			t.Fatal(err)
		}
		if result.Pwned != 0 || result.Foreign != 0 {
			t.Errorf("%s: text was interpreted as markup: %d injected elements, script ran: %v", name, result.Foreign, result.Pwned == 1)
		}
		if strings.Contains(result.Address, "#") {
			t.Errorf("%s: the token was not removed from the URL: %s", name, result.Address)
		}
		if name == "well" && !strings.Contains(result.Said, "shadow mode") {
			t.Errorf("the web UI of a shadow cluster does not mention shadow mode: %s", result.Said)
		}
		if name == "hostile" && !strings.Contains(result.Said, hostileTexts[1]) {
			t.Errorf("hostile text is not displayed verbatim: %s", result.Said)
		}
		p.checkNoForeignRequestsOrErrors(address)
		p.send("Page.close", nil, nil)
		stop()
	}
}

// TestPageUpdatesLive checks that the page shows changes without being reloaded, keeps expanded rows open, and
// reports when its node stops responding.
func TestPageUpdatesLive(t *testing.T) {
	c := startChromium(t, t.TempDir())
	s := healthyCluster(3, 100)
	address, stop := serveLocal(t, s)
	p := c.openExpanded(address)
	s.update(func(x *control.Status) {
		x.State = control.StateDegraded
		x.Groups[99].State = "failed"
		x.Headlines = []control.Headline{{Act: control.ActNow, Text: "customer-100 is DOWN", Detail: "port 80 is in use", Action: "end who uses it"}}
	}, "customer-100 failed on node1")
	p.waitFor("the trouble is the headline", `document.querySelector("h1").innerText.includes("customer-100 is DOWN")`)
	p.waitFor("its remedy is told", `document.querySelector(".todo").innerText.includes("end who uses it")`)
	p.waitFor("the group comes first", `document.querySelector("#groups .summary").innerText.includes("customer-100")`)
	p.waitFor("the event is told", `document.querySelector(".events .row").innerText.includes("customer-100 failed on node1")`)
	p.waitFor("the title tells it, too", `document.title.includes("customer-100 is DOWN")`)
	p.waitFor("what was opened is open", `document.querySelector("#groups .fold.open ~ .member.open .explained")`)
	p.waitFor("a group is found", `(() => { const i = document.querySelector("#groups input"); i.value = "customer-42"; i.dispatchEvent(new Event("input"));
		return document.querySelectorAll("#groups > table > .row").length === 1 })()`)
	stop()
	p.waitFor("the silence is told", `document.querySelector(".silent")?.innerText.includes("node1 is not responding")`)
	p.waitFor("the time since the last response is unknown", `document.querySelector(".bar > .up + .unknown:last-child")`)
	p.saveScreenshot("silent")
}
