package rest

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/util/retryafter"
)

// Providers limit the requests of an account, of one kind, or for one domain. They refuse further requests for minutes or for the rest of the day.
// Then rota could not remove an endpoint that is down. So rota counts its requests and respects the documented limits, and those in the answers.
// A part of each limit is reserved for changes; routine requests (see provider.PurposeRoutine) may not use it.

// Limit allows at most this number of requests in each period of this length.
type Limit struct {
	Most int
	Per  time.Duration
}

const day = 24 * time.Hour

// PerSecond returns the limit for a rate, which may be less than one request per second.
func PerSecond(rate float64) Limit {
	if rate < 1 {
		return Limit{1, time.Duration(float64(time.Second) / rate)}
	}
	return Limit{int(rate), time.Second}
}

// of describes the limit, as in "300 writes a day".
func (l Limit) of(what string) string {
	per := "in " + l.Per.String()
	switch {
	case l.Per == time.Second:
		per = "a second"
	case l.Per == time.Minute:
		per = "a minute"
	case l.Per == time.Hour:
		per = "an hour"
	case l.Per == day:
		per = "a day"
	case l.Per%time.Minute == 0:
		per = fmt.Sprintf("in %d minutes", l.Per/time.Minute)
	}
	return fmt.Sprintf("%d %s %s", l.Most, what, per)
}

// keptForChanges returns how many of the allowed requests are reserved for changes.
func keptForChanges(most int, per time.Duration) int {
	if per < time.Minute {
		return min(1, most-1) // a short wait does no harm
	}
	return most / 4
}

// RequestKind is a group of requests that an API counts together.
type RequestKind struct {
	Name   string // in the plural: "requests", "writes to example.org"
	Limits []Limit
}

// costOf returns the provider.RequestCost of one request, which its strictest limit decides.
func costOf(kinds []RequestKind) time.Duration {
	var cost time.Duration
	for _, k := range kinds {
		for _, l := range k.Limits {
			cost = max(cost, l.Per/time.Duration(max(l.Most, 1)))
		}
	}
	return cost
}

// AddCost counts n requests of a driver that does not use Client, so that extra reads stay within its limit. It leaves
// trials out: such a driver does not know whether a request has left this machine, and a trial that could not connect
// must be repeated soon.
func AddCost(ctx context.Context, kinds []RequestKind, n int) {
	if !provider.IsTrial(ctx) {
		provider.AddRequestCost(ctx, time.Duration(n)*costOf(kinds))
	}
}

// Account counts the requests of this process to one account of an API. The zero value is ready to use.
type Account struct {
	mu     sync.Mutex // guards what follows
	counts map[string]*requestCount
}

// accounts has the accounts by server and credentials, because several publishers may use the same one.
var accounts sync.Map

// AccountOf returns the account for these credentials, the same one for all publishers. Without credentials it
// returns a new one.
func AccountOf(server, credentials string) *Account {
	if credentials == "" {
		return &Account{}
	}
	a, _ := accounts.LoadOrStore(server+" "+credentials, &Account{})
	return a.(*Account)
}

// requestCount is the state of one kind of requests.
type requestCount struct {
	RequestKind
	sent []time.Time    // times of the last requests, oldest first; as many as the limits need
	left []requestsLeft // from the last answer

	until   time.Time // the API accepts no requests before
	again   time.Time // when to check with one request whether the API accepts requests again
	refused time.Time // time of the last refusal
	strikes int       // refusals in a row without a time
}

// requestsLeft is a limit as an answer describes it.
type requestsLeft struct {
	limit int // 0: unknown
	left  int
	until time.Time // end of the period
}

// Times after a refusal.
const (
	longestPause      = day
	retryRefusedAfter = time.Hour       // after this time one request checks whether the API accepts requests again
	retryAnswerWithin = 5 * time.Second // how long to wait for the answer to that request
)

// next returns when n more requests may be sent, and the reason for the wait.
func (c *requestCount) next(now time.Time, routine bool, n int) (at time.Time, why string) {
	at = now
	if now.Before(c.until) && now.Before(c.again) {
		at, why = c.again, "the API asked for a pause until "+FormatTime(c.until, now)
	}
	later := func(t time.Time, limit string, free int) {
		switch {
		case !t.After(at):
		case free > 0:
			at, why = t, fmt.Sprintf("most of %s are used, and the others are reserved for changes; the next check is at %s", limit, FormatTime(t, now))
		default:
			at, why = t, fmt.Sprintf("the limit of %s is reached until %s", limit, FormatTime(t, now))
		}
	}
	for _, l := range c.Limits {
		free := 0
		if routine {
			free = keptForChanges(l.Most, l.Per)
		}
		// If n is larger than the limit, only a part can be sent at once.
		if before := l.Most - free - min(n, max(l.Most/2, 1)) + 1; len(c.sent) >= before {
			later(c.sent[len(c.sent)-before].Add(l.Per+margin(l.Per)), l.of(c.Name), free)
		}
	}
	for _, l := range c.left {
		free := 0
		if routine {
			free = l.limit / 4
		}
		if l.left-n < free {
			later(l.until, "the "+c.Name+" that the API allows", free)
		}
	}
	return at, why
}

// margin is added to a period, because the API may count a request later than rota. For periods below a minute this
// does not matter.
func margin(per time.Duration) time.Duration {
	if per < time.Minute {
		return 0
	}
	return time.Second
}

// FormatTime returns a time as text, without the date if it is today.
func FormatTime(t, now time.Time) string {
	t, now = t.UTC(), now.UTC()
	if t.YearDay() == now.YearDay() && t.Sub(now).Abs() < day {
		return t.Format(time.TimeOnly) + " UTC"
	}
	return t.Format(time.DateTime) + " UTC"
}

// count adds a request.
func (c *requestCount) count(now time.Time) {
	c.again = now.Add(retryAnswerWithin) // only used after a refusal
	for i := range c.left {
		c.left[i].left--
	}
	most := 0
	for _, l := range c.Limits {
		most = max(most, l.Most)
	}
	if c.sent = append(c.sent, now); len(c.sent) > 2*most {
		c.sent = slices.Clone(c.sent[len(c.sent)-most:])
	}
}

// find returns the counts of these kinds. The caller holds mu.
func (a *Account) find(kinds []RequestKind) []*requestCount {
	var out []*requestCount
	for _, k := range kinds {
		c := a.counts[k.Name]
		if c == nil {
			c = &requestCount{RequestKind: k}
			if a.counts == nil {
				a.counts = map[string]*requestCount{}
			}
			a.counts[k.Name] = c
		}
		c.RequestKind = k // the limits in the configuration may have changed
		out = append(out, c)
	}
	return out
}

// nextForAll returns when n more requests may be sent that belong to all these kinds.
func nextForAll(counts []*requestCount, now time.Time, routine bool, n int) (at time.Time, why string) {
	at = now
	for _, c := range counts {
		if t, text := c.next(now, routine, n); t.After(at) {
			at, why = t, text
		}
	}
	return at, why
}

// limitReached returns the reason for a request that may not be sent before at.
func limitReached(server, why string, at, now time.Time) *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeRateLimited, Transient: true, After: min(at.Sub(now), provider.MaxAfter), Server: server, Text: why,
		Advice: "rota waits, and then writes the newest records; if this happens often, raise min_gap and read_every, and check who else uses the account",
	}
}

// CheckLimit returns a reason if one of the next n requests of these kinds would have to wait longer than patience.
func (a *Account) CheckLimit(ctx context.Context, patience time.Duration, server string, kinds []RequestKind, n int) *provider.Reason {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if at, why := nextForAll(a.find(kinds), now, provider.UrgencyOf(ctx).IsRoutine(), n); at.After(now.Add(patience)) {
		return limitReached(server, why, at, now)
	}
	return checkReserve(ctx, a.find(kinds), server, now)
}

// WaitToSend waits until a request of all these kinds, the widest first, may be sent. If that takes longer than
// patience, it returns a reason.
func (a *Account) WaitToSend(ctx context.Context, patience time.Duration, server string, kinds []RequestKind) (*SentRequest, *provider.Reason) {
	last := time.Now().Add(patience)
	for {
		a.mu.Lock()
		now := time.Now()
		counts := a.find(kinds)
		at, why := nextForAll(counts, now, provider.UrgencyOf(ctx).IsRoutine(), 1)
		if !at.After(now) {
			for _, c := range counts {
				c.count(now)
			}
			a.mu.Unlock()
			return &SentRequest{account: a, counts: counts, at: now}, nil
		}
		a.mu.Unlock()
		if at.After(last) {
			return nil, limitReached(server, why, at, now)
		}
		t := time.NewTimer(at.Sub(now))
		select {
		case <-ctx.Done():
			t.Stop()
			return nil, limitReached(server, why, at, now)
		case <-t.C:
		}
	}
}

// SendNow counts a request that must not wait, whatever the limits say.
func (a *Account) SendNow(kinds []RequestKind) *SentRequest {
	a.mu.Lock()
	defer a.mu.Unlock()
	sent := &SentRequest{account: a, counts: a.find(kinds), at: time.Now()}
	for _, c := range sent.counts {
		c.count(sent.at)
	}
	return sent
}

// SentRequest is a request that was counted.
type SentRequest struct {
	account *Account
	counts  []*requestCount
	at      time.Time
}

// Accepted notes that the API accepted the request, and stores the limits from the header of the answer.
func (s *SentRequest) Accepted(h http.Header) {
	s.account.mu.Lock()
	defer s.account.mu.Unlock()
	for _, c := range s.counts {
		if s.at.After(c.refused) {
			c.until, c.strikes = time.Time{}, 0
		}
	}
	s.counts[0].left = limitsFromHeader(h, time.Now())
}

// Refused notes that the API refused the request because of a limit. after is the pause that the API asked for; 0: it
// named none. The pause applies only to the narrowest kind of the request, because the API does not say which limit
// was reached. refused returns when to try again.
func (s *SentRequest) Refused(after time.Duration) time.Duration {
	s.account.mu.Lock()
	defer s.account.mu.Unlock()
	c, now := s.counts[len(s.counts)-1], time.Now()
	if after <= 0 {
		if s.at.After(c.refused) { // not sent before the last refusal
			c.strikes++
		}
		after = min(time.Second<<min(max(c.strikes-1, 0), 10), provider.MaxAfter)
	}
	most := provider.MaxAfter
	for _, l := range c.Limits {
		most = min(max(most, l.Per), retryRefusedAfter)
	}
	if until := now.Add(min(after, longestPause)); until.After(c.until) {
		c.until = until
	}
	c.refused, c.again = now, now.Add(min(c.until.Sub(now), most))
	return min(c.again.Sub(now), provider.MaxAfter)
}

// pauseFromHeader returns the pause that the header of a refusal asks for, or 0. Retry-After wins, because the other
// headers may describe another limit: DigitalOcean refuses a burst for seconds, but names the end of its hourly limit.
func pauseFromHeader(h http.Header, now time.Time) time.Duration {
	if after, ok := retryafter.Pause(h, now); ok {
		return after
	}
	var after time.Duration
	for _, l := range limitsFromHeader(h, now) {
		if l.left == 0 {
			after = max(after, l.until.Sub(now))
		}
	}
	return after
}

// limitsFromHeader reads the remaining requests from a header. Cloudflare uses RateLimit
// (draft-ietf-httpapi-ratelimit-headers), DigitalOcean the older form with three headers.
func limitsFromHeader(h http.Header, now time.Time) []requestsLeft {
	var out []requestsLeft
	policies := rateItems(h.Get("RateLimit-Policy"))
	for name, item := range rateItems(h.Get("RateLimit")) {
		left, ok := item["r"]
		seconds, timed := item["t"]
		if ok && timed {
			out = append(out, requestsLeft{limit: policies[name]["q"], left: left, until: now.Add(boundedSeconds(seconds))})
		}
	}
	for _, prefix := range []string{"RateLimit-", "X-RateLimit-"} {
		left, err := strconv.Atoi(h.Get(prefix + "Remaining"))
		reset, rerr := strconv.Atoi(h.Get(prefix + "Reset"))
		if err != nil || rerr != nil || left < 0 {
			continue
		}
		if reset > 1e8 { // a Unix time, not a number of seconds
			reset = max(reset-int(now.Unix()), 0)
		}
		limit, _ := strconv.Atoi(h.Get(prefix + "Limit"))
		out = append(out, requestsLeft{limit: max(limit, 0), left: left, until: now.Add(boundedSeconds(reset))})
	}
	return out
}

// boundedSeconds returns n seconds, but at most retryRefusedAfter.
func boundedSeconds(n int) time.Duration {
	return time.Duration(min(max(n, 0), int(retryRefusedAfter/time.Second))) * time.Second
}

// rateItems reads a list such as "burst";q=100;w=60, "daily";q=1000;w=86400.
func rateItems(text string) map[string]map[string]int {
	out := map[string]map[string]int{}
	for item := range strings.SplitSeq(text, ",") {
		name, params, _ := strings.Cut(item, ";")
		values := map[string]int{}
		for param := range strings.SplitSeq(params, ";") {
			key, value, _ := strings.Cut(param, "=")
			if n, err := strconv.Atoi(strings.TrimSpace(value)); err == nil && n >= 0 {
				values[strings.TrimSpace(key)] = n
			}
		}
		out[strings.Trim(strings.TrimSpace(name), `"`)] = values
	}
	return out
}
