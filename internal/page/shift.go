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
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/text"
)

// shiftPart is the part of a service's page that begins and stops a shift.
type shiftPart struct {
	Running *status.ShiftView // may be nil
	Warns   bool              // rota has ended a shift early, and the page lists that as a problem
	Targets []string          // as in --to; none: the service has only one endpoint
}

func newShiftPart(d *status.ServiceDetail, now time.Time) (out shiftPart) {
	if x := d.Service.Shift; x != nil {
		out.Warns = x.Warns(now)
		if x.Runs() {
			out.Running = x
		}
	}
	var sites, endpoints []string
	for _, e := range d.Members {
		endpoints = append(endpoints, e.AnsweredAs())
		if e.Site != "" {
			sites = append(sites, "site:"+e.Site)
		}
	}
	for _, targets := range [][]string{sites, endpoints} {
		slices.Sort(targets)
		if distinct := slices.Compact(targets); len(distinct) > 1 {
			out.Targets = append(out.Targets, distinct...)
		}
	}
	return out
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

// shiftMoment names an order in the chart.
func shiftMoment(o *rota.ShiftOrder) string {
	if o.Back {
		return "shift stopped"
	}
	return fmt.Sprintf("shift of %d %% to %s", o.Percent, o.Target())
}
