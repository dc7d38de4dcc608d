package page

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
)

// timeRange is a length of the past that a page can show.
type timeRange struct {
	option
	Words string // after "the past"
	scale
}

// scale divides a time axis up to some length.
type scale struct {
	length time.Duration
	step   time.Duration
	ticks  time.Duration // between the labels of the axis, which must fit on a phone
	counts string        // the span of counted answers that covers most of it
}

const day = 24 * time.Hour

// scales has the shortest first.
var scales = []scale{
	{2 * time.Minute, time.Second, 30 * time.Second, "2m"},
	{5 * time.Minute, 5 * time.Second, time.Minute, "2h"},
	{10 * time.Minute, 5 * time.Second, 2 * time.Minute, "2h"},
	{30 * time.Minute, 15 * time.Second, 5 * time.Minute, "2h"},
	{time.Hour, time.Minute, 15 * time.Minute, "2h"},
	{2 * time.Hour, time.Minute, 30 * time.Minute, "2h"},
	{6 * time.Hour, 3 * time.Minute, time.Hour, "24h"},
	{12 * time.Hour, 6 * time.Minute, 3 * time.Hour, "24h"},
	{day, 12 * time.Minute, 6 * time.Hour, "24h"},
	{2 * day, 30 * time.Minute, 12 * time.Hour, "24h"},
	{7 * day, time.Hour, day, "24h"},
}

// scaleOf returns the shortest scale that has room for a length, or else the longest.
func scaleOf(length time.Duration) scale {
	for _, s := range scales {
		if s.length >= length {
			return s
		}
	}
	return scales[len(scales)-1]
}

// liveRange is the range in which the charts move on each second.
const liveRange = "2m"

var timeRanges = []timeRange{
	{option{liveRange, "2 min"}, "2 minutes", scaleOf(2 * time.Minute)},
	{option{"1h", "1 h"}, "hour", scaleOf(time.Hour)},
	{option{"2h", "2 h"}, "2 hours", scaleOf(2 * time.Hour)},
	{option{"24h", "24 h"}, "24 hours", scaleOf(day)},
	{option{"7d", "7 days"}, "7 days", scaleOf(7 * day)},
}

// period is the time axis that all charts of a page share. Its last step contains the present.
type period struct {
	timeRange
	from      time.Time  // in the reader's time zone
	links     []pageLink // one for each of timeRanges
	Shortened bool       // the record is shorter than the chosen range, so the period begins with the record
}

// option is a value of a parameter of the page, with the text of its link.
type option struct{ value, text string }

// choose returns the value of a parameter of the page, and a link for each option.
func choose(r *http.Request, parameter string, options []option, usual string) (chosen string, links []pageLink) {
	page, err := url.Parse(api.PagePath(r))
	if err != nil {
		return usual, nil
	}
	query := page.Query()
	chosen = query.Get(parameter)
	if !slices.ContainsFunc(options, func(o option) bool { return o.value == chosen }) {
		chosen = usual
	}
	for _, o := range options {
		query.Set(parameter, o.value)
		page.RawQuery, page.Fragment = query.Encode(), "range"
		links = append(links, pageLink{page.String(), o.text, o.value == chosen})
	}
	return chosen, links
}

// period returns the period that a request asks for. By default it includes last night, if the node ran then.
func (s *Site) period(r *http.Request, now time.Time) period {
	usual := "24h"
	if s.demo != nil {
		usual = liveRange
	} else if now.Sub(s.history.Began()) < time.Hour {
		usual = "1h"
	}
	var options []option
	for _, x := range timeRanges {
		options = append(options, x.option)
	}
	chosen, links := choose(r, "span", options, usual)
	p := periodUntil(now, chosen)
	p.links = links
	return p
}

// periodUntil returns the period for a value of timeRanges.
func periodUntil(now time.Time, value string) period {
	x := timeRanges[slices.IndexFunc(timeRanges, func(x timeRange) bool { return x.value == value })]
	return period{timeRange: x, from: now.Truncate(x.step).Add(x.step - x.length)}
}

// shortestPeriod keeps a few steps from filling a whole chart.
const shortestPeriod = 30 * time.Second

// since returns the period without the time before a record begins, in steps that fit its new length.
func (p period) since(began, now time.Time) period {
	recorded := max(now.Sub(began), shortestPeriod)
	fitting := scaleOf(recorded)
	from := now.Add(-recorded).Truncate(fitting.step)
	if !from.After(p.from) {
		return p
	}
	p.scale, p.from, p.Shortened = fitting, from, true
	p.length = now.Truncate(p.step).Add(p.step).Sub(from)
	p.Words = lengthText(recorded)
	return p
}

// Choices returns the links to the time ranges. While the period is the whole record, all ranges that are longer than
// the record would show the same, so one link with the real length replaces them.
func (p period) Choices() []pageLink {
	if !p.Shortened {
		return p.links
	}
	var out []pageLink
	for i, l := range p.links {
		switch {
		case l.Here:
			l.Text = "All " + p.Words
			out = append(out, l)
		case timeRanges[i].length < p.length:
			out = append(out, l)
		}
	}
	return out
}

// nodePeriod returns the period of a page about many services, which begins with the record of this node.
func (s *Site) nodePeriod(r *http.Request, now time.Time) period {
	return s.period(r, now).since(s.history.Began(), now)
}

// servicePeriod returns the period of the page of a service, which may be much newer than the node. Shorter steps show
// more exactly where its record begins, so the search is repeated.
func (s *Site) servicePeriod(r *http.Request, service string, now time.Time) period {
	p := s.period(r, now)
	for {
		unrecorded := slices.IndexFunc(s.strips(service, false, p)[0].States, func(state string) bool { return state != "" })
		if unrecorded <= 0 {
			return p
		}
		shorter := p.since(p.begin(unrecorded), now)
		if shorter.from.Equal(p.from) {
			return p
		}
		p = shorter
	}
}

func (p period) begin(step int) time.Time { return p.from.Add(time.Duration(step) * p.step) }

func (p period) steps() int { return int(p.length / p.step) }

// isFast reports whether the charts move on each second.
func (p period) isFast() bool { return p.value == liveRange }

// percent returns the position of a time on the axis.
func (p period) percent(t time.Time) float64 {
	return min(max(100*t.Sub(p.from).Seconds()/p.length.Seconds(), 0), 100)
}

func position(percent float64) string { return fmt.Sprintf("%.1f%%", percent) }

// label writes a time of the period, so exactly that it can be found on the axis.
func (p period) label(t time.Time) string {
	layout := time.TimeOnly
	if p.length >= day {
		layout = "Mon 15:04"
	}
	return t.In(p.from.Location()).Format(layout)
}

// axis returns round times of the reader's clock. It counts by that clock, because a day can have 23 or 25 hours.
func (p period) axis() (out []mark) {
	layout := "15:04"
	if p.ticks < time.Minute {
		layout = time.TimeOnly
	} else if p.ticks == day {
		layout = "Mon"
	}
	year, month, date := p.from.Date()
	every := int(p.ticks.Seconds())
	for second := 0; ; second += every {
		t := time.Date(year, month, date, 0, 0, second, 0, p.from.Location())
		at := p.percent(t)
		if at > 95 {
			return out
		}
		if at >= 2 {
			out = append(out, mark{position(at), t.Format(layout)})
		}
	}
}
