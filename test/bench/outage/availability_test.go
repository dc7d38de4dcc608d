//go:build linux

package outage

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"
)

// countUnavailable reads the figure of the web page from each node that clients reach, when the outage begins and when the
// clients stop measuring. It sets l.counted.
func (l *lab) countUnavailable(names []string, length time.Duration) {
	var nodes []int
	for i, site := range l.nodes {
		if l.reached(site) && (i > 0 || !l.losesFirstNode()) {
			nodes = append(nodes, i)
		}
	}
	l.counted = make([]float64, len(nodes))
	<-l.failed
	for i, node := range nodes {
		l.counted[i] -= l.unavailable(node, names)
	}
	time.Sleep(time.Until(l.began.Add(length)))
	for i, node := range nodes {
		l.counted[i] += l.unavailable(node, names)
	}
}

// unavailable returns for how many seconds a node counts these names as unavailable, on average.
func (l *lab) unavailable(node int, names []string) (mean float64) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(l.nodeDirs[node], "data", "api.sock"))
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: time.Minute}
	for _, name := range names {
		var history struct {
			Availability [1]struct {
				Periods [1]struct {
					Unavailable *time.Duration `json:"unavailable_ns"`
				}
			}
		}
		reply, err := client.Get("http://localhost/api/v1/history?steps=1&name=" + name)
		if err == nil {
			err = json.NewDecoder(reply.Body).Decode(&history)
			reply.Body.Close()
		}
		lost := history.Availability[0].Periods[0].Unavailable
		if lost == nil {
			l.b.Errorf("%s: n%d gives no availability of %s: %v", l.name, node, name, err)
			continue
		}
		mean += lost.Seconds() / float64(len(names))
	}
	return mean
}

// lostBehindResolvers is what the page tries to calculate. Unlike lab.seconds, it never counts missing hosts.
func (l *lab) lostBehindResolvers() (mean float64) {
	for _, s := range l.rota.resolvers {
		mean += s.samples.seconds().lost / float64(len(l.rota.resolvers))
	}
	return mean
}

// tolerance is interval + TTL, in seconds.
func (o *outage) tolerance() float64 { return (cmp.Or(o.interval, timing.Interval) + ttl).Seconds() }

// misleadsChecks returns why checks fail for hosts that serve clients, or "". The page may then count too much.
func (o *outage) misleadsChecks() string {
	switch {
	case o.onlyChecksFail():
		return "the checks fail, but the hosts serve"
	case o.line != lineWorks && o.loss == nothing:
		return "a node cannot reach a host that clients reach"
	}
	return ""
}

// compareAvailability prints what the pages count beside what clients lost, and returns the rows that differ too much.
func compareAvailability(labs []*lab) (wrong []string) {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprint(w, "\nunavailable seconds\tbehind Unbound\ton the page of each node\tmay differ by\t\n")
	for _, l := range labs {
		measured, result := l.lostBehindResolvers(), "agrees"
		differs := slices.ContainsFunc(l.counted, func(x float64) bool { return math.Abs(x-measured) > l.tolerance() })
		// Most losses are smaller than the tolerance, so a page that counts nothing would agree with them.
		overlooked := measured > 1 && slices.Min(l.counted) <= 0
		tooLow := overlooked || slices.Min(l.counted) < measured-l.tolerance()
		switch {
		case tooLow || differs && l.misleadsChecks() == "":
			result = "DIFFERS"
			wrong = append(wrong, fmt.Sprintf("%s: clients lost %.1f s, but the pages count %.1f", l.name, measured, l.counted))
		case differs:
			result = "cannot agree: " + l.misleadsChecks()
		}
		fmt.Fprintf(w, "%s\t%.1f\t%.1f\t%.0f\t%s\n", l.name, measured, l.counted, l.tolerance(), result)
	}
	return wrong
}
