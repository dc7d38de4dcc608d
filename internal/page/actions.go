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
	{string(rota.ActionMaintenance), "Maintenance: somebody works on it", "Take it out"},
	{string(rota.ActionForceDown), "Say that it is down", "Say that it is down"},
	{string(rota.ActionForceUp), "Say that it is up", "Say that it is up"},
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

// outcome is what would follow from an order.
type outcome struct {
	Text    string
	Command string
	Button  string
	Refused bool // it needs force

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
	var err error
	switch r.PostFormValue("do") {
	case "preview":
		p.Preview, err = s.preview(r, name, p.Asked, request)
	case "order":
		if _, err = s.api.Writer.SetOverride(r.Context(), request); err == nil {
			placeOf(r).redirect(w, servicePath(name))
			return
		}
	case "ready":
		if _, err = s.api.Writer.LiftOverride(r.Context(), api.LiftRequest{Match: match, Everyone: true}); err == nil {
			placeOf(r).redirect(w, servicePath(name))
			return
		}
	case "failback":
		if _, err = s.api.Writer.Failback(r.Context(), api.FailbackRequest{Services: []string{name}, Reason: p.Asked.Reason}); err == nil {
			placeOf(r).redirect(w, servicePath(name))
			return
		}
	case "probe":
		p.Notice = s.probeNow(r, name)
	default:
		p.Notice = &notice{Bad: true, Text: "This page does not know what to do. Load it again."}
	}
	status := http.StatusOK
	if err != nil {
		p.Notice, status = &notice{Bad: true, Text: err.Error()}, statusOf(err)
	}
	s.showService(w, r, p, status)
}

// previewWithin limits the simulation of an order, which may be urgent.
const previewWithin = 2 * time.Second

// preview returns what would follow from an order. An order that is refused can be given by force.
func (s *Site) preview(r *http.Request, name string, o order, request api.OverrideRequest) (*outcome, error) {
	out := &outcome{Command: o.command(name), Button: "Do it"}
	if i := slices.IndexFunc(orders, func(x struct{ Action, Text, Button string }) bool { return x.Action == o.Action }); i >= 0 {
		out.Button = orders[i].Button
	}
	request.DryRun = true
	reply, err := s.api.Writer.SetOverride(r.Context(), request)
	if statusOf(err) == http.StatusConflict {
		refused := err.Error()
		request.Force = true
		if reply, err = s.api.Writer.SetOverride(r.Context(), request); err != nil {
			return nil, err
		}
		out.Refused, out.Command = true, out.Command+" --force"
		out.Text = strings.ToUpper(refused[:1]) + refused[1:] + ". "
	}
	if err != nil {
		return nil, err
	}
	for _, x := range reply.Answers {
		out.Text += "Clients then get " + cmp.Or(humanize.Few(x.Answer, ", "), "no address") + " for " + x.Service + status.ByPlace(x.Place, x.Answer) + ". "
	}
	ctx, cancel := context.WithTimeout(r.Context(), previewWithin)
	defer cancel()
	out.Forecast, _ = s.api.Forecaster.WhatIf(ctx, api.WhatIfRequest{Override: &request}) // the order must be possible without it
	return out, nil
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
