package page

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// order is what the form of a service's page says of an endpoint.
type order struct{ Endpoint, Action, For, Reason string }

var orders = []struct{ Action, Text, Button string }{
	{string(rota.ActionDrain), "Drain: no new clients", "Drain it"},
	{string(rota.ActionMaintenance), "Maintenance: the server is being worked on", "Take it out"},
	{string(rota.ActionForceDown), "Treat it as down", "Treat it as down"},
	{string(rota.ActionForceUp), "Treat it as up", "Treat it as up"},
}

var lengths = []string{"30m", "2h", "24h", "7d"}

// command returns the same order for a shell.
func (o order) command(service string) string {
	verb := map[string]string{
		string(rota.ActionDrain): "drain", string(rota.ActionMaintenance): "maint", string(rota.ActionForceDown): "force down", string(rota.ActionForceUp): "force up",
	}[o.Action]
	reason := text.ShellWord(o.Reason)
	if o.Reason == "…" {
		reason = `"…"`
	}
	return strings.Join([]string{"rota", verb, text.ShellWord(service + "/" + o.Endpoint), "--for", text.ShellWord(o.For), "--reason", reason}, " ")
}

// field is a field of a form.
type field struct{ Name, Value string }

// outcome is what would follow from an order.
type outcome struct {
	Title   string // the order in words
	Text    string
	Command string
	Button  string
	Fields  []field // of the form that gives the order
	Consent field   // a checkbox with its label, without which the order is refused; zero: there is none

	Forecast *api.Forecast // may be nil
}

// changeService does what a form on the page of a service asks for. Nothing is changed before the reader has seen what would follow.
func (s *Site) changeService(w http.ResponseWriter, r *http.Request) {
	if err := s.api.Auth.CheckForm(r); err != nil {
		s.showService(w, r, &service{Notice: &notice{Bad: true, Text: err.Error()}}, http.StatusForbidden)
		return
	}
	name, p := r.PathValue("name"), &service{}
	p.Asked = order{r.PostFormValue("endpoint"), r.PostFormValue("action"), r.PostFormValue("for"), strings.TrimSpace(r.PostFormValue("reason"))}
	match := name + "/" + p.Asked.Endpoint
	request := api.OverrideRequest{Match: match, Action: p.Asked.Action, For: p.Asked.For, Reason: p.Asked.Reason, Force: r.PostFormValue("force") == "1"}
	p.AskedFailover = api.FailoverRequest{Match: r.PostFormValue("match"), Reason: strings.TrimSpace(r.PostFormValue("why")), Partial: r.PostFormValue("partial") == "1"}
	var err error
	switch r.PostFormValue("do") {
	case "preview":
		p.Preview, err = s.preview(r, name, p.Asked, request)
	case "order":
		_, err = s.api.Writer.SetOverride(r.Context(), request)
	case "ready":
		_, err = s.api.Writer.LiftOverride(r.Context(), api.LiftRequest{Match: match, Everyone: true})
	case "preview-failover":
		p.Preview, err = s.previewFailover(r, p.AskedFailover)
	case "failover":
		_, err = s.api.Writer.Failover(r.Context(), p.AskedFailover)
	case "preview-end-failover":
		p.Preview, err = s.previewEndOfFailover(r, p.AskedFailover.Match)
	case "end-failover":
		_, err = s.api.Writer.EndFailover(r.Context(), api.EndFailoverRequest{Match: p.AskedFailover.Match})
	case "preview-failback":
		p.Preview, err = s.previewFailback(r, name)
	case "failback":
		_, err = s.api.Writer.Failback(r.Context(), api.FailbackRequest{Services: []string{name}, Reason: p.Asked.Reason})
	case "probe":
		p.Notice = s.probeNow(r, name)
	default:
		p.Notice = &notice{Bad: true, Text: "The form asked for an unknown action. Reload the page and try again."}
	}
	switch {
	case err != nil:
		p.Notice = &notice{Bad: true, Text: err.Error()}
		s.showService(w, r, p, statusOf(err))
	case p.Preview != nil || p.Notice != nil:
		s.showService(w, r, p, http.StatusOK)
	default: // the order was given
		placeOf(r).redirect(w, servicePath(name))
	}
}

// previewWithin limits the simulation of an order, which may be urgent.
const previewWithin = 2 * time.Second

// preview returns what would follow from an order. An order that is refused can be given by force.
func (s *Site) preview(r *http.Request, name string, o order, request api.OverrideRequest) (*outcome, error) {
	out := &outcome{Command: o.command(name), Button: "Do it", Title: "Change " + o.Endpoint}
	out.Fields = []field{{"do", "order"}, {"endpoint", o.Endpoint}, {"action", o.Action}, {"for", o.For}, {"reason", o.Reason}}
	if i := slices.IndexFunc(orders, func(x struct{ Action, Text, Button string }) bool { return x.Action == o.Action }); i >= 0 {
		out.Button, out.Title = orders[i].Button, strings.Replace(orders[i].Button, " it", " "+o.Endpoint, 1)
	}
	request.DryRun = true
	reply, err := s.api.Writer.SetOverride(r.Context(), request)
	if statusOf(err) == http.StatusConflict {
		refused := err.Error()
		request.Force = true
		if reply, err = s.api.Writer.SetOverride(r.Context(), request); err != nil {
			return nil, err
		}
		out.Consent, out.Command = field{"force", "Proceed anyway"}, out.Command+" --force"
		out.Text = strings.ToUpper(refused[:1]) + refused[1:] + ". "
	}
	if err != nil {
		return nil, err
	}
	out.Text += answersText(reply.Answers)
	out.Forecast = s.simulate(r, api.WhatIfRequest{Override: &request})
	return out, nil
}

// answersText says what the clients of the first services get after an order.
func answersText(services []status.ServiceView) (out string) {
	const most = 5
	for _, x := range services[:min(len(services), most)] {
		out += "Clients then get " + cmp.Or(humanize.Few(x.Answer, ", "), "no address") + " for " + x.Service + status.ByPlace(x.Place, x.Answer) + ". "
	}
	if more := len(services) - most; more > 0 {
		out += "The change also affects " + humanize.Count(more, "more service") + ". "
	}
	return out
}

// simulate returns the forecast for an order, or nil: the order must be possible without it.
func (s *Site) simulate(r *http.Request, in api.WhatIfRequest) *api.Forecast {
	ctx, cancel := context.WithTimeout(r.Context(), previewWithin)
	defer cancel()
	forecast, _ := s.api.Forecaster.WhatIf(ctx, in)
	return forecast
}

// probeNow probes the endpoints of a service from this node. The results are only shown: they change no verdict.
func (s *Site) probeNow(r *http.Request, name string) *notice {
	list, err := s.api.Diagnostics.ProbeNow(r.Context(), &api.FilterInput{Match: name})
	if err != nil {
		return &notice{Bad: true, Text: err.Error()}
	}
	lines := make([]string, len(list.Items))
	n := &notice{}
	for i, x := range list.Items {
		lines[i] = x.Address.String() + " " + healthLook(x.Status).Word + ": " + cmp.Or(x.Reason, x.Check+" succeeded") + " (" + milliseconds(float64(x.Took.Microseconds())/1000) + ")"
		n.Bad = n.Bad || x.Status == rota.Down
	}
	n.Text = "Probed from " + s.node + ", once: " + strings.Join(lines, "; ") + "."
	return n
}
