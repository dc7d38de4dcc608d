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
	Words  string // after "the past"
	length time.Duration
	step   time.Duration
	ticks  time.Duration // between the labels of the axis, which must fit on a phone
	counts string        // the span of counted answers that covers most of it
}

const day = 24 * time.Hour

var timeRanges = []timeRange{
	{option{"2m", "2 min"}, "2 minutes", 2 * time.Minute, time.Second, 30 * time.Second, "2m"},
	{option{"1h", "1 h"}, "hour", time.Hour, time.Minute, 15 * time.Minute, "2h"},
	{option{"2h", "2 h"}, "2 hours", 2 * time.Hour, time.Minute, 30 * time.Minute, "2h"},
	{option{"24h", "24 h"}, "24 hours", day, 12 * time.Minute, 6 * time.Hour, "24h"},
	{option{"7d", "7 days"}, "7 days", 7 * day, time.Hour, day, "24h"},
}

// period is the time axis that all charts of a page share. Its last step contains the present.
type period struct {
	timeRange
	from  time.Time // in the reader's time zone
	Links []pageLink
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

// period returns the period that a request asks for. By default it includes last night, unless the node is so new that
// such charts would be nearly empty.
func (s *Site) period(r *http.Request, now time.Time) period {
	usual := "24h"
	if s.demo != nil {
		usual = "2m"
	} else if now.Sub(s.history.Began()) < 2*time.Hour {
		usual = "1h"
	}
	var options []option
	for _, x := range timeRanges {
		options = append(options, x.option)
	}
	chosen, links := choose(r, "span", options, usual)
	p := periodUntil(now, chosen)
	p.Links = links
	return p
}

// periodUntil returns the period for a value of timeRanges.
func periodUntil(now time.Time, value string) period {
	x := timeRanges[slices.IndexFunc(timeRanges, func(x timeRange) bool { return x.value == value })]
	return period{timeRange: x, from: now.Truncate(x.step).Add(x.step - x.length)}
}

func (p period) steps() int { return int(p.length / p.step) }

// isFast reports whether the charts move on each second.
func (p period) isFast() bool { return p.step < time.Minute }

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
	if p.isFast() {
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
