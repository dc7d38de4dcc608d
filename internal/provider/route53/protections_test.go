package route53

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

const (
	pathOfGuardrails  = "/hostedzone/Z1"
	pathOfProtections = "/hostedzone/Z1/rrsetprotection"

	main4, standby4, main6 = publishtest.IP1, publishtest.IP2, "2001:db8::1"
)

// showProtections answers GetHostedZone, or ListResourceRecordSetProtections with one protection on each page.
func (f *fakeRoute53) showProtections(w http.ResponseWriter, r *http.Request, path string) {
	f.questions++
	if slices.Contains(f.denied, path) {
		f.refuse(w, 403, "AccessDenied", "not authorized")
		return
	}
	if path == pathOfGuardrails {
		features := ""
		if f.guardrail != "" {
			features = `<Features><ChangeGuardrails>` +
				`<ChangeGuardrail><Name>NS_FORMAT_CHECK</Name><Status>ENABLED</Status></ChangeGuardrail>` +
				`<ChangeGuardrail><Name>ACTIVE_RECORD_CHECK</Name><Status>` + f.guardrail + `</Status></ChangeGuardrail>` +
				`</ChangeGuardrails></Features>`
		}
		f.answer(w, `<GetHostedZoneResponse><HostedZone><Id>/hostedzone/Z1</Id><Name>example.test.</Name>`+features+
			`</HostedZone></GetHostedZoneResponse>`)
		return
	}
	keys := slices.Sorted(maps.Keys(f.protected))
	page, _ := strconv.Atoi(r.FormValue("nexttoken"))
	body := ""
	if page < len(keys) {
		name, kind, _ := strings.Cut(keys[page], " ")
		body = fmt.Sprintf(`<ResourceRecordSetProtections><ResourceRecordSetProtection><RecordName>%s</RecordName>`+
			`<RecordType>%s</RecordType></ResourceRecordSetProtection></ResourceRecordSetProtections>`, name, kind)
	}
	if page+1 < len(keys) {
		body += fmt.Sprintf(`<NextToken>%d</NextToken>`, page+1)
	}
	f.answer(w, `<ListResourceRecordSetProtectionsResponse>`+body+`</ListResourceRecordSetProtectionsResponse>`)
}

func (f *fakeRoute53) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// takeQuestions returns the number of requests for protections since its last call.
func (f *fakeRoute53) takeQuestions() (n int) {
	f.locked(func() { n, f.questions = f.questions, 0 })
	return n
}

func TestProtectionsAreKnownBeforeTheFailover(t *testing.T) {
	both := []string{pathOfGuardrails, pathOfProtections}
	for name, c := range map[string]struct {
		protected []string
		guardrail string
		denied    []string
		want      string
	}{
		"nothing":                       {},
		"the guardrail is off":          {guardrail: "DISABLED"},
		"the guardrail":                 {guardrail: "ENABLED", want: "ACTIVE_RECORD_CHECK"},
		"a protection on a later page":  {protected: []string{"a.example.test. MX", app + " A"}, want: "protects its A records"},
		"a reserved CNAME":              {protected: []string{app + " CNAME"}, want: "protects its CNAME records"},
		"protections of other records":  {protected: []string{"a.example.test. A", app + " CAA"}},
		"no right to ask":               {protected: []string{app + " A"}, guardrail: "ENABLED", denied: both},
		"no right to list protections":  {guardrail: "ENABLED", denied: both[1:], want: "ACTIVE_RECORD_CHECK"},
		"no right to get the guardrail": {protected: []string{app + " A"}, denied: both[:1], want: "protects"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeRoute53(t).(*fakeRoute53)
				f.Edit("", []string{app + " 30 IN A " + main4}, nil)
				f.guardrail, f.denied, f.protected = c.guardrail, c.denied, map[string]string{}
				for _, key := range c.protected {
					f.protected[key] = ""
				}
				w := publishtest.NewestState(t, publishtest.WithFallback(publishtest.Service(app, main4))).Up(main4)
				p := providertest.Run(t, providertest.DefaultOptions(w, f.Backend(t)), 1)
				time.Sleep(5 * time.Minute)
				z := p.Status().Zones[0]
				foreseen := z.Foreseen[publishtest.AppName]
				if (foreseen != nil) != (c.want != "") || !strings.Contains(fmt.Sprint(foreseen), c.want) {
					t.Errorf("rota foresees %v, want %q", foreseen, c.want)
				}
				if len(z.Reasons)+len(z.Notes) > 0 {
					t.Errorf("the status has %v and %q", z.Reasons, z.Notes)
				}
				plan, err := p.Plan(t.Context())
				if notTried := plan.Zones[0].ProtectionsNotTried; err != nil || (notTried != nil) != (c.denied != nil) {
					t.Errorf("not tried: %v, %v", notTried, err)
				}

				atFirst := f.takeQuestions()
				time.Sleep(3 * time.Hour)
				if later := f.takeQuestions(); later != 3*atFirst {
					t.Errorf("%d requests at first, and %d in three hours", atFirst, later)
				}

				f.locked(func() { f.protected, f.guardrail = nil, "" })
				time.Sleep(65 * time.Minute)
				if foreseen := p.Status().Zones[0].Foreseen[publishtest.AppName]; foreseen != nil {
					t.Errorf("an hour after the end of the protection, rota foresees %v", foreseen)
				}
			})
		})
	}
}

func TestFailoverDoesNotAskForProtections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRoute53(t).(*fakeRoute53)
		w := publishtest.NewestState(t, publishtest.Service(app, main4, standby4)).Up(main4, standby4)
		providertest.Run(t, providertest.DefaultOptions(w, f.Backend(t)), 1)
		time.Sleep(10 * time.Second)
		w.Down(main4)
		time.Sleep(5 * time.Second)
		if questions := f.takeQuestions(); f.routes() != "A[] .2" || questions > 0 {
			t.Errorf("the name has %q after %d requests for protections", f.routes(), questions)
		}
	})
}

func TestTransientErrorKeepsTheWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeRoute53(t).(*fakeRoute53)
		f.guardrail, f.protected = "ENABLED", map[string]string{app + " A": ""}
		d := f.Backend(t).(*rest.Backend).Driver.(*driver)
		ask := func() provider.Protections {
			return d.Protections(provider.WithPurpose(t.Context(), provider.PurposeRoutine), "example.test.")
		}
		ask()
		f.trouble = [3]string{"503", "ServiceUnavailable", "later"}
		time.Sleep(protectionsEvery)
		if got := ask(); len(got.NoChange) != 1 || got.NoDeletion == nil || got.NotTried == nil {
			t.Errorf("during the error: %+v", got)
		}
		f.trouble = [3]string{}
		time.Sleep(protectionsRetry)
		if got := ask(); got.NotTried != nil {
			t.Errorf("after the error: %v", got.NotTried)
		}
	})
}

// The main server has IPv4 and IPv6, and its standby has only IPv4.
func TestRefusedDeletionOfAAAALetsAFailOver(t *testing.T) {
	for name, edit := range map[string]func(*rota.Service){
		"default":         func(*rota.Service) {},
		"manual failback": func(v *rota.Service) { v.Policy.Failback = rota.FailbackManual },
		"on_all_down":     func(v *rota.Service) { v.Safety.OnAllDown = rota.OnAllDownNone },
		"fallback":        func(v *rota.Service) { *v = publishtest.WithFallback(*v) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeRoute53(t).(*fakeRoute53)
				f.guardrail = "ENABLED"
				v := publishtest.Service(app, main4, main6, standby4)
				v.Endpoints[0].Priority, v.Endpoints[1].Priority, v.Endpoints[2].Priority = 1, 1, 2
				edit(&v)
				w := publishtest.NewestState(t, v).Up(main4, main6, standby4)
				p := providertest.Run(t, providertest.DefaultOptions(w, f.Backend(t)), 1)
				time.Sleep(10 * time.Second)
				w.Down(main4, main6)
				time.Sleep(5 * time.Second)
				reasons := fmt.Sprint(p.Status().Zones[0].Reasons)
				if !strings.HasPrefix(f.routes(), "AAAA[] "+main6+"; A[] .2") || !strings.Contains(reasons, "ACTIVE_RECORD_CHECK") {
					t.Errorf("the name has %q: %s", f.routes(), reasons)
				}
			})
		})
	}
}

func TestCommentOfAProtectionDoesNotDecide(t *testing.T) {
	for _, comment := range []string{"", "a backup already exists", "is not permitted in zone", "see ACTIVE_RECORD_CHECK"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeRoute53(t).(*fakeRoute53)
			other := publishtest.Service("other.example.test", main4, standby4)
			w := publishtest.NewestState(t, publishtest.Service(app, main4, standby4), other).Up(main4, standby4)
			p := providertest.Run(t, providertest.DefaultOptions(w, f.Backend(t)), 1)
			time.Sleep(10 * time.Second)
			f.locked(func() { f.protected = map[string]string{app + " A": comment} })
			w.Down(main4)
			time.Sleep(15 * time.Second)
			reasons := p.Status().Zones[0].Reasons
			if len(reasons) != 1 || reasons[0].Name != publishtest.AppName || reasons[0].Advice != protectionAdvice {
				t.Errorf("with the comment %q, the reasons are %v", comment, reasons)
			}
			if got := providertest.LinesOf(f.Records(""), string(other.Name)); len(got) != 1 {
				t.Errorf("with the comment %q, the other name has %q", comment, got)
			}
		})
	}
}
