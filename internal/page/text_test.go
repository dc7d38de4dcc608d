package page

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParts(t *testing.T) {
	for in, want := range map[string][]part{
		"fra1 cannot connect to 198.51.100.10, ams1 can.":      {{"fra1 cannot connect to ", false}, {"198.51.100.10", true}, {", ams1 can.", false}},
		"www.example.org: 1 of 5 endpoints is down":            {{"www.example.org", true}, {": 1 of 5 endpoints is down", false}},
		"ns1.example.org/example.org":                          {{"ns1.example.org/example.org", true}},
		"see docs/guides/clients.md":                           {{"see ", false}, {"docs/guides/clients.md", true}},
		"2001:db8:a::10 left":                                  {{"2001:db8:a::10", true}, {" left", false}},
		"at 12:30:11, see `rota plan` for 3.5 s":               {{"at 12:30:11, see ", false}, {"rota plan", true}, {" for 3.5 s", false}},
		"www.example.org/192.0.2.10 and *.example.org.":        {{"www.example.org/192.0.2.10", true}, {" and ", false}, {"*.example.org", true}, {".", false}},
		"-192.0.2.1 (http://{}/: not done within 1s)":          {{"-192.0.2.1", true}, {" (", false}, {"http://ENDPOINT/", true}, {": timeout after 1s)", false}},
		"xn--bcher-kva.test: `rota status xn--bcher-kva.test`": {{"bücher.test (xn--bcher-kva.test)", true}, {": ", false}, {"rota status xn--bcher-kva.test", true}},
		"https://www.xn--bcher-kva.test/":                      {{"https://www.xn--bcher-kva.test/", true}},
		"<script>alert(1)</script>":                            {{"<script>alert(1)</script>", false}},
		"":                                                     nil,
	} {
		if diff := cmp.Diff(want, parts(in)); diff != "" {
			t.Errorf("%q: %s", in, diff)
		}
	}
}

func TestHeadlinesHaveNoNestedParentheses(t *testing.T) {
	for text, want := range map[string]string{
		"x is down (status 503 (busy)).":          "x is down (status 503, busy).",
		"x (a (b (c)) d) and y (e)":               "x (a, b, c d) and y (e)",
		"x is down (net(eth0) is 90 % (max 80)).": "x is down (net(eth0) is 90 %, max 80).",
		"(cut (here": "(cut, here",
		"1) ü (b)":   "1) ü (b)",
	} {
		if got := withoutNesting(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	const nested = "x (a (b))"
	var page strings.Builder
	f, row := &frame{}, problemRow{Cause: nested, Effects: []effectRow{{}}}
	for _, err := range []error{
		headline(heading{Title: nested, Text: nested}).Render(t.Context(), &page),
		problems(f, problemList{Rows: []problemRow{row}}).Render(t.Context(), &page),
		readinessSection(f, readinessPart{Heading: nested}).Render(t.Context(), &page),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if n := strings.Count(page.String(), "x (a, b)"); n != 4 {
		t.Errorf("%d of 4 headlines are flat: %s", n, &page)
	}
}
