package page

import (
	"net/url"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// sectionText returns the text of the element of a page that has an id, up to the end of its section.
func sectionText(page, id string) string {
	_, rest, _ := strings.Cut(page, `id="`+id+`"`)
	rest, _, _ = strings.Cut(rest, "</section>")
	return textOf(rest)
}

func TestDrainThatLeavesNoAddressIsATrouble(t *testing.T) {
	d := &desk{T: t}
	d.src, d.h = siteWithEdit(t, func(v *rota.Service) {
		v.Safety.OnAllDown, v.Endpoints = rota.OnAllDownNone, v.Endpoints[:1]
	})
	const path = "/hosts/" + active
	preview, _ := d.send(path, d.form(load(d.h, path), "Drain this host everywhere…"))
	form := d.form(preview, "Drain it")
	form.Set("reason", "reboot")
	form.Set("force", "1")
	_, notice := d.send(path, form)
	statustest.Mentions(t, notice, "bad: ", "No address is left for s00001.example.org")
	statustest.Mentions(t, preview, "preview bad")
}

func TestPendingFailbackIsShownUntilTheClientsReturn(t *testing.T) {
	d := newDesk(t, rota.FailbackManual)
	d.verdict(active, rota.Down)
	statustest.Mentions(t, textOf(load(d.h, standbyPath)), "Waiting for a failback", "!is pending")
	if _, err := d.src.Append(t.Context(), state.Event{
		At: start.Add(day), Kind: state.EventFailback, Actor: "mira", Failback: []rota.Name{deskService},
	}); err != nil {
		t.Fatal(err)
	}
	const pending = "A failback (by mira) is pending, so the clients of s00001.example.org return when the main server is up"
	statustest.Mentions(t, sectionText(load(d.h, standbyPath), "failover"), pending, "rota failover s00001.example.org --reason")
	statustest.Mentions(t, load(d.h, "/api/v1/problems"), pending) // which `rota status` prints
	d.verdict(active, rota.Up)
	statustest.Mentions(t, textOf(load(d.h, standbyPath)), "!is pending")
}

func TestFailoverByHandHasOneBox(t *testing.T) {
	d := newDesk(t, rota.FailbackStrict)
	confirmPreview(t, d.h, "do=preview-failover&match=s00001.example.org&why=move", "Fail over")
	statustest.Mentions(t, sectionText(load(d.h, standbyPath), "failover"),
		"A person has drained", "first end the failover, and then fail back", "!automatically", "!Waiting for a failback", "!no effect")
}

func TestWarningAboutDataStaysUntilTheFailback(t *testing.T) {
	d := newDesk(t, rota.FailbackManual)
	for _, verdict := range []rota.Status{rota.Down, rota.Up} {
		d.verdict(active, verdict)
		statustest.Mentions(t, sectionText(load(d.h, standbyPath), "failover"), status.FailbackCondition)
	}
}

func TestChangeBeginsWithTheValuesOfTheOrder(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	d.override(reader, rota.ActionDrain, active, "new disk") // for 59 minutes
	preview, _ := d.send(standbyPath, d.form(load(d.h, standbyPath), "Change…"))
	statustest.Mentions(t, preview, `value="new disk"`, "<option selected>59m</option>")
}

func TestRowListsAllOrders(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	d.override("ann", rota.ActionDrain, active, "new disk")
	d.override("bob", rota.ActionDrain, active, "kernel")
	confirmPreview(t, d.h, "do=preview-failover&match=s00001.example.org&why=move", "Fail over")
	statustest.Mentions(t, sectionText(load(d.h, standbyPath), "balancing"), "“new disk”, set by ann", "“kernel”, set by bob", "failover, “")
}

func TestNoPageIsTheAnswerToAForm(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	for _, query := range []string{"do=preview&endpoint=" + active, "do=order&endpoint=" + active, "do=unknown"} {
		if w := askOnce(d.h, "POST", standbyPath, filledForm(t, d.h, query)); w.Code != 303 {
			t.Errorf("%s has the status %d, so the browser cannot return to that page", query, w.Code)
		}
	}
}

func TestFollowerNamesAPublisherWithoutZones(t *testing.T) {
	_, h := siteWith(t, 1, func(o *api.Options) {
		o.Publishers = func() []status.PublisherStatus { return []status.PublisherStatus{{Publisher: "bind"}} }
		o.Cluster = func() (c status.ClusterStatus) {
			c.Leader, c.Decides = "fra", true
			return c
		}
	})
	statustest.Mentions(t, textOf(load(h, "/cluster")), "at bind", "Only the leader writes", "!zones in sync")
}

func TestFilterAndOrderFollowTheStateOfTheRow(t *testing.T) {
	d := newDesk(t, rota.FailbackManual)                        // s00000 has a dead standby
	for _, verdict := range []rota.Status{rota.Down, rota.Up} { // s00001 has failed over, and then waits for its failback
		d.verdict(active, verdict)
		bad := serviceTable(d.h, "health:bad")
		if failedOver := strings.Index(bad, "s00001"); failedOver < 0 || failedOver > strings.Index(bad, "s00000") {
			t.Errorf("the name that has failed over is not the first of: %s", textOf(bad))
		}
		for query, want := range map[string]string{"health:degraded": "s00001", "health:up": "s00000", "dns": ""} {
			if got := linked(serviceTable(d.h, query), "services"); got != want {
				t.Errorf("%s finds %q, want %q", query, got, want)
			}
		}
	}
}

func TestHostsAreFilteredByTheirState(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	for query, want := range map[string]string{
		"health:down": "192.0.2.2", "health:bad": "192.0.2.2", "health:up 192.0.2.3": "192.0.2.3", "health:up 192.0.2.2": "", "health:x": "",
	} {
		if got := linked(load(d.h, "/hosts?q="+url.QueryEscape(query)), "hosts"); got != want {
			t.Errorf("%s finds %q, want %q", query, got, want)
		}
	}
}

func TestOneDeadServerIsNotItsSite(t *testing.T) {
	d := newDesk(t, rota.FailbackAutomatic)
	target := rota.NewTarget(d.src.State().Service(deskService).Endpoints[0].Address, check()).ID
	d.commit(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{
		{Target: target, Status: rota.Down, Unreachable: true, Since: start, Need: 1},
	}})
	if m := d.src.State().Selection(deskService).V4.Candidates[0]; !m.SiteLost {
		t.Fatalf("the name has not lost the site: %+v", m)
	}
	statustest.Mentions(t, sectionText(load(d.h, standbyPath), "balancing"), "Not in the answer: down", "!its site")
}
