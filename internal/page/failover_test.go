package page

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// A failback, a failover and its end: each has a preview that changes nothing, needs the token of the form, and ends only what it names.
func TestFailbackByButton(t *testing.T) {
	type step struct {
		preview, match, button string
		previewSays            []string
		answer                 string
		pageSays               []string
	}
	const byHand, waits = "Failed over by hand", "Waiting for a failback"
	simulated := func(k state.EventKind) string { return fmt.Sprint("simulated: ", k) }
	failover := step{
		"Preview the failover", "s00001.example.org", "Fail over",
		[]string{"Clients then get " + standby, "rota failover s00001.example.org --reason", simulated(state.EventOverride)},
		standby,
		[]string{byHand, "Somebody has manually failed over from the main endpoints", "Not in the answer: drained by rota failover", "!Bring it back"},
	}
	end := func(answer string, previewSays string, pageSays ...string) step {
		return step{"Preview the end of the failover", "", "End the failover", []string{previewSays, "--back", simulated(state.EventLift)}, answer, append(pageSays, "!"+byHand)}
	}
	failback := func(answer string, previewSays string, pageSays ...string) step {
		return step{"Preview the failback", "", "Fail back", []string{previewSays, "rota failback s00001.example.org", simulated(state.EventFailback)}, answer, pageSays}
	}
	recovered := []rota.Status{rota.Down, rota.Up}
	for _, c := range []struct {
		what     string
		verdicts []rota.Status
		steps    []step
	}{
		{"there and back", nil, []step{failover, end(active, "Clients then get "+active, "!"+waits)}},
		{"a failback", recovered, []step{failback(active, "fails back now", "!"+waits)}},
		{"a failback before the repair", []rota.Status{rota.Down}, []step{failback(standby, "as soon as a better priority is up")}},
		{"the end of a failover is no failback", recovered, []step{failover, end(standby, "only after a failback", waits), failback(active, "fails back now")}},
		{"a site of which one service has no standby", nil, []step{
			{"Preview the failover", "site:" + words, "Fail over", []string{"rota will not fail over s00000.example.org", "--partial"}, standby, []string{byHand}},
			end(active, "rota failover 'site:"),
		}},
	} {
		t.Run(c.what, func(t *testing.T) {
			src, h := siteWithStandby(t, c.verdicts)
			for _, s := range c.steps {
				form, before := formWith(t, ask(h, http.MethodGet, standbyPath, nil).Body.String(), s.preview), src.State()
				if s.match != "" {
					form.Set("match", s.match)
					form.Set("why", words)
				}
				preview := ask(h, http.MethodPost, standbyPath, form).Body.String()
				statustest.Mentions(t, textOf(preview), s.previewSays...)
				form = formWith(t, preview, s.button)
				if strings.Contains(preview, `name="partial"`) {
					if w := ask(h, http.MethodPost, standbyPath, form); w.Code != http.StatusConflict {
						t.Errorf("%s without the checkbox: %d", s.button, w.Code)
					}
					form.Set("partial", "1")
				}
				token := form.Get("form")
				form.Set("form", "x")
				if w := ask(h, http.MethodPost, standbyPath, form); w.Code != http.StatusForbidden || src.State() != before {
					t.Fatalf("%s without the token of the form: %d; the state has changed: %v", s.button, w.Code, src.State() != before)
				}
				form.Set("form", token)
				w := ask(h, http.MethodPost, standbyPath, form)
				if got := fmt.Sprint(src.State().Records("s00001.example.org.").Addresses()); w.Code != http.StatusSeeOther || got != "["+s.answer+"]" {
					t.Fatalf("%s: %d; clients get %s, want %s", s.button, w.Code, got, s.answer)
				}
				statustest.Mentions(t, textOf(ask(h, http.MethodGet, standbyPath, nil).Body.String()), s.pageSays...)
			}
		})
	}
}

func TestRefusedFailover(t *testing.T) {
	src, h := siteWithStandby(t, nil)
	token, before := formToken.FindStringSubmatch(ask(h, http.MethodGet, standbyPath, nil).Body.String())[1:], src.State()
	for _, c := range []struct{ do, match, why, want string }{
		{"preview-failover", "s00000.example.org", "x", "no standby is up"},
		{"failover", "s00000.example.org", "x", "no standby is up"},
		{"failover", "s00001.example.org", " ", "say why"},
		{"failover", "s00001.example.org", strings.Repeat("x", 201), "reason is too long"},
		{"failover", "", "x", ""},
		{"end-failover", strings.Repeat("x", 301), "", "match is too long"},
	} {
		w := ask(h, http.MethodPost, standbyPath, url.Values{"form": token, "do": {c.do}, "match": {c.match}, "why": {c.why}})
		if w.Code/100 != 4 || !strings.Contains(w.Body.String(), c.want) || src.State() != before {
			t.Errorf("%s of %.20q: %d, want a refusal with %q", c.do, c.match, w.Code, c.want)
		}
	}
}

// Who may only read sees what holds the clients, and the command that ends it.
func TestFailoverForReaders(t *testing.T) {
	src, h := siteWithStandby(t, []rota.Status{rota.Down, rota.Up}, func(o *api.Options) { o.Admission = auth.Admission{AnonymousRead: true} })
	before, page := src.State(), ask(h, http.MethodGet, standbyPath, nil).Body.String()
	statustest.Mentions(t, textOf(page), "a failback is waiting", "Waiting for a failback", "Not in the answer: priority 1 can serve again", "!Preview the")
	statustest.Mentions(t, textOf(page), "!What is wrong", "are up again", "Clients get "+standby)
	for _, do := range []string{"preview-failover", "failover", "preview-end-failover", "end-failover", "preview-failback", "failback"} {
		if w := ask(h, http.MethodPost, standbyPath, url.Values{"do": {do}, "match": {"s00001.example.org"}, "why": {"x"}}); w.Code != http.StatusUnauthorized || src.State() != before {
			t.Errorf("%s without a token: %d", do, w.Code)
		}
	}
}

func TestNoFailbackIsOfferedBesideTwoPrimaries(t *testing.T) {
	for _, unexpected := range [][]string{nil, {active}} {
		x := status.ServiceView{FailedOverTo: 2, Unexpected: unexpected}
		p := &service{Failover: newFailover(&status.ServiceDetail{Service: x}, nil)}
		var page strings.Builder
		if err := situation(&frame{Operates: true}, p).Render(t.Context(), &page); err != nil {
			t.Fatal(err)
		}
		if offers := strings.Contains(page.String(), "Preview the failback"); offers != (unexpected == nil) {
			t.Errorf("with the further primaries %v:\n%s", unexpected, &page)
		}
	}
}
