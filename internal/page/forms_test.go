package page

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// desk is a node with its pages, at which the reader and a colleague work on the service of standbyPath.
type desk struct {
	*testing.T
	src      *source
	h        http.Handler
	noLeader bool
	yieldsTo []string       // the nodes of another cluster that owns the DNS, so that all orders are refused
	troubles []rota.Trouble // of other nodes
	held     []string       // the addresses whose removal the safety limit holds
}

const (
	deskService = rota.Name("s00001.example.org.")
	reader      = "anonymous"
)

func newDesk(t *testing.T, failback rota.Failback) *desk {
	d := &desk{T: t}
	d.src, d.h = siteWithEdit(t, func(v *rota.Service) { v.Policy.Failback = failback }, func(o *api.Options) {
		commit := o.Append
		o.Append = func(ctx context.Context, e state.Event) (state.Event, error) {
			if d.noLeader {
				return e, api.ErrNoLeader
			}
			return commit(ctx, e)
		}
		o.Cluster = func() status.ClusterStatus {
			var out status.ClusterStatus
			out.Decides, out.YieldsTo = !d.noLeader, d.yieldsTo
			out.SetTroubles(nil, d.troubles)
			return out
		}
		o.Publishers = d.publishers
	})
	return d
}

func (d *desk) publishers() []status.PublisherStatus {
	zone := status.PublishedZone{Zone: "example.org.", State: "in-step"}
	for _, address := range d.held {
		old := rota.RRset{Name: deskService, Type: rota.TypeA, TTL: 30, Data: []string{address}}
		emptied := rota.RRset{Name: deskService, Type: rota.TypeA}
		zone.State, zone.Held = "held", append(zone.Held, rota.HeldChange{Since: start, Why: "too many", Change: rota.Change{Old: old, New: emptied}})
	}
	return []status.PublisherStatus{{Publisher: "bind", Zones: []status.PublishedZone{zone}}}
}

func (d *desk) commit(e state.Event) {
	d.Helper()
	e.At = start.Add(time.Minute)
	if _, err := d.src.Append(d.Context(), e); err != nil {
		d.Fatal(err)
	}
}

func (d *desk) override(author string, action rota.Action, address, reason string) {
	d.commit(state.Event{Kind: state.EventOverride, Author: author, Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: deskService, Address: netip.MustParseAddr(address)},
		Action:   action, Author: author, Reason: reason, Set: start.Add(time.Minute), Expires: start.Add(time.Hour),
		Kind: rota.OverrideKindOf(author),
	}}})
}

func (d *desk) verdict(address string, is rota.Status) {
	target := rota.NewTarget(netip.MustParseAddr(address), check()).ID
	d.commit(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: target, Status: is, Since: start, Need: 1}}})
}

func (d *desk) shiftBy(author string) {
	order := &rota.ShiftOrder{Service: deskService, To: []string{standby}, Percent: 100}
	d.commit(state.Event{Kind: state.EventShift, Actor: author, Reason: "trial", Shift: order})
}

func (d *desk) freezeFor(reason string) {
	d.commit(state.Event{Kind: state.EventThaw, Actor: "mira", Reason: "done"})
	d.commit(state.Event{Kind: state.EventFreeze, Actor: "mira", Reason: reason})
}

// orders describes all that a form can change.
func (d *desk) orders() string {
	st := d.src.State()
	instructed := len(st.Publishing().Instructed()) > 0
	return fmt.Sprint(orderTexts(st.Overrides()), st.Frozen(), st.Shift(deskService).Runs(), instructed, st.Records(deskService).Addresses())
}

var (
	noticeOnPage = regexp.MustCompile(`(?s)<div class="(result(?: bad)?)" role="status"[^>]*>(.*?)</div>`)
	pressedValue = regexp.MustCompile(`<button name="do" value="([^"]+)"[^>]*$`)
)

// form returns what a button of a page sends.
func (d *desk) form(page, button string) url.Values {
	d.Helper()
	form := formWith(d.T, page, button)
	before, _, _ := strings.Cut(page, ">"+button+"</button>")
	if m := pressedValue.FindStringSubmatch(before); m != nil {
		form.Set("do", m[1])
	}
	return form
}

// send sends a form, follows the redirect, and returns the page and its notice, which begins with "good" or "bad".
func (d *desk) send(path string, form url.Values) (page, notice string) {
	w := ask(d.h, http.MethodPost, path, form)
	page = w.Body.String()
	if to, _ := (&url.URL{Path: path}).Parse(w.Header().Get("Location")); w.Code == http.StatusSeeOther {
		page = load(d.h, to.RequestURI())
	}
	if m := noticeOnPage.FindStringSubmatch(page); m != nil {
		notice = map[string]string{"result": "good: ", "result bad": "bad: "}[m[1]] + textOf(m[2])
	}
	return page, notice
}

// confirmPreview opens a preview on the page of standbyPath, and confirms it.
func confirmPreview(t *testing.T, h http.Handler, query, button string) {
	t.Helper()
	form := formWith(t, ask(h, http.MethodPost, standbyPath, filledForm(t, h, query)).Body.String(), button)
	form.Set("reason", words)
	if w := ask(h, http.MethodPost, standbyPath, form); w.Code != http.StatusSeeOther {
		t.Fatalf("%s: %d\n%s", query, w.Code, textOf(w.Body.String()))
	}
}

// formCase is a form that changes something.
type formCase struct {
	name, path      string
	failback        rota.Failback
	before          func(*desk) // may be nil
	preview, button string      // without the query of a preview, the button is on the page itself
	consent         string
	says            string
	meanwhile       func(*desk) // a change between the preview and the click
	thenSays        string      // empty: the page asks again
}

func formCases() []formCase {
	ownDrain := func(d *desk) { d.override(reader, rota.ActionDrain, active, "kernel") }
	ownMaintenance := func(d *desk) { d.override(reader, rota.ActionMaintenance, active, "disk") }
	byColleague := func(action rota.Action, author string) func(*desk) {
		return func(d *desk) { d.override(author, action, active, "work of "+author) }
	}
	standbyFails := func(d *desk) { d.verdict(standby, rota.Down) }
	const failover = "match=s00001.example.org&why=x"
	const differs, ended = "The preview had " + active + " for s00001.example.org.", "had already ended. Still in effect"
	return []formCase{
		{
			name: "drain", path: standbyPath, preview: "do=preview&endpoint=" + active, button: "Drain it",
			says: "rota now answers with " + standby, meanwhile: standbyFails,
		},
		{
			name: "drain of a host", path: hostPath(active), preview: "do=preview", button: "Drain it",
			says: "The drain of", meanwhile: func(d *desk) { d.override("mira", rota.ActionDrain, standby, "x") },
		},
		{
			name: "drain that would end a shift", path: standbyPath, preview: "do=preview&endpoint=" + standby, button: "Drain it",
			says: "is in effect", meanwhile: func(d *desk) { d.shiftBy("mira") },
		},
		{
			name: "treat as up", path: standbyPath, preview: "do=preview&action=force-up&endpoint=" + standby,
			button: "Treat it as up", says: "rota now answers with " + active,
			meanwhile: func(d *desk) { d.verdict(active, rota.Down) }, thenSays: differs,
		},
		{
			name: "ready in a row", path: standbyPath, before: ownDrain, button: "Bring it back",
			says: "You have ended the drain", meanwhile: ownMaintenance, thenSays: ended,
		},
		{
			name: "ready for the orders of others", path: hostPath(active), before: byColleague(rota.ActionDrain, "mira"),
			preview: "do=preview-ready", button: "Bring it back", consent: "everyone",
			says: "by mira (work of mira)", meanwhile: byColleague(rota.ActionMaintenance, "deploy"),
		},
		{
			name: "failover", path: standbyPath, preview: "do=preview-failover&" + failover, button: "Fail over",
			says: "rota now answers with " + standby, meanwhile: standbyFails, thenSays: "no standby is up",
		},
		{
			name: "end of a failover", path: standbyPath, before: byColleague(rota.ActionDrain, rota.FailoverAuthor),
			preview: "do=preview-end-failover&" + failover, button: "End the failover",
			says:      "You have ended the failover from the main endpoints of s00001.example.org (work of rota failover). rota now answers with " + active,
			meanwhile: func(d *desk) { d.override(rota.FailoverAuthor, rota.ActionDrain, active, "again") }, thenSays: ended,
		},
		{
			name: "failback", path: standbyPath, failback: rota.FailbackManual,
			before:  func(d *desk) { d.verdict(active, rota.Down); d.verdict(active, rota.Up) },
			preview: "do=preview-failback", button: "Fail back", says: "fails back now",
			meanwhile: func(d *desk) { d.verdict(active, rota.Down) },
		},
		{
			name: "shift", path: standbyPath, preview: "do=preview-shift&percent=100&purpose=x&to=" + standby,
			button: "Start the shift", says: "The shift has started", meanwhile: func(d *desk) { d.shiftBy("mira") },
		},
		{
			name: "end of a shift", path: standbyPath, before: func(d *desk) { d.shiftBy(reader) }, button: "Stop the shift",
			says: "You have stopped the shift", meanwhile: func(d *desk) { d.shiftBy("mira") },
		},
		{
			name: "freeze", path: "/cluster", button: "Freeze", says: "The cluster is frozen",
			meanwhile: func(d *desk) { d.freezeFor("router") }, thenSays: "good: 02:15:00 UTC: The cluster is frozen",
		},
		{
			name: "thaw", path: "/cluster", before: func(d *desk) { d.freezeFor("router") }, button: "End the freeze",
			says: "The freeze has ended", meanwhile: func(d *desk) { d.freezeFor("switch") },
		},
		{
			name: "release", path: "/cluster", before: func(d *desk) { d.held = []string{active} }, button: "Write these changes",
			says: "bind may now write", meanwhile: func(d *desk) { d.held = []string{active, standby} },
		},
	}
}

// fill returns a new desk, and the form as the reader would send it.
func (c formCase) fill(t *testing.T) (*desk, url.Values) {
	d := newDesk(t, c.failback)
	if c.before != nil {
		c.before(d)
	}
	page := load(d.h, c.path)
	if c.preview != "" {
		page, _ = d.send(c.path, filledForm(t, d.h, c.preview))
	}
	form := d.form(page, c.button)
	form.Set("reason", "repair")
	form.Set(c.consent, "1")
	return d, form
}

func TestEveryForm(t *testing.T) {
	covered := map[string]bool{"probe": true} // it changes nothing
	for _, c := range formCases() {
		// wantNoChange sends the form after a disturbance.
		wantNoChange := func(t *testing.T, disturb func(*desk), says string) {
			d, form := c.fill(t)
			disturb(d)
			before := d.src.State()
			_, notice := d.send(c.path, form)
			statustest.Mentions(t, notice, "bad: ", says)
			if d.src.State() != before {
				t.Errorf("the form has changed something: %s", d.orders())
			}
		}
		t.Run(c.name+"/refused", func(t *testing.T) {
			wantNoChange(t, func(d *desk) { d.yieldsTo = []string{"fra"} }, "belongs to another cluster")
		})
		t.Run(c.name+"/no leader", func(t *testing.T) {
			wantNoChange(t, func(d *desk) { d.noLeader = true }, api.ErrNoLeader.Error())
		})
		t.Run(c.name+"/changed since the preview", func(t *testing.T) {
			if c.thenSays == "" {
				wantNoChange(t, c.meanwhile, errNotShown.text)
				return
			}
			d, form := c.fill(t)
			c.meanwhile(d)
			_, notice := d.send(c.path, form)
			statustest.Mentions(t, notice, c.thenSays)
		})
		t.Run(c.name+"/another node is frozen", func(t *testing.T) {
			d, form := c.fill(t)
			d.troubles = []rota.Trouble{{Kind: rota.TroubleFrozen, Node: "fra"}}
			_, notice := d.send(c.path, form)
			if c.name == "freeze" || c.name == "release" { // that node has nothing to follow
				statustest.Mentions(t, notice, "good: ", "!stay frozen")
				return
			}
			says := strings.Replace(c.says, answersNow.written, answersNow.wanted, 1)
			statustest.Mentions(t, notice, "bad: ", says, "answers of fra stay frozen")
		})
		t.Run(c.name+"/repeated", func(t *testing.T) {
			d, form := c.fill(t)
			covered[form.Get("do")] = true
			before := d.orders()
			_, first := d.send(c.path, form)
			once := d.orders()
			_, second := d.send(c.path, form)
			statustest.Mentions(t, first, "good: ", c.says)
			statustest.Mentions(t, second, "good: ")
			if once == before || d.orders() != once {
				t.Errorf("before: %s\nonce: %s\ntwice: %s", before, once, d.orders())
			}
		})
	}
	for _, operations := range []map[string]operation{serviceOperations, groupOperations, clusterOperations} {
		for name := range operations {
			if !covered[name] {
				t.Errorf("formCases has no case for %s", name)
			}
		}
	}
}

func TestRowEndsOrdersOfOthersOnlyWithConsent(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	d.override(reader, rota.ActionDrain, active, "kernel")
	oldButton := d.form(load(d.h, standbyPath), "Bring it back")
	d.override("deploy", rota.ActionMaintenance, active, "migration")
	d.override(rota.FailoverAuthor, rota.ActionDrain, active, "unsafe")
	for range 2 {
		_, notice := d.send(standbyPath, oldButton)
		statustest.Mentions(t, notice, "bad: ", "Still in effect", "by deploy (migration)")
		statustest.Mentions(t, d.orders(), "migration", "unsafe", "!kernel")
	}
	preview, _ := d.send(standbyPath, d.form(load(d.h, standbyPath), "Bring it back…"))
	statustest.Mentions(t, textOf(preview), "This ends the maintenance", "the failover from the main endpoints of s00001.example.org (unsafe)", "--everyone")
	form := d.form(preview, "Bring it back")
	d.send(standbyPath, form)
	statustest.Mentions(t, d.orders(), "migration", "unsafe")
	form.Set("everyone", "1")
	d.send(standbyPath, form)
	statustest.Mentions(t, d.orders(), "!migration", "!unsafe")
}

// `rota ready` ends the drain first, but the row shows the maintenance.
func TestSecondClickLeavesOwnMaintenance(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	d.override(reader, rota.ActionMaintenance, active, "disk")
	d.override(reader, rota.ActionDrain, active, "deploy")
	preview, _ := d.send(standbyPath, d.form(load(d.h, standbyPath), "Bring it back"))
	statustest.Mentions(t, textOf(preview), "This ends the drain", "Still in effect: the maintenance")
	for range 2 {
		d.send(standbyPath, d.form(preview, "Bring it back"))
		statustest.Mentions(t, d.orders(), "disk", "!deploy")
	}
}

func TestPreviewNamesAllOrdersThatItEnds(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	var authors []string
	for i := range overridesListed + 2 {
		authors = append(authors, fmt.Sprint("job", i))
		d.override(authors[i], rota.ActionDrain, active, "x")
	}
	page, _ := d.send(standbyPath, filledForm(t, d.h, "do=preview-ready&endpoint="+active))
	_, named, _ := strings.Cut(textOf(page), "This ends")
	named, _, _ = strings.Cut(named, "Clients then get")
	statustest.Mentions(t, named, authors...)
}

func TestReadySaysThatACheckFails(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	d.override(reader, rota.ActionDrain, active, "kernel")
	d.verdict(active, rota.Down)
	_, notice := d.send(standbyPath, d.form(load(d.h, standbyPath), "Bring it back"))
	statustest.Mentions(t, notice, "bad: ", "The checks keep "+active+" out")
}

func TestChangeKeepsTheAction(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	d.override(reader, rota.ActionMaintenance, active, "disk")
	preview, _ := d.send(standbyPath, d.form(load(d.h, standbyPath), "Change…"))
	form := d.form(preview, "Take it out for maintenance")
	form.Set("for", "7d")
	form.Set("reason", "two disks")
	_, notice := d.send(standbyPath, form)
	statustest.Mentions(t, notice, "good: ", "This replaces the maintenance")
	if all := d.src.State().Overrides(); len(all) != 1 || all[0].Expires.Sub(all[0].Set) != 7*day {
		t.Errorf("the overrides are %+v", all)
	}
}

func TestFailbackCanBeConfirmedAfterAChange(t *testing.T) {
	cases := formCases()
	c := cases[slices.IndexFunc(cases, func(c formCase) bool { return c.name == "failback" })]
	d, form := c.fill(t)
	c.meanwhile(d)
	again, _ := d.send(standbyPath, form)
	_, notice := d.send(standbyPath, d.form(again, "Fail back"))
	statustest.Mentions(t, notice, "good: ", "fails back as soon as")
}

func TestReleaseOfAnOldPageAllowsNothing(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	d.held = []string{active}
	form, before := d.form(load(d.h, "/cluster"), "Write these changes"), d.src.State()
	form.Set("reason", "x")
	d.held = nil
	if _, notice := d.send("/cluster", form); !strings.Contains(notice, "no longer held") || d.src.State() != before {
		t.Errorf("%s; %s", notice, d.orders())
	}
}

func TestReplyIsShownOnce(t *testing.T) {
	_, h := siteWith(t, 1)
	to := ask(h, http.MethodPost, "/cluster", filledForm(t, h, "do=freeze&reason=x")).Header().Get("Location")
	statustest.Mentions(t, load(h, "/cluster"), "!The cluster is frozen.")
	statustest.Mentions(t, load(h, to[1:]), "The cluster is frozen.")
	statustest.Mentions(t, load(h, to[1:]), "!The cluster is frozen.")
}

func TestFormOfAnEndedSession(t *testing.T) {
	src, node := siteWith(t, 2, func(o *api.Options) { o.Admission = auth.Admission{AnonymousRead: true} })
	browser := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Accept", "text/html")
		node.ServeHTTP(w, r)
	})
	d, before := &desk{T: t, src: src, h: browser}, src.State()
	form := url.Values{"form": {"old"}, "do": {"order"}, "endpoint": {active}, "reason": {"x"}}
	_, notice := d.send(standbyPath, form)
	statustest.Mentions(t, notice, "bad: Nothing was changed, because your browser session has ended")
	statustest.Mentions(t, load(browser, "/login"), "!Nothing was changed")
	if w := ask(browser, http.MethodPost, "/logout", form); w.Code != http.StatusSeeOther || src.State() != before {
		t.Errorf("signing out gives %d; the state has changed: %v", w.Code, src.State() != before)
	}
}

func TestDemoButtonSaysWhatItWants(t *testing.T) {
	var page strings.Builder
	servers := []DemoServer{{Address: active, Runs: true}, {Address: standby}}
	if err := demoServers(&frame{}, servers, nil).Render(t.Context(), &page); err != nil {
		t.Fatal(err)
	}
	var server *api.Server
	siteWith(t, 1, func(o *api.Options) { server, _ = api.New(*o) })
	var got []string
	site := &Site{api: server, demo: &Demo{Switch: func(address string, run bool) error {
		got = append(got, fmt.Sprint(address, " ", run))
		return nil
	}}}
	for _, button := range []string{"Stop it", "Stop it", "Start it"} {
		r := httptest.NewRequest(http.MethodPost, "/demo", nil)
		r.PostForm = (&desk{T: t}).form(page.String(), button)
		r.PostForm.Set("form", server.Auth.FormToken(r.Context()))
		site.switchDemo(httptest.NewRecorder(), r)
	}
	if want := []string{active + " false", active + " false", standby + " true"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFrozenNodeDoesNotConcernOtherPublishers(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	spec := d.src.State().Spec()
	spec.Services[1].Publish = []string{"bind"}
	d.commit(state.Event{Kind: state.EventSpec, Spec: &spec})
	d.override(reader, rota.ActionDrain, active, "kernel")
	d.troubles = []rota.Trouble{{Kind: rota.TroubleFrozen, Node: "fra"}}
	_, notice := d.send(standbyPath, d.form(load(d.h, standbyPath), "Bring it back"))
	statustest.Mentions(t, notice, "good: ", "!frozen")
}

func TestRowEndsTheDrainOfAHostForOneName(t *testing.T) {
	src, h := siteWithEndpoints(t, map[string][]string{"api.example.org": {active, standby}, "shop.example.org": {active, standby}})
	d := &desk{T: t, src: src, h: h}
	preview, _ := d.send(hostPath(active), filledForm(t, h, "do=preview"))
	drain := d.form(preview, "Drain it")
	drain.Set("reason", "kernel")
	d.send(hostPath(active), drain)
	bringBack := func(path string) string {
		_, notice := d.send(path, d.form(load(h, path), "Bring it back"))
		return notice
	}
	statustest.Mentions(t, bringBack("/services/api.example.org"),
		"(kernel), but only for api.example.org/"+active+". It still applies to shop.example.org/"+active+".")
	statustest.Mentions(t, bringBack("/services/shop.example.org"), "You have ended the drain", "!only", "!still")
}

func TestOtherResultIsRedOnlyAfterAFailure(t *testing.T) {
	src, h := siteWithEndpoints(t, map[string][]string{"s00001.example.org": {active, standby}})
	d := &desk{T: t, src: src, h: h}
	// bringBack changes a verdict between the preview and the click.
	bringBack := func(address string, is rota.Status) string {
		preview, _ := d.send(hostPath(active), filledForm(t, h, "do=preview-ready"))
		d.verdict(address, is)
		_, notice := d.send(hostPath(active), d.form(preview, "Bring it back"))
		return notice
	}
	d.override(reader, rota.ActionDrain, active, "reboot")
	d.verdict(active, rota.Down)
	statustest.Mentions(t, bringBack(active, rota.Up), "good: ", "The preview had "+standby+" for s00001.example.org.")
	d.override(reader, rota.ActionDrain, active, "reboot")
	statustest.Mentions(t, bringBack(standby, rota.Down), "bad: ", "The preview had "+active+", "+standby+" for")
}

func TestDifferenceInAServiceThatThePreviewOnlyCounts(t *testing.T) {
	previewed := impact{answers: []string{"a", "b", "c", "d"}}.answersField().Value
	statustest.Mentions(t, impact{answers: []string{"a", "b", "c", "e"}}.differenceFrom(previewed), "further services")
}
