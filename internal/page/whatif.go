package page

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/util/text"
)

// maxFailures limits the failures that the page of a service offers. Others can be typed.
const maxFailures = 12

// failures returns the sites and endpoints of a service, as targets of steps.
func (p *service) failures() []string {
	var sites []string
	for _, e := range p.Endpoints {
		if e.Site != "" {
			sites = append(sites, stepTarget("site:"+e.Site))
		}
	}
	slices.Sort(sites)
	all := append(slices.Compact(sites), p.Choices...)
	return all[:min(len(all), maxFailures)]
}

// stepTarget writes a pattern as the target of a step, in which blanks and commas separate targets.
func stepTarget(match string) string {
	if strings.ContainsAny(match, " ,") {
		return strconv.Quote(match)
	}
	return match
}

// firstAnswers shortens a forecast to its worst answers.
func firstAnswers(f *api.Forecast) *api.Forecast {
	const most = 5
	out := *f
	out.Answers = f.Answers[:min(len(f.Answers), most)]
	out.More += len(f.Answers) - len(out.Answers)
	return &out
}

func whatIfPath(service, step string) string {
	return "/what-if?" + url.Values{"name": {service}, "if": {step}}.Encode()
}

func (s *Site) whatIf(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	in := api.WhatIfRequest{Name: query.Get("name"), Client: strings.TrimSpace(query.Get("client"))}
	in.If = slices.DeleteFunc(query["if"], func(step string) bool { return strings.TrimSpace(step) == "" })
	f, status := s.frame(r, "/"), http.StatusOK
	h := heading{Look: lookUnknown, Title: "What if: " + cmp.Or(strings.Join(in.If, ", "), "…"), Text: "This is a simulation: nothing was changed."}
	forecast, err := s.api.Forecaster.WhatIf(r.Context(), in)
	if err != nil {
		h.Look, h.Text, status = lookFailing, err.Error(), statusOf(err)
	}
	f.Title, f.Icon, f.Static = h.Title, h.Look.Icon, true
	s.renderStatus(w, r, f, whatIfPage(f, h, in, forecast), status)
}

// whatIfCommand returns the same question for a shell.
func whatIfCommand(in api.WhatIfRequest) string {
	s := "rota explain " + text.ShellWord(in.Name)
	for _, step := range in.If {
		s += " --if " + text.ShellWord(step)
	}
	if in.Client != "" {
		s += " --client " + text.ShellWord(in.Client)
	}
	return s
}
