// Package reboot takes a server out of the DNS before it shuts down, and brings it back after the boot. The unit
// config/rota-drain@.service runs the two steps as `rota drain --reboot` and `rota ready --reboot`.
//
// The node chooses the endpoints, in internal/api/reboot.go. The server stores nothing: it recognizes its drains by
// their author. Neither step uses --here, because two nodes that decide alone could each drain their own server.
//
// # Files
//
//   - What both steps share: reboot.go
//   - The shutdown: leave.go, clients.go
//   - The boot: return.go
//   - The running unit, and the order in which systemd stops services: unit.go, stoporder.go
//   - Endpoints of this machine that no instance of the unit drains: undrained.go
package reboot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/await"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// drainLasts is how long a server may stay away. Then its failed checks count again, and people are told.
const drainLasts = 15 * time.Minute

// Server is the machine that reboots.
type Server struct {
	Client *client.Client
	Match  string            // its endpoints
	Tell   func(line string) // reports the progress
}

// Preview reports what a shutdown would drain now, and changes nothing.
func (s Server) Preview(ctx context.Context) error {
	_, err := s.preview(ctx)
	return err
}

func (s Server) preview(ctx context.Context) (api.OverrideReply, error) {
	reply, err := s.drain(ctx, true)
	if err == nil {
		s.report(previewWords, reply)
	}
	return reply, err
}

func (s Server) drain(ctx context.Context, dryRun bool) (reply api.OverrideReply, err error) {
	req := api.OverrideRequest{
		Match: s.Match, Action: string(rota.ActionDrain), For: drainLasts.String(), Reason: "the server reboots",
		Reboot: true, DryRun: dryRun,
	}
	err = s.Client.Call(ctx, http.MethodPost, "/api/v1/overrides", nil, req, &reply)
	return reply, err
}

// getter is client.Client.Get, or a method like it.
type getter func(ctx context.Context, path string, query url.Values, out any) error

// endpoints returns the endpoints of the server, as far as the token may see them.
func (s Server) endpoints(ctx context.Context, get getter) ([]status.EndpointView, error) {
	var list api.List[status.EndpointView]
	err := get(ctx, "/api/v1/endpoints", url.Values{"match": {s.Match}, "reboot": {"true"}}, &list)
	return list.Items, err
}

// leftOutReasons continue a sentence that names some services.
var leftOutReasons = map[api.LeftOutCause]string{
	api.LeftOutWaitsForPerson:  ", because the failover or failback waits for a person",
	api.LeftOutNoOtherEndpoint: ", because no other endpoint works",
	api.LeftOutDown:            ", because the checks already fail",
}

// words begin the lines of a report.
type words struct{ drains, leavesOut, awaits string }

var (
	shutdownWords = words{"draining", "leaving out", "waiting for"}
	previewWords  = words{"a shutdown would drain", "a shutdown would leave out", "a shutdown would wait for"}
)

// report names the drained endpoints briefly, and each endpoint that was left out, because its clients may notice.
func (s Server) report(w words, reply api.OverrideReply) {
	if len(reply.Set) > 0 {
		s.Tell(w.drains + " " + few(drainedBy(reply)))
	}
	var causes []api.LeftOutCause
	names := map[api.LeftOutCause][]string{}
	var substitutes []string
	for _, left := range reply.LeftOut {
		if left.Awaits.IsValid() {
			substitutes = append(substitutes, left.Awaits.String())
			continue
		}
		if !slices.Contains(causes, left.Cause) {
			causes = append(causes, left.Cause)
		}
		names[left.Cause] = append(names[left.Cause], left.Endpoint.String())
	}
	for _, cause := range causes {
		s.Tell(w.leavesOut + " " + strings.Join(names[cause], ", ") + leftOutReasons[cause])
	}
	if len(substitutes) > 0 {
		s.Tell(fmt.Sprintf("%s %s to return from its reboot, because no other endpoint can take the clients of %s",
			w.awaits, humanize.Few(humanize.Distinct(substitutes), ", "), few(awaiting(reply))))
	}
	if reply.Limited {
		s.Tell("the token is limited to some names; if other names use this server, add them to the token's names")
	}
	if names := drainedInOneFamily(reply); len(names) > 0 {
		s.Tell(fmt.Sprintf("warning: %s selects only one address family of %s; if the server has both IPv4 and IPv6 endpoints, "+
			"give them a label, and use label:KEY=VALUE instead", s.Match, humanize.Few(names, ", ")))
	}
}

// drainedBy returns the endpoints that a request has drained.
func drainedBy(reply api.OverrideReply) (ids []rota.EndpointID) {
	for _, o := range reply.Set {
		ids = append(ids, o.Endpoint)
	}
	return ids
}

// awaiting returns the endpoints that were left out only because their substitute reboots.
func awaiting(reply api.OverrideReply) (ids []rota.EndpointID) {
	for _, left := range reply.LeftOut {
		if left.Awaits.IsValid() {
			ids = append(ids, left.Endpoint)
		}
	}
	return ids
}

func namesOf(ids []rota.EndpointID) (names []string) {
	for _, id := range ids {
		names = append(names, id.String())
	}
	return names
}

func few(ids []rota.EndpointID) string { return humanize.Few(namesOf(ids), ", ") }

// drainedInOneFamily returns the services that answer with an address family of which the match has no endpoint.
// rota cannot know which addresses belong to one machine, so this is only a reason for a warning.
func drainedInOneFamily(reply api.OverrideReply) (names []string) {
	type family struct {
		service string
		isIPv4  bool
	}
	isMatched := map[family]bool{}
	for _, o := range reply.Set {
		isMatched[family{o.Endpoint.Service.Short(), o.Endpoint.Address.Is4()}] = true
	}
	for _, left := range reply.LeftOut {
		isMatched[family{left.Endpoint.Service.Short(), left.Endpoint.Address.Is4()}] = true
	}
	for _, svc := range reply.Answers {
		isOfOtherFamily := func(answer string) bool {
			address, err := netip.ParseAddr(answer)
			return err == nil && !isMatched[family{svc.Service, address.Is4()}]
		}
		if slices.ContainsFunc(svc.Answer, isOfOtherFamily) {
			names = append(names, svc.Service)
		}
	}
	return names
}

// retry repeats a step while its error may pass, at most for some time. It reports the first error, because the
// wait can be long.
func (s Server) retry(ctx context.Context, within time.Duration, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var last error
	for {
		err := step(ctx)
		if err == nil || !mayPass(err) {
			return err
		}
		if ctx.Err() != nil {
			return cmp.Or(last, err) // an earlier error has the cause
		}
		if last == nil {
			s.Tell(fmt.Sprintf("trying again for up to %s: %v", humanize.Span(within), err))
		}
		last = err
		if clock.Pause(ctx, await.Interval, nil) != nil {
			return last
		}
	}
}

// mayPass reports whether an error can end by itself, as during a restart of rota or an election. A conflict passes
// too: another server was drained at the same moment, and the next request leaves out the names that both serve.
func mayPass(err error) bool {
	if p, answered := errors.AsType[*client.Problem](err); answered {
		return p.Status == http.StatusConflict || p.Status >= http.StatusInternalServerError
	}
	code := exitcode.Of(err)
	return code != exitcode.Usage && code != exitcode.Denied
}
