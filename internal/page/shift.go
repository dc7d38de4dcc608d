package page

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// shiftPart is the part of a service's page that begins and stops a shift.
type shiftPart struct {
	Running *status.ShiftView // may be nil
	Warns   bool              // rota has ended a shift early, and the page lists that as a problem
	Terms   []string          // of the button that ends the shift or the warning
	Targets []string          // as in --to; none: the service has only one endpoint
	AllOnly bool              // a DNS of the service has no weights, so all clients must move together
	Refusal string            // why the settings of the service allow no shift, and what to do; empty: they allow it
}

func newShiftPart(v *status.View, d *status.ServiceDetail) (out shiftPart) {
	if x := d.Service.Shift; x != nil {
		out.Warns, out.Terms = x.Warns(v.Now), termsOfEnd(&x.ClientShift, v.Now)
		if x.Runs() {
			out.Running = x
		}
	}
	if svc := v.State.Service(rota.Name(d.Service.Service + ".")); svc != nil {
		out.Targets = shiftTargets(svc)
		out.AllOnly = v.CheckShiftDNS(svc, rota.ShiftOrder{Percent: 1}) != nil
		if err := state.CheckShiftable(svc); err != nil {
			out.Refusal = err.Error() + "."
		}
	}
	return out
}

// shiftTargets returns the sites and the hosts that have some endpoints of a service, but not all. A host name moves
// the clients of IPv4 and of IPv6 together. Its addresses are only offered if the service has no other host.
func shiftTargets(svc *rota.Service) []string {
	var sites, hosts, addresses []string
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		sites = append(sites, "site:"+e.Site)
		hosts = append(hosts, api.HostOf(e))
		if !e.Alias {
			addresses = append(addresses, e.Address.String())
		}
	}
	sites = slices.DeleteFunc(alternatives(sites), func(site string) bool { return site == "site:" })
	if hosts = alternatives(hosts); hosts == nil {
		hosts = alternatives(addresses)
	}
	return append(sites, hosts...)
}

// alternatives returns the distinct values, or nil if they leave no choice.
func alternatives(values []string) []string {
	distinct := slices.Compact(slices.Sorted(slices.Values(values)))
	if len(distinct) < 2 {
		return nil
	}
	return distinct
}

// shiftForm has the fields of the form as they were typed, so that a refused form loses nothing.
type shiftForm struct{ To, Percent, Over, For, Reason string }

func shiftFormOf(r *http.Request) shiftForm {
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	return shiftForm{
		To: value("to"), Percent: value("percent"), Over: value("over"), For: value("lasts"), Reason: value("purpose"),
	}
}

func (f shiftForm) fields() []field {
	return []field{
		{"do", "shift"}, {"to", f.To}, {"percent", f.Percent}, {"over", f.Over}, {"lasts", f.For}, {"purpose", f.Reason},
	}
}

func (f shiftForm) request(service string) api.ShiftRequest {
	percent, _ := strconv.Atoi(f.Percent) // the API refuses 0, and says which shares it takes
	return api.ShiftRequest{Service: service, To: []string{f.To}, Percent: percent, Over: f.Over, For: f.For, Reason: f.Reason}
}

// command returns the same order for a shell.
func (f shiftForm) command(service string) string {
	words := []string{"rota shift", text.ShellWord(service), "--to", text.ShellWord(f.To), f.Percent + "%"}
	for _, flag := range []field{{"--over", f.Over}, {"--for", f.For}, {"--reason", f.Reason}} {
		if flag.Value != "" {
			words = append(words, flag.Name, text.ShellWord(flag.Value))
		}
	}
	return strings.Join(words, " ")
}

// previewShift returns what would follow from a shift.
func (s *Site) previewShift(r *http.Request) (*outcome, error) {
	service, form := r.PathValue("name"), shiftFormOf(r)
	request := form.request(service)
	request.DryRun = true
	reply, err := s.api.Writer.Shift(r.Context(), request)
	if err != nil {
		return nil, err
	}
	out := &outcome{
		Title:   fmt.Sprintf("Shift %d %% of the clients to %s", request.Percent, form.To),
		Button:  "Start the shift",
		Command: form.command(service),
		Fields:  form.fields(),
	}
	if x := s.lastShift(reply.Service); x.Runs() && x.Author != api.CallerOf(r.Context()).Name {
		out.Text = "This replaces " + shiftText(x) + ". "
		out.terms = []string{shiftText(x)}
	}
	out.Text += "After the start, " + reply.Shift.Text + ". The shift ends by itself if a check of the target fails."
	return out, nil
}

func (s *Site) shift(r *http.Request) (impact, error) {
	reply, err := s.api.Writer.Shift(r.Context(), shiftFormOf(r).request(r.PathValue("name")))
	if err != nil {
		return impact{}, err
	}
	said := "The shift has started: " + reply.Shift.Text + ". " + consequencesText(reply.Consequences)
	done := impact{Text: said}
	done.warn(s.obstacles(reply.Service))
	return done, nil
}

// lastShift returns the running or last shift of a service, or nil.
func (s *Site) lastShift(service string) *rota.ClientShift {
	name, _ := rota.ParseName(service) // a wrong name has no shift
	return s.api.Reader.View().State.Shift(name)
}

func shiftText(x *rota.ClientShift) string {
	return fmt.Sprintf("the shift of %d %% to %s by %s%s", x.Percent, x.Target(), x.Author, humanize.InBrackets(x.Reason))
}

// termsOfEnd identifies the shift or the warning that EndShift would end. The API has one order for both, so the button
// of an old page would otherwise stop a colleague's new shift, or dismiss a warning that nobody has read. x may be nil.
func termsOfEnd(x *rota.ClientShift, now time.Time) []string {
	if x == nil || !x.Runs() && !x.Warns(now) {
		return nil
	}
	return []string{fmt.Sprint(shiftText(x), x.Began.UnixNano(), x.State)}
}

// endShift stops the shift that the page has shown, or dismisses the warning that it has shown.
func (s *Site) endShift(r *http.Request) (impact, error) {
	service := r.PathValue("name")
	x := s.lastShift(service)
	terms := termsOfEnd(x, s.now())
	if unseenTerms(r, terms) > 0 {
		return impact{}, errNotShown
	}
	reply, err := s.api.Writer.EndShift(r.Context(), api.EndShiftRequest{Service: service})
	if err != nil {
		return impact{}, err
	}
	done := impact{Text: "No shift was running. ", trouble: len(reply.Consequences) > 0}
	if x.Runs() {
		done.Text = "You have stopped " + shiftText(x) + ". "
		done.warn(s.obstacles(service))
	} else if len(terms) > 0 {
		done.Text = "You have dismissed the warning about " + shiftText(x) + ". "
	}
	done.Text += consequencesText(reply.Consequences)
	return done, nil
}

// shiftMoment names an order in the chart. It returns "" if the order has only dismissed a warning.
func shiftMoment(r *explain.Record) string {
	o := r.Event.Shift
	stops := func(t explain.Transition) bool { return t.Shift != nil && t.Shift.State == rota.ShiftEnded }
	switch {
	case o.Back && slices.ContainsFunc(r.Transitions, stops):
		return "shift stopped"
	case o.Back:
		return ""
	}
	return fmt.Sprintf("shift of %d %% to %s", o.Percent, o.Target())
}
