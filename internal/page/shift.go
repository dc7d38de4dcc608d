package page

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/text"
)

// shiftPart is the part of a service's page that begins and stops a shift.
type shiftPart struct {
	Running *status.ShiftView // may be nil
	Warns   bool              // rota has ended a shift early, and the page lists that as a problem
	Targets []string          // as in --to; none: the service has only one endpoint
	AllOnly bool              // a DNS of the service has no weights, so all clients must move together
	Refusal string            // why the settings of the service allow no shift, and what to do; empty: they allow it
}

func newShiftPart(v *status.View, d *status.ServiceDetail) (out shiftPart) {
	if x := d.Service.Shift; x != nil {
		out.Warns = x.Warns(v.Now)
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
		hosts = append(hosts, hostOf(e))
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
func (s *Site) previewShift(r *http.Request, service string, form shiftForm) (*outcome, error) {
	request := form.request(service)
	request.DryRun = true
	reply, err := s.api.Writer.Shift(r.Context(), request)
	if err != nil {
		return nil, err
	}
	return &outcome{
		Title:   fmt.Sprintf("Shift %d %% of the clients to %s", request.Percent, form.To),
		Text:    "After the start, " + reply.Shift.Text + ". The shift ends by itself if a check of the target fails.",
		Button:  "Start the shift",
		Command: form.command(service),
		Fields:  form.fields(),
	}, nil
}

// conflictError refuses a form because the state has changed since its page was made.
type conflictError string

func (e conflictError) Error() string { return string(e) }

// GetStatus is for statusOf.
func (conflictError) GetStatus() int { return http.StatusConflict }

// endShift stops the shift that the page has shown, or dismisses a warning. The API has one order for both, so the
// button of an old page would otherwise stop a shift that a colleague has started since.
func (s *Site) endShift(r *http.Request, service string) error {
	d, err := s.api.Reader.Service(r.Context(), &api.NameInput{Name: service})
	if err != nil {
		return err
	}
	if x := d.Service.Shift; x != nil && x.Runs() && x.Target() != r.PostFormValue("shown") {
		return conflictError("Nothing was changed, because a shift to " + x.Target() +
			" has started since you loaded the page. You can stop that shift below.")
	}
	_, err = s.api.Writer.EndShift(r.Context(), api.EndShiftRequest{Service: service})
	return err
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
