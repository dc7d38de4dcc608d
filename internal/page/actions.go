package page

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// subject is what an order applies to: an endpoint of a service, a host or a site.
type subject struct {
	Match string // as in the API
	Name  string // in a sentence
}

// order is what a form says of a subject. Endpoint is only set on the page of a service.
type order struct{ Endpoint, Action, For, Reason string }

// orderOf reads the form of a request. A drain button sends no details, because its preview asks for them.
func orderOf(r *http.Request) order {
	shown := cmp.Or(r.PostFormValue("action"), string(rota.ActionDrain))
	o := order{
		Endpoint: r.PostFormValue("endpoint"),
		Action:   cmp.Or(r.PostFormValue("instead"), shown),
		For:      r.PostFormValue("for"),
		Reason:   strings.TrimSpace(r.PostFormValue("reason")),
	}
	// Only a duration that the reader chose passes to another action. Otherwise "Treat as up" would get a drain's year.
	if o.For == "" || o.For == preselectedLength(shown) {
		o.For = preselectedLength(o.Action)
	}
	return o
}

// stepOf returns what a form asks for. The buttons that preview another action are in the form of the order, so that
// they keep the typed reason.
func stepOf(r *http.Request) string {
	if r.PostFormValue("instead") != "" {
		return "preview"
	}
	return r.PostFormValue("do")
}

func (o order) request(of subject) api.OverrideRequest {
	return api.OverrideRequest{Match: of.Match, Action: o.Action, For: o.For, Reason: o.Reason}
}

// orderKind has the words for an action: Text on the button that leads to its preview, Button on the preview, and Noun
// in a sentence.
type orderKind struct{ Action, Text, Button, Noun string }

var orders = []orderKind{
	{string(rota.ActionDrain), "Drain…", "Drain it", "drain"},
	{string(rota.ActionMaintenance), "Maintenance…", "Take it out for maintenance", "maintenance"},
	{string(rota.ActionForceDown), "Treat as down…", "Treat it as down", "override"},
	{string(rota.ActionForceUp), "Treat as up…", "Treat it as up", "override"},
}

var unknownAction = &notice{Bad: true, Text: "The form asked for an unknown action. Reload the page and try again."}

var lengths = []string{"30m", "2h", "24h", "7d", "365d"}

// preselectedLength returns the element of lengths that the form of an action starts with.
func preselectedLength(action string) string {
	if action == string(rota.ActionForceUp) {
		return "2h"
	}
	return "365d" // as rota.Action.DefaultDuration
}

// command returns the same order for a shell, without the duration and the reason, which the reader can still change.
func (o order) command(match string) string {
	verb := map[string]string{
		string(rota.ActionDrain): "drain", string(rota.ActionMaintenance): "maint", string(rota.ActionForceDown): "force down", string(rota.ActionForceUp): "force up",
	}[o.Action]
	return "rota " + verb + " " + text.ShellWord(match)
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
	Order   *order  // whose reason and duration the form asks for; may be nil
	Retry   bool    // the order has failed once; after a timeout, it may still take effect

	refusal string // why the order needs consent; Text begins with it

	Forecast *api.Forecast // may be nil
}

// changeService does what a form on the page of a service asks for. Nothing is changed before the reader has seen what would follow.
func (s *Site) changeService(w http.ResponseWriter, r *http.Request) {
	err := s.api.Auth.CheckForm(r)
	p := &service{AskedFailover: failoverOf(r), AskedShift: shiftFormOf(r)}
	address := r.PostFormValue("endpoint")
	endpoint := subject{r.PathValue("name") + "/" + address, address}
	if err == nil {
		err = s.takeStep(r, p, endpoint)
	}
	switch {
	case err != nil:
		p.Preview = s.refusedOrder(r, endpoint)
		p.Notice = orderError(err, p.Preview)
		s.showService(w, r, p, statusOf(err))
	case p.Preview != nil || p.Notice != nil:
		s.showService(w, r, p, http.StatusOK)
	default: // the order was given
		placeOf(r).redirect(w, api.PagePath(r))
	}
}

// takeStep gives the order of a checked form, or puts a preview or a notice into p.
func (s *Site) takeStep(r *http.Request, p *service, endpoint subject) (err error) {
	name, asked := r.PathValue("name"), orderOf(r)
	switch stepOf(r) {
	case "preview":
		p.Preview, err = s.preview(r, endpoint, asked)
	case "order":
		err = s.giveOrder(r, endpoint)
	case "ready":
		_, err = s.api.Writer.LiftOverride(r.Context(), api.LiftRequest{Match: endpoint.Match, Everyone: true})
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
		_, err = s.api.Writer.Failback(r.Context(), api.FailbackRequest{Services: []string{name}, Reason: asked.Reason})
	case "preview-shift":
		p.Preview, err = s.previewShift(r, name, p.AskedShift)
	case "shift":
		_, err = s.api.Writer.Shift(r.Context(), p.AskedShift.request(name))
	case "end-shift":
		err = s.endShift(r, name)
	case "probe":
		p.Notice = s.probeNow(r, name)
	default:
		p.Notice = unknownAction
	}
	return err
}

// giveOrder sets the overrides that the form of a preview asks for.
func (s *Site) giveOrder(r *http.Request, of subject) error {
	request := orderOf(r).request(of)
	request.Force = r.PostFormValue("force") == "1"
	_, err := s.api.Writer.SetOverride(r.Context(), request)
	return err
}

// previewWithin limits the simulation of an order, which may be urgent.
const previewWithin = 2 * time.Second

// refusedOrder returns the form of a refused order with what was typed into it, or nil if the request had another form.
// The preview is made anew, because the order may need consent by now.
func (s *Site) refusedOrder(r *http.Request, of subject) *outcome {
	if r.PostFormValue("do") != "order" {
		return nil
	}
	asked := orderOf(r)
	out, err := s.preview(r, of, asked)
	if err != nil {
		out = asked.form(of)
	}
	out.Retry = true
	return out
}

// orderError returns the notice for a form that has failed. retry is the result of refusedOrder. Only a conflict is called
// a refusal, because an order may still take effect after a timeout.
func orderError(err error, retry *outcome) *notice {
	out := formError(err)
	if retry == nil || statusOf(err) != http.StatusConflict {
		return out
	}
	refused := "The " + retry.Order.noun() + " was refused"
	if out.Text == retry.refusal { // the reason stands next to the checkbox that overrules it
		out.Text = refused + ", so nothing has changed."
	} else {
		out.Text = refused + ": " + out.Text
	}
	return out
}

func (o order) noun() string {
	if i := slices.IndexFunc(orders, func(x orderKind) bool { return x.Action == o.Action }); i >= 0 {
		return orders[i].Noun
	}
	return "change"
}

// form returns the preview of an order without its effects.
func (o order) form(of subject) *outcome {
	out := &outcome{Command: o.command(of.Match), Button: "Do it", Title: "Change " + of.Name, Order: &o}
	out.Fields = []field{{"do", "order"}, {"endpoint", o.Endpoint}, {"action", o.Action}}
	if i := slices.IndexFunc(orders, func(x orderKind) bool { return x.Action == o.Action }); i >= 0 {
		out.Button, out.Title = orders[i].Button, strings.Replace(orders[i].Button, " it", " "+of.Name, 1)
	}
	return out
}

// preview returns what would follow from an order. An order that is refused can be given by force.
func (s *Site) preview(r *http.Request, of subject, o order) (*outcome, error) {
	out := o.form(of)
	request := o.request(of)
	request.DryRun = true
	reply, err := s.api.Writer.SetOverride(r.Context(), request)
	if statusOf(err) == http.StatusConflict {
		out.refusal = formErrorText(err)
		request.Force = true
		if reply, err = s.api.Writer.SetOverride(r.Context(), request); err != nil {
			return nil, err
		}
		out.Consent, out.Command = field{"force", "Proceed anyway"}, out.Command+" --force"
		out.Text = capitalized(out.refusal) + ". "
	}
	if err != nil {
		return nil, err
	}
	out.Text += answersText(reply.Answers) + consequencesText(reply.Consequences)
	out.Forecast = s.simulate(r, api.WhatIfRequest{Override: &request})
	return out, nil
}

// answersText says what the clients of the first services get after an order.
func answersText(services []status.ServiceView) (out string) {
	const most = 3 // so that the button of a preview is on the first screen of a phone
	for _, x := range services[:min(len(services), most)] {
		out += "Clients then get " + cmp.Or(humanize.Few(x.Answered(), ", "), "no address") + " for " + x.Service + status.ByPlace(x.Place, x.Answer) + ". "
	}
	if more := len(services) - most; more > 0 {
		out += "The change also affects " + humanize.Count(more, "more service") + ". "
	}
	return out
}

// consequencesText names the first lasting effects of an order.
func consequencesText(all []explain.Consequence) (out string) {
	const most = 3 // as in answersText
	for _, c := range all[:min(len(all), most)] {
		out += "Lasting effect: " + c.Text + ". "
	}
	if more := len(all) - most; more > 0 {
		out += "The change has " + humanize.Count(more, "more lasting effect") + ". "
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

const (
	ifForced   = ". If you proceed anyway, "
	answerKept = "the last answer is kept until another endpoint serves"
)

// remedyWords continue the cause of a rota.Refusal. They name the parts of a form where the API names flags.
var remedyWords = [rota.NumberOfRemedies]string{
	rota.ForceMarksOne:        ifForced + answerKept,
	rota.ForceMarksAll:        ifForced + answerKept,
	rota.ForceMarksOrEmpties:  ifForced + answerKept + ", or emptied where on_all_down is none",
	rota.ForceEmpties:         ifForced + "the answer is emptied, since on_all_down is none",
	rota.ForceTakesOut:        ifForced + "the chosen endpoints are taken out",
	rota.ForceLeavesAllDown:   ifForced + "the chosen endpoints are taken out, and on_all_down decides the answer",
	rota.ForceKeepsStandby:    ifForced + "a drained standby serves on while it is up, and one in maintenance does not",
	rota.ForceDoesNotFailBack: ". Even if you proceed anyway, clients do not return to it",

	rota.OrderHere:      ". If you use the command line with `--here`, the change counts at once for what this node answers or writes",
	rota.FailOverPartly: ", and the preview offers to move the other services",
	rota.ShiftAtOnce:    ": shift 100% at once",
	rota.WaitOrShiftAll: ": wait, or shift 100% at once",
	rota.ShiftForLonger: "“End after” counts from the beginning of the shift, so it must be longer than “Gradually over”",
	rota.AddOtherFamily: ": choose a host or a site that has both address families",
}

// formErrorText returns why a form was refused, for a page that shows the form again.
func formErrorText(err error) string {
	if r, ok := errors.AsType[*rota.Refusal](err); ok {
		return r.Cause + remedyWords[r.Remedy] + r.Addition
	}
	if errors.Is(err, auth.ErrOldForm) {
		return auth.OldFormCause + ": check the form below, and send it again"
	}
	return err.Error()
}

// formError returns formErrorText as a notice.
func formError(err error) *notice { return &notice{Bad: true, Text: formErrorText(err)} }
