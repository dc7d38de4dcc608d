package page

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// operation is what a button does. The field "do" of a form names it, with "preview-" before the name for its preview.
type operation struct {
	preview func(*Site, *http.Request) (*outcome, error) // nil: the page with the button shows all that matters
	give    func(*Site, *http.Request) (impact, error)
	ends    bool // its terms are the orders that it ends
	hasHere bool // its command has the flag --here
}

// The operations of each page.
var (
	overrideOperation = operation{preview: (*Site).previewOrder, give: (*Site).giveOrder, hasHere: true}
	readyOperation    = operation{preview: (*Site).previewReady, give: (*Site).ready, ends: true, hasHere: true}
	endOfFailover     = operation{preview: (*Site).previewEndOfFailover, give: (*Site).endFailover, ends: true, hasHere: true}

	groupOperations   = map[string]operation{"order": overrideOperation, "ready": readyOperation, "end-failover": endOfFailover}
	serviceOperations = map[string]operation{
		"order":        overrideOperation,
		"ready":        readyOperation,
		"failover":     {preview: (*Site).previewFailover, give: (*Site).failover, hasHere: true},
		"end-failover": endOfFailover,
		"failback":     {preview: (*Site).previewFailback, give: (*Site).failback, hasHere: true},
		"shift":        {preview: (*Site).previewShift, give: (*Site).shift},
		"end-shift":    {give: (*Site).endShift},
		"probe":        {give: (*Site).probeNow},
	}
	clusterOperations = map[string]operation{
		"freeze":  {give: (*Site).freeze},
		"thaw":    {give: (*Site).thaw},
		"release": {give: (*Site).release},
	}
)

// impact is what an operation has done, or would do.
type impact struct {
	Text    string // each sentence ends with a space, because others may follow
	trouble bool   // the reader has not got all that they asked for

	// terms are what the reader must have seen before the operation is done, such as the orders that it ends. Fewer
	// terms than before are no obstacle, so a repeated request passes.
	terms []string
	// standing are the orders that the operation leaves in effect, in the words of terms.
	standing []string
	// answers are what clients get. They are no terms, or an endpoint that flaps could hold up the drain of its site.
	answers []string

	hasFailure bool // a failure affects the answers
	staysTrue  bool // later changes of the page do not outdate the text
}

// warn adds sentences about clients that do not get what the reader intends.
func (x *impact) warn(warnings []string) {
	for _, warning := range warnings {
		x.Text += capitalized(warning) + ". "
		x.trouble = true
	}
}

// field is a field of a form.
type field struct{ Name, Value string }

// outcome is the preview of an operation.
type outcome struct {
	impact
	Title   string // the order in words
	Command string
	Button  string  // empty: the order cannot be given now
	Fields  []field // of the form that gives the order
	Consent field   // a checkbox with its label, without which the order is refused; zero: there is none
	Order   *order  // whose reason and duration the form asks for; may be nil
	Retry   bool    // the order has failed once; after a timeout, it may still take effect

	whatIf   *api.WhatIfRequest // nil: the operation is not simulated
	Forecast *api.Forecast      // may be nil
}

// formError is an error of a form with its HTTP status.
type formError struct {
	status int
	text   string
}

func (e formError) Error() string { return e.text }

// GetStatus is for statusOf.
func (e formError) GetStatus() int { return e.status }

var (
	errUnknownAction = formError{http.StatusBadRequest, "The form asked for an unknown action. Reload the page and try again."}
	errNotShown      = formError{
		http.StatusConflict,
		"Nothing was changed, because the action would now have an effect that the page did not show. " +
			"Check the current situation below, and confirm again if you still want the action.",
	}
)

// submit is the only path from a form to an operation, and from there to the reader. Every result follows a redirect, so
// that reloading the page repeats no order, and the browser can return to the page without sending the form again.
func (s *Site) submit(w http.ResponseWriter, r *http.Request, operations map[string]operation) {
	err := s.api.Auth.CheckForm(r)
	name, wantsPreview := strings.CutPrefix(stepOf(r), "preview-")
	op, known := operations[name]
	var preview *outcome
	switch {
	case err != nil:
	case !known, wantsPreview && op.preview == nil:
		err = errUnknownAction
	case op.preview != nil:
		preview, err = op.preview(s, r)
	}
	if err == nil && wantsPreview {
		s.redirect(w, r, previewParameter, reply{preview: s.completePreview(r, op, preview), form: r.PostForm})
		return
	}
	var done impact
	if err == nil {
		done, err = s.confirm(r, op, preview)
	}
	switch {
	case err == nil:
		s.redirectToReply(w, r, done)
		return
	case errors.Is(err, errNotShown) && preview != nil: // the reader gets the new preview
		preview.Retry = true
	case known && name == "order" && !wantsPreview:
		preview = s.refusedOrder(r)
	default: // the page has the form, with what was typed into it
		preview = nil
	}
	refusal := &notice{Bad: true, Text: formErrorText(err)}
	s.redirect(w, r, previewParameter, reply{refusal, s.completePreview(r, op, preview), r.PostForm, statusOf(err)})
}

// confirm does an operation, unless its current preview has terms that the reader has not seen. preview may be nil.
func (s *Site) confirm(r *http.Request, op operation, preview *outcome) (impact, error) {
	if preview == nil {
		return op.give(s, r)
	}
	unseen := unseenTerms(r, preview.terms)
	inEffect := slices.Concat(preview.terms, preview.standing)
	shownHaveEnded := r.PostFormValue("shown") != "" && unseenTerms(r, inEffect) == len(inEffect)
	if op.ends && shownHaveEnded {
		return impact{Text: "What you wanted to end had already ended. " + remainingText(inEffect), trouble: unseen > 0}, nil
	}
	if unseen > 0 {
		return impact{}, errNotShown
	}
	done, err := op.give(s, r)
	if difference := done.differenceFrom(r.PostFormValue("answers")); difference != "" {
		done.Text += difference
		done.trouble = done.trouble || done.hasFailure
	}
	if unseenTerms(r, done.terms) > 0 {
		done.Text, done.trouble = "The action had an effect that the preview did not show. "+done.Text, true
		done.staysTrue = true
	}
	return done, err
}

// obstacles returns why the answer of a service cannot reach its clients, for impact.warn.
func (s *Site) obstacles(service string) []string {
	name, _ := rota.ParseName(service) // a wrong name has no service
	v := s.api.Reader.View()
	if svc := v.State.Service(name); svc != nil {
		return status.ObstacleTexts([]status.Delivery{v.Delivery(svc)})
	}
	return nil
}

// digest stands for a text in a form, because the text may be long or contain a secret.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:6])
}

// shownField tells the operation of a form which terms the reader has seen.
func shownField(terms ...string) field {
	digests := make([]string, len(terms))
	for i, term := range terms {
		digests[i] = digest(term)
	}
	return field{"shown", strings.Join(digests, " ")}
}

const answerSeparator = ";"

// answersField has the digest of all answers, and then the answers that the text names. It has no value if the answers
// are unknown.
func (x impact) answersField() field {
	if len(x.answers) == 0 {
		return field{Name: "answers"}
	}
	all, listed := digest(strings.Join(x.answers, answerSeparator)), x.answers[:min(len(x.answers), answersListed)]
	return field{"answers", all + answerSeparator + strings.Join(listed, answerSeparator)}
}

// differenceFrom says which other answers the answersField of a preview had. It is empty if they were the same.
func (x impact) differenceFrom(previewed string) string {
	if previewed == "" || len(x.answers) == 0 || previewed == x.answersField().Value {
		return ""
	}
	listed := strings.Split(previewed, answerSeparator)[1:]
	other := slices.DeleteFunc(listed, func(answer string) bool { return slices.Contains(x.answers, answer) })
	if len(other) == 0 {
		return "The answers of further services have changed since the preview. "
	}
	return "The preview had " + strings.Join(other, ", and ") + ". "
}

// answerOf returns an element of impact.answers.
func answerOf(service string, addresses []string) string {
	return cmp.Or(strings.Join(addresses, ", "), "no address") + " for " + service
}

// unseenTerms counts the terms that are not in the shownField of a form.
func unseenTerms(r *http.Request, terms []string) (n int) {
	shown := slices.Sorted(strings.FieldsSeq(r.PostFormValue("shown")))
	for _, term := range terms {
		if _, found := slices.BinarySearch(shown, digest(term)); !found {
			n++
		}
	}
	return n
}

// completePreview adds the simulation to a preview, or else why the order would fail. The preview may be nil.
func (s *Site) completePreview(r *http.Request, op operation, preview *outcome) *outcome {
	if preview == nil {
		return nil
	}
	if lacksLeader, takesHere := s.api.Writer.LacksLeader(); lacksLeader {
		preview.withdraw(takesHere && op.hasHere)
	} else if preview.whatIf != nil {
		preview.Forecast = s.simulate(r, *preview.whatIf)
	}
	return preview
}

// withdraw removes the button of a preview, because there is no leader. here says that the command works all the same.
func (p *outcome) withdraw(here bool) {
	advice := "Try again when the cluster has a leader. "
	if here {
		advice = "The command below has `--here`, so it counts at once, but only for what this node answers or writes. "
		p.Command += " --here"
	}
	if p.Text != "" {
		advice += "With a leader, this would follow. "
	}
	p.Text = "The cluster has no leader, so this page cannot make the change. " + advice + p.Text
	p.Button, p.trouble = "", true
}
