package page

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// subject is what an order applies to: an endpoint of a service, a host or a site.
type subject struct {
	Match string // as in the API
	Name  string // in a sentence
}

// subjectOf returns the endpoint that a form on the page of a service names, or else the host or the site of the page.
func subjectOf(r *http.Request) subject {
	service, address := r.PathValue("name"), r.PostFormValue("endpoint")
	if service == "" {
		return groupOf(r).subject
	}
	return subject{service + "/" + address, address}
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
	if r.PostFormValue("instead") != "" || r.PostFormValue("do") == "preview" {
		return "preview-order"
	}
	return r.PostFormValue("do")
}

func (o order) request(of subject) api.OverrideRequest {
	request := api.OverrideRequest{Match: of.Match, Action: o.Action, For: o.For, Reason: o.Reason}
	if rota.Action(o.Action).IsAbsence() && o.For == preselectedLength(o.Action) {
		request.For = "" // The person has chosen no duration, so the order also ends with its server.
	}
	return request
}

// orderKind has the words for an action: Text on the button that leads to its preview, and Button on the preview.
type orderKind struct{ Action, Text, Button string }

var orders = []orderKind{
	{string(rota.ActionDrain), "Drain…", "Drain it"},
	{string(rota.ActionMaintenance), "Maintenance…", "Take it out for maintenance"},
	{string(rota.ActionForceDown), "Treat as down…", "Treat it as down"},
	{string(rota.ActionForceUp), "Treat as up…", "Treat it as up"},
}

var lengths = []string{"30m", "2h", "24h", "7d", "365d"}

// preselectedLength returns the element of lengths that the form of an action starts with.
func preselectedLength(action string) string {
	if action == string(rota.ActionForceUp) {
		return "2h"
	}
	return "365d" // as rota.Action.DefaultDuration
}

// lengthOf returns the duration of an override as the form of its order has it.
func lengthOf(o *rota.Override) string {
	length := o.Expires.Sub(o.Set).Round(time.Second)
	switch {
	case o.EndsWithServer: // nobody has chosen a duration
		return preselectedLength(string(o.Action))
	case length > day && length%day == 0 && length != o.Action.DefaultDuration(): // which the form takes for no choice
		return fmt.Sprintf("%dd", length/day)
	case length%time.Hour == 0:
		return fmt.Sprintf("%dh", length/time.Hour)
	case length%time.Minute == 0:
		return fmt.Sprintf("%dm", length/time.Minute)
	}
	return length.String()
}

// lengths returns the durations that the form offers. An order from the command line may have another than the usual ones.
func (o order) lengths() []string {
	return humanize.Distinct(append(slices.Clone(lengths), o.For))
}

// command returns the same order for a shell, without the duration and the reason, which the reader can still change.
func (o order) command(match string) string {
	verb := map[string]string{
		string(rota.ActionDrain): "drain", string(rota.ActionMaintenance): "maint", string(rota.ActionForceDown): "force down", string(rota.ActionForceUp): "force up",
	}[o.Action]
	return "rota " + verb + " " + text.ShellWord(match)
}

// changeService does what a form on the page of a service asks for.
func (s *Site) changeService(w http.ResponseWriter, r *http.Request) {
	s.submit(w, r, serviceOperations)
}

// changeGroup does what a form on the page of a host or a site asks for.
func (s *Site) changeGroup(w http.ResponseWriter, r *http.Request) {
	s.submit(w, r, groupOperations)
}

// giveOrder sets the overrides that the form of a preview asks for.
func (s *Site) giveOrder(r *http.Request) (impact, error) {
	request := orderOf(r).request(subjectOf(r))
	request.Force = r.PostFormValue("force") == "1"
	reply, err := s.api.Writer.SetOverride(r.Context(), request)
	if err != nil {
		return impact{}, err
	}
	done := impactOfSetting(reply, answersNow)
	done.Text = "The " + orderText(reply.Set[0]) + " is in effect. " + done.Text
	isOverruled := request.Action == string(rota.ActionForceUp) && takesOut(reply.Standing)
	done.trouble = done.trouble || isOverruled
	return done, nil
}

// previewWithin limits the simulation of an order, which may be urgent.
const previewWithin = 2 * time.Second

// refusedOrder returns the form of a refused order with what was typed into it. The preview is made anew, because the
// order may need consent by now.
func (s *Site) refusedOrder(r *http.Request) *outcome {
	out, err := s.previewOrder(r)
	if err != nil {
		out = orderOf(r).form(subjectOf(r))
	}
	out.Retry = true
	return out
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

// previewOrder returns what would follow from an order. An order that is refused can be given by force.
func (s *Site) previewOrder(r *http.Request) (*outcome, error) {
	of, asked := subjectOf(r), orderOf(r)
	out, request := asked.form(of), asked.request(of)
	request.DryRun = true
	reply, err := s.api.Writer.SetOverride(r.Context(), request)
	refusal := ""
	if statusOf(err) == http.StatusConflict {
		refusal, request.Force = formErrorText(err), true
		reply, err = s.api.Writer.SetOverride(r.Context(), request)
	}
	if err != nil {
		return nil, err
	}
	out.impact, out.whatIf = impactOfSetting(reply, answersThen), &api.WhatIfRequest{Override: &request}
	if request.Force {
		out.Consent, out.Command = field{"force", "Proceed anyway"}, out.Command+" --force"
		out.Text, out.terms = capitalized(refusal)+". "+out.Text, append(out.terms, refusal)
	}
	return out, nil
}

// previewReady offers to end the reader's own overrides. A colleague may still be working on a host of the same site, so
// the overrides of others are only offered when the reader has none, and need consent.
func (s *Site) previewReady(r *http.Request) (*outcome, error) {
	of := subjectOf(r)
	out := &outcome{
		Title:   "Bring " + of.Name + " back",
		Button:  "Bring it back",
		Command: "rota ready " + text.ShellWord(of.Match),
		Fields:  []field{{"do", "ready"}, {"endpoint", r.PostFormValue("endpoint")}},
	}
	request := api.LiftRequest{Match: of.Match, DryRun: true}
	reply, err := s.liftOverrides(r, request)
	if statusOf(err) == http.StatusConflict {
		request.Everyone = true
		out.Command += " --everyone"
		out.Consent = field{"everyone", "End the overrides of other people"}
		reply, err = s.liftOverrides(r, request)
	}
	if err != nil {
		return nil, err
	}
	out.impact = s.impactOfEnding(reply, "This ends ", answersThen)
	return out, nil
}

// ready ends overrides, and says if their endpoints stay out of the answers all the same.
func (s *Site) ready(r *http.Request) (impact, error) {
	match := subjectOf(r).Match
	reply, err := s.liftOverrides(r, api.LiftRequest{Match: match, Everyone: r.PostFormValue("everyone") == "1"})
	if err != nil {
		return impact{}, err
	}
	done := s.impactOfEnding(reply, "You have ended ", answersNow)
	failing := s.failingAddresses(reply.Lifted)
	if len(failing) > 0 {
		done.Text += "The checks keep " + humanize.Names(failing, namesInRow) + " out of the answers. "
	}
	done.trouble = done.trouble || len(failing) > 0 || takesOut(reply.Standing)
	return done, nil
}

// liftOverrides is Writer.LiftOverride, but as with `rota ready`, it is no error if the endpoints have no override.
func (s *Site) liftOverrides(r *http.Request, request api.LiftRequest) (*api.OverrideReply, error) {
	reply, err := s.api.Writer.LiftOverride(r.Context(), request)
	if statusOf(err) != http.StatusNotFound {
		return reply, err
	}
	if _, unknown := s.api.Reader.View().State.Matcher().Match(request.Match); unknown != nil {
		return nil, err
	}
	return &api.OverrideReply{}, nil
}

// failingAddresses returns the addresses of those endpoints that their checks keep out of the answers.
func (s *Site) failingAddresses(ids []rota.EndpointID) (out []string) {
	v := s.api.Reader.View()
	for _, id := range ids {
		svc := v.State.Service(id.Service)
		if svc == nil {
			continue
		}
		for _, e := range v.Endpoints(svc, func(e *rota.Endpoint) bool { return e.Address == id.Address }) {
			if fails := e.Verdict == rota.Down || e.Verdict == rota.Draining; fails && !e.Expected && !e.InAnswer {
				out = append(out, e.AddressText())
			}
		}
	}
	return humanize.Distinct(out)
}

// tense has the beginnings of the sentences of answersText: for an answer that the DNS is known to have, and for another.
type tense struct{ written, wanted string }

// The tenses of a preview and of a reply. Clients may still have the old answer when the reply is shown.
var (
	answersThen = tense{"Clients then get ", "rota then wants the DNS to give "}
	answersNow  = tense{"rota now answers with ", "rota wants the DNS to give "}
)

// impactOfSetting describes a reply about new overrides. Its terms are the lasting effects.
func impactOfSetting(reply *api.OverrideReply, lead tense) impact {
	out := impactOnClients(reply, lead)
	if len(reply.Replaced) > 0 {
		out.Text += "This replaces " + humanize.Names(orderTexts(reply.Replaced), overridesListed) + ". "
	}
	if len(reply.StillAnswered) > 0 {
		out.trouble = true
		var still []string
		for _, id := range reply.StillAnswered {
			still = append(still, id.String())
		}
		out.Text += "rota keeps " + humanize.Names(still, namesInRow) + " in the answer, because no other endpoint can serve. "
	}
	for _, c := range reply.Consequences {
		out.terms = append(out.terms, c.Text)
	}
	return out
}

// impactOfEnding describes a reply about ended overrides. They are its terms, so it names all of them, however many.
func (s *Site) impactOfEnding(reply *api.OverrideReply, verb string, lead tense) impact {
	out := impactOnClients(reply, lead)
	out.terms = orderTexts(reply.Ended)
	if len(out.terms) == 0 {
		out.Text = "There is nothing to end. " + out.Text
	} else {
		out.Text = verb + humanize.Names(out.terms, len(out.terms)) + s.extentText(reply.Ended) + ". " + out.Text
	}
	return out
}

// extentText continues a sentence about ended overrides, if their orders go on for other endpoints. For example, the
// button in a row ends the drain of a host for only one name.
func (s *Site) extentText(ended []rota.Override) string {
	isEnded, orders := map[string]bool{}, map[string]bool{}
	var here, elsewhere []string
	for _, o := range ended {
		here = append(here, o.Endpoint.String())
		isEnded[o.Endpoint.String()], orders[orderText(o)] = true, true
	}
	v := s.api.Reader.View()
	for _, o := range v.State.Overrides() {
		if !isEnded[o.Endpoint.String()] && orders[orderText(o)] && v.State.IsActive(&o, v.Now) {
			elsewhere = append(elsewhere, o.Endpoint.String())
		}
	}
	if len(elsewhere) == 0 {
		return ""
	}
	return ", but only for " + humanize.Names(humanize.Distinct(here), namesInRow) +
		". It still applies to " + humanize.Names(humanize.Distinct(elsewhere), namesInRow)
}

// impactOnClients describes what all replies about overrides have in common.
func impactOnClients(reply *api.OverrideReply, lead tense) impact {
	out := impact{standing: orderTexts(reply.Standing)}
	out.Text = remainingText(out.standing) + answersText(lead, reply) + consequencesText(reply.Consequences)
	out.warn(reply.Warnings())
	for _, x := range reply.Answers {
		out.answers = append(out.answers, answerOf(x.Service, x.Answered()))
		out.hasFailure = out.hasFailure || x.Served.Gets.Compare(problem.GetsUnknown) < 0
	}
	return out
}

func takesOut(overrides []rota.Override) bool {
	return slices.ContainsFunc(overrides, func(o rota.Override) bool { return o.TakesOut() })
}

// orderTexts names each order once, however many of the overrides belong to it.
func orderTexts(overrides []rota.Override) []string {
	texts := make([]string, len(overrides))
	for i, o := range overrides {
		texts[i] = "the " + orderText(o)
	}
	return humanize.Distinct(texts)
}

// remainingText names the results of orderTexts that an operation leaves in effect.
func remainingText(orders []string) string {
	if len(orders) == 0 {
		return ""
	}
	return "Still in effect: " + humanize.Names(orders, overridesListed) + ". "
}

// answersListed is small, so that the button of a preview is on the first screen of a phone.
const answersListed = 3

// answersText says what the clients of the first services get after an order.
func answersText(lead tense, reply *api.OverrideReply) (out string) {
	services := reply.Answers
	for i, x := range services[:min(len(services), answersListed)] {
		addresses, beginning := cmp.Or(humanize.Few(x.Answered(), ", "), "no address"), lead.wanted
		if reply.IsWritten(i) {
			beginning = lead.written
		}
		out += beginning + addresses + " for " + x.Service + status.ByPlace(x.Place, x.Answer) + ". "
	}
	if more := len(services) - answersListed; more > 0 {
		out += "The change also affects " + humanize.Count(more, "more service") + ". "
	}
	return out
}

// consequencesText names the first lasting effects of an order.
func consequencesText(all []explain.Consequence) (out string) {
	const most = 3 // as answersListed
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
func (s *Site) probeNow(r *http.Request) (impact, error) {
	list, err := s.api.Diagnostics.ProbeNow(r.Context(), &api.FilterInput{Match: r.PathValue("name")})
	if err != nil {
		return impact{}, err
	}
	lines := make([]string, len(list.Items))
	var done impact
	for i, x := range list.Items {
		lines[i] = x.Address.String() + " " + healthLook(x.Status).Word + ": " + cmp.Or(x.Reason, x.Check+" succeeded") + " (" + milliseconds(float64(x.Took.Microseconds())/1000) + ")"
		done.trouble = done.trouble || x.Status == rota.Down
	}
	done.Text = "Probed from " + s.node + ", once: " + strings.Join(lines, "; ") + "."
	return done, nil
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
