package send

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/hooksim"
	"github.com/picket-ha/picket/integration/smtptest"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

// receiverPaths maps each webhook format to the path of its simulated receiver.
var receiverPaths = map[string]string{"": hooksim.Picket, state.HookSlack: hooksim.Slack, state.HookTeams: hooksim.Teams,
	state.HookPagerDuty: hooksim.PagerDuty, state.HookAlertmanager: hooksim.Alertmanager, state.HookNtfy: hooksim.Ntfy}

// markupText contains sequences that have a special meaning for at least one receiver.
const markupText = `<!channel> & <@U1> *a* [b](http://c) :x: =?UTF-8?B?eA==?= &lt; "größer"`

const webUIURL = "https://192.0.2.1:6942/?a=1&b=2"

func webhookTarget(t *testing.T, format, url string) *state.AlertTarget {
	t.Helper()
	w := &state.AlertWebhook{URL: url, Format: format}
	if format == state.HookPagerDuty {
		w.RoutingKeyFile = writeSecret(t, hooksim.RoutingKey)
	}
	return &state.AlertTarget{ID: "x", Webhook: w}
}

// firingAndResolved returns the notifications for n simultaneous problems and for their resolution.
func firingAndResolved(target *state.AlertTarget, at time.Time, n int, text string) (begin, end compose.Notification) {
	conf := state.Config{Cluster: "prod"}
	open, over := state.State{Config: conf}, state.State{Config: conf}
	first := state.AlertMessage{ID: 7, Thread: 7, At: at.UnixMilli()}
	last := state.AlertMessage{ID: 9, Thread: 7, At: at.UnixMilli(), IsAllClear: true,
		Deliveries: []state.AlertDelivery{{Target: target.ID, Closes: []state.AlertIncident{{Thread: 7, Severity: reason.Critical}}}}}
	for k := range n {
		i := state.AlertItem{Kind: state.AlertProblem, Code: reason.DiskFull, Severity: reason.Critical, Text: text, Action: text, Subject: fmt.Sprintf("n%02d", k)}
		if k > 0 { // Vary the texts, because similar items would be merged.
			i.Text, i.Action = fmt.Sprintf("t%d %s", k, text), fmt.Sprintf("a%d %s", k, text)
		}
		key := "DISK_FULL " + i.Subject
		open.Alerts.Topics = append(open.Alerts.Topics, state.AlertTopic{Key: key, Thread: 7, Item: i})
		over.Alerts.Topics = append(over.Alerts.Topics, state.AlertTopic{Key: key, Over: last.At, Item: i})
		first.Items = append(first.Items, i)
		i.Kind, i.Action = state.AlertResolved, ""
		last.Items = append(last.Items, i)
	}
	return compose.NewNotification(&open, &first, target, "node2", "u1"), compose.NewNotification(&over, &last, target, "node3", "u1")
}

// TestFormats checks that each receiver accepts an alert and its resolution, shows the text verbatim, and gets
// the link. The resolution must close the incident and must not be urgent.
func TestFormats(t *testing.T) {
	urgency := map[string][2]string{state.HookTeams: {"attention", "good"}, state.HookNtfy: {"5", "2"}}
	for format, path := range receiverPaths {
		t.Run(format, func(t *testing.T) {
			var sim hooksim.Server
			srv := httptest.NewServer(&sim)
			defer srv.Close()
			s, target := &Sender{Now: time.Now, Page: webUIURL}, webhookTarget(t, format, srv.URL+path)
			begin, end := firingAndResolved(target, time.Now(), 1, markupText)
			if err := errors.Join(s.Send(t.Context(), target, begin), s.Send(t.Context(), target, end)); err != nil {
				t.Fatal(err)
			}
			got := sim.Notifications(path)
			if len(got) != 2 || got[0].Title != begin.Title() || !strings.Contains(got[0].Text, markupText) || got[0].Link != webUIURL {
				t.Fatalf("%+v", got)
			}
			if keeps := format == "" || target.TracksOpenIncidents(); got[0].OpensIncident != keeps || got[1].Firing || got[1].Key != got[0].Key {
				t.Errorf("%+v", got)
			}
			if want, ok := urgency[format]; ok && want != [2]string{got[0].Urgency, got[1].Urgency} {
				t.Errorf("%+v", got)
			}
			target.Link = "https://picket.example.org/"
			if err := s.Send(t.Context(), target, begin); err != nil || sim.Notifications(path)[2].Link != target.Link {
				t.Errorf("the notification lacks the link from the cluster configuration: error %v, notifications %+v", err, sim.Notifications(path))
			}
		})
	}
}

// TestLongestMessage checks that every receiver accepts the longest message that the log can hold, however its
// characters are escaped.
func TestLongestMessage(t *testing.T) {
	var sim hooksim.Server
	srv := httptest.NewServer(&sim)
	defer srv.Close()
	for format, path := range receiverPaths {
		for _, fill := range []string{"a", "&", "<", `"`, "ü", "😀", "a&"} {
			target := webhookTarget(t, format, srv.URL+path)
			l, _ := firingAndResolved(target, time.Now(), state.MaxAlertItems, strings.Repeat(fill, state.MaxReason/len(fill)))
			if err := (&Sender{Now: time.Now}).Send(t.Context(), target, l); err != nil {
				t.Errorf("%s with %s: %v", format, fill, err)
			}
		}
	}
	if got := sim.Notifications(hooksim.Slack)[0].Text; !strings.HasSuffix(got, truncationNotice) {
		t.Errorf("the message does not end with the truncation notice: %s", got)
	}
}

// TestFormatMismatch checks that the simulated services reject picket's own JSON format. Otherwise, the other
// tests would prove nothing.
func TestFormatMismatch(t *testing.T) {
	srv := httptest.NewServer(new(hooksim.Server))
	defer srv.Close()
	for _, format := range state.HookFormats {
		err := newSender(t).Send(t.Context(), webhookTarget(t, "", srv.URL+receiverPaths[format]), hostileNotification(t))
		if err == nil || format == state.HookAlertmanager && !strings.HasSuffix(err.Error(), "add 'format: alertmanager' to the webhook") {
			t.Errorf("%s: %v", format, err)
		}
	}
}

// TestRefusals checks that a failure includes the receiver's response and requested delay, but no secret that
// the receiver echoes.
func TestRefusals(t *testing.T) {
	const then = "Tue, 14 Nov 2023 22:13:20 GMT" // the time on the sender's clock
	for _, c := range []struct {
		name, format string
		code         int
		header       http.Header
		body, want   string
		wait         time.Duration
		refused      bool
	}{
		{"words", "", 410, nil, "channel_is_archived\n", "the server returned 410 Gone: channel_is_archived", 0, true},
		{"secrets", state.HookPagerDuty, 400, nil, "URL TOKEN " + hooksim.RoutingKey + " " + canary + "/x", ": /***?sig=*** *** *** ***", 0, true},
		{"page", "", 502, http.Header{"Content-Type": {"text/html"}}, "<html><head><style>p{}</style></head><h1>No\x1b way</h1>", ": No? way", 0, false},
		{"connector", state.HookTeams, 200, nil, "Microsoft Teams endpoint returned HTTP error 429", "HTTP error 429", 0, true},
		{"seconds", "", 429, http.Header{"Retry-After": {"120"}}, "", "requested a delay of 2m0s", 2 * time.Minute, false},
		{"date", "", 503, http.Header{"Retry-After": {"Tue, 14 Nov 2023 22:16:20 GMT"}, "Date": nil}, "", "delay of 3m0s", 3 * time.Minute, false},
		{"its clock", "", 503, http.Header{"Retry-After": {then}, "Date": {"Tue, 14 Nov 2023 22:12:20 GMT"}}, "", "1m0s", time.Minute, false},
		{"past", "", 429, http.Header{"Retry-After": {"Tue, 14 Nov 2000 22:13:20 GMT"}}, "", "429", 0, false},
		{"for ever", "", 429, http.Header{"Retry-After": {"99999999999999999999999"}}, "", "1h0m0s", time.Hour, false},
		{"far date", "", 429, http.Header{"Retry-After": {"Fri, 31 Dec 9999 23:59:59 GMT"}}, "", "1h0m0s", time.Hour, false},
		{"nonsense", "", 429, http.Header{"Retry-After": {"-5"}}, "", "429", 0, false},
	} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for name, value := range c.header {
				w.Header()[name] = value
			}
			w.WriteHeader(c.code)
			fmt.Fprint(w, strings.NewReplacer("URL", r.URL.String(), "TOKEN", strings.Fields(r.Header.Get("Authorization"))[1]).Replace(c.body))
		}))
		target := webhookTarget(t, c.format, "")
		target.Webhook.URLFile, target.Webhook.HeaderFile = writeSecret(t, srv.URL+"/secret-topic?sig="+canary+"%2Fx"), writeSecret(t, "Authorization: Bearer tk_1")
		l, _ := firingAndResolved(target, time.Now(), 1, "full")
		var f *Failure
		err := newSender(t).Send(t.Context(), target, l)
		if !errors.As(err, &f) || !strings.Contains(f.Why, c.want) || f.Wait != c.wait || f.Refused != c.refused {
			t.Errorf("%s: %#v", c.name, err)
		}
		srv.Close()
	}
}

// TestCheckTargets checks that problems with a webhook's files are found without sending a request or revealing
// the files' contents.
func TestCheckTargets(t *testing.T) {
	for want, w := range map[string]state.AlertWebhook{
		"":                                      {URLFile: writeSecret(t, "https://hooks.slack.com/services/"+canary), Format: state.HookSlack},
		"add 'format: slack'":                   {URLFile: writeSecret(t, "https://hooks.slack.com/services/"+canary)},
		"does not contain an HTTP or HTTPS URL": {URLFile: writeSecret(t, canary)},
		"cannot be opened":                      {URLFile: "/nowhere"},
		"contains 11 characters":                {URL: "http://127.0.0.1/v2/enqueue", Format: state.HookPagerDuty, RoutingKeyFile: writeSecret(t, canary)},
	} {
		got := newSender(t).CheckTargets(t.Context(), []state.AlertTarget{{ID: "x", Webhook: &w}})["x"]
		if !strings.Contains(got, want) || (got == "") != (want == "") || strings.Contains(got, canary) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// TestStrictRelay checks that a relay that requires fully qualified names gets one if the machine has one.
// Otherwise the greeting must be an address literal, and both CheckTargets and a refused mail must advise the
// operator to configure a sender.
func TestStrictRelay(t *testing.T) {
	for _, c := range []struct{ host, canonical, from, greeting, sender string }{
		{"node2.example.org", "", "", "node2.example.org", "picket@node2.example.org"},
		{"node2", "node2.example.org.", "", "node2.example.org", "picket@node2.example.org"},
		{"node2", "", "ha@example.org", "[127.0.0.1]", "ha@example.org"},
		{"node2", "node2.", "", "", ""},
		{"node2", "localhost.localdomain.", "", "", ""},
		{"node2", "hangs", "", "", ""},
	} {
		relay := smtptest.Server{Strict: true}
		target := state.AlertTarget{ID: "x", Link: webUIURL, Mail: &state.AlertMail{To: "ann@example.org", From: c.from, Server: startSMTPServer(t, &relay), TLS: state.MailTLSNone}}
		s := newSender(t)
		s.Host, s.Canonical = c.host, func(ctx context.Context, _ string) (string, error) {
			if _, bounded := ctx.Deadline(); c.canonical == "hangs" && bounded {
				return "", context.DeadlineExceeded
			}
			return c.canonical, nil
		}
		warning := s.CheckTargets(context.Background(), []state.AlertTarget{target})["x"]
		err := s.Send(t.Context(), &target, hostileNotification(t))
		if c.sender == "" {
			if warning != noFQDNWarning || err == nil || !strings.Contains(err.Error(), "the sender picket@node2 is not") || !strings.HasSuffix(err.Error(), noFQDNWarning) {
				t.Errorf("%+v: %q, %v", c, warning, err)
			}
			continue
		}
		got := relay.Messages()
		if err != nil || warning != "" || got[0].Greeting != c.greeting || got[0].From != c.sender || !strings.Contains(got[0].Data, "\nWeb UI: https://192.0.2.1:6942/") {
			t.Errorf("%+v: %q, %v, %+v", c, warning, err, got)
		}
	}
}

// TestRedirects checks that an error about a redirect reveals at most the host of the new URL, even if that URL
// cannot be parsed.
func TestRedirects(t *testing.T) {
	for location, want := range map[string]string{
		"https://example.org/" + canary:    "configure the new URL at https://example.org",
		"https://example.org/%zz" + canary: "does not follow redirects",
	} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", location)
			w.WriteHeader(http.StatusTemporaryRedirect)
		}))
		err := newSender(t).Send(t.Context(), webhookTarget(t, "", srv.URL), hostileNotification(t))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), canary) {
			t.Errorf("%s: %v", location, err)
		}
		srv.Close()
	}
}

// recordingTransport accepts every request and keeps the headers of the last one.
type recordingTransport struct{ header http.Header }

func (k *recordingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	k.header = r.Header
	return httptest.NewRecorder().Result(), nil
}

// TestPlaintextHeader checks that a webhook with a secret header over plain HTTP, which older versions
// accepted, still gets its alerts, and that CheckTargets warns about it.
func TestPlaintextHeader(t *testing.T) {
	for _, w := range []state.AlertWebhook{
		{URL: "http://192.0.2.1/hook", HeaderFile: writeSecret(t, "Authorization: Bearer "+canary)},
		{URLFile: writeSecret(t, "http://picket:"+canary+"@192.0.2.1/hook")},
	} {
		s, k, target := newSender(t), &recordingTransport{}, state.AlertTarget{ID: "x", Webhook: &w}
		s.Transport = k
		if err := s.Send(t.Context(), &target, hostileNotification(t)); err != nil || k.header.Get("Authorization") == "" {
			t.Errorf("%v, %v", err, k.header)
		}
		if got := s.CheckTargets(t.Context(), []state.AlertTarget{target})["x"]; got != state.PlaintextHeaderWarning {
			t.Errorf("%q", got)
		}
	}
}
