// Package route53 publishes records to Amazon Route 53, also as geolocation and weighted record sets. One change batch
// is one transaction.
package route53

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/route53"
	"github.com/aws/aws-sdk-go-v2/service/route53/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/retryafter"
	"github.com/rota-dns/rota/internal/util/text"
)

// Kind describes publishers of the type route53.
var Kind = settings.PublisherKind{
	Type: "route53", MaxRecords: 400, ReadEvery: provider.APIReadEvery, AloneReadGap: provider.APIReadGap,
	New: func() settings.Publisher { return &Options{Watch: true} },
}

// Options configure Amazon Route 53. The zero value uses the credentials of other AWS programs: from the
// environment, the shared files, or the role of the container or machine.
type Options struct {
	AccessKey text.Secret   // id of an access key; empty: as AWS programs find it
	SecretKey text.Secret   // of AccessKey
	Profile   string        // of the shared files; empty: the one that the environment names
	Role      string        // ARN of a role to assume (STS); empty: none
	Zone      string        // id of the only hosted zone to be written; empty: zones are found by their names
	Private   bool          // of zones that exist both public and private, the private one is meant
	Watch     bool          // find out when all of Route 53's name servers have a change
	Routing   bool          // write geolocation and weighted records
	Region    string        // empty: us-east-1 unless the environment names one; Route 53 has one for all
	Endpoint  string        // URL of the API; empty: Amazon's
	Timeout   time.Duration // of one request; 0: 15 seconds
	Proxy     text.Secret   // see rest.UseProxy

	Client http.RoundTripper
}

// Keys names the keys of the configuration.
func (o *Options) Keys(k settings.PublisherKeys) {
	k.RegionalAPI(&o.Endpoint, &o.Proxy)
	k.Pattern(&o.Role, "role", settings.Pattern{
		Want: "the ARN of a role", Pattern: `^arn:aws[a-z-]*:iam::[0-9]{12}:role/[\w+=,.@/-]{1,512}$`, Wrong: "is no role: want arn:aws:iam::ACCOUNT:role/NAME",
	}, "ARN of a role to take on.")
	k.Pattern(&o.Region, "region", settings.Pattern{
		Want: "a region", Pattern: `^[a-z]{2,}(-[a-z]+)+-[0-9]+$`, Wrong: "is no region: want one such as eu-central-1",
	}, "Signed for. Default: the environment's, else us-east-1.")
	k.Text(&o.Profile, "profile", settings.Optional, "Of the shared configuration files. Default: the environment's credentials.")
	k.Account(&o.AccessKey, "access_key", settings.Optional, "Id of an access key, instead of the environment's or a profile's.")
	k.Secret(&o.SecretKey, "secret_key", settings.Optional, "The secret of access_key.")
	k.Pattern(&o.Zone, "zone_id", settings.Pattern{
		Want: "the id of a hosted zone", Pattern: `^Z[A-Z0-9]{1,31}$`, Wrong: "is no id of a hosted zone: want one such as Z0123456789ABCDEFGHIJ",
	}, "Of the only hosted zone to be written. Default: found by name.")
	k.Bool(&o.Private, "private", "Of zones that exist both public and private, the private one is meant.")
	k.Choice(&o.Watch, "wait", "insync", "none", "insync (default): the status says when all of Route 53's servers have a change; none: it does not. No change waits for that.")
	k.Bool(&o.Routing, "routing", "Write geolocation records for services with policy.place, and weighted records for others with weights. Default: plain records.")
	k.Zones()
	k.Check(func() {
		if k.Has("access_key") != k.Has("secret_key") {
			k.Refuse("", "", "access_key and secret_key belong together")
		}
		if k.Has("profile") && k.Has("access_key") {
			k.Refuse("profile", "", "both profile and access_key say who it is")
		}
	})
}

// Open returns the backend with these options.
func (o *Options) Open(provider.Common) (provider.Backend, error) { return New(*o) }

// New returns a Backend for Route 53. A ChangeBatch deletes the listed records, with the fence, and creates
// the new ones. If any of them has changed since, Route 53 refuses the whole batch. Missing credentials cause an
// error only when they are first needed.
func New(o Options) (provider.Backend, error) {
	if o.AccessKey.IsZero() != o.SecretKey.IsZero() {
		return nil, errors.New("one part of an access key is missing: Route 53 needs both, or neither and credentials from elsewhere")
	}
	o.Timeout = cmp.Or(o.Timeout, 15*time.Second)
	who := &renewedCredentials{o: o}
	c, err := o.load(&who.hosts)
	if err != nil {
		return nil, err
	}
	who.source.Store(&c.Credentials)
	api := route53.NewFromConfig(c, func(r *route53.Options) {
		r.Credentials = who
		if o.Endpoint != "" {
			r.BaseEndpoint = &o.Endpoint
		}
	})
	d := &driver{
		o: o, api: api, who: who, account: rest.AccountOf("route53 "+o.Endpoint, o.account()), ids: map[rota.Name][]hostedZone{},
		syncs: map[rota.Name]*route53Sync{}, protections: map[rota.Name]knownProtections{},
	}
	return rest.NewBackend(d, 0), nil
}

// account returns whose requests are counted together. Amazon counts those of an account, whatever keys it uses.
func (o Options) account() string {
	if parts := strings.Split(o.Role, ":"); len(parts) > 4 {
		return parts[4] // of arn:aws:iam::123456789012:role/NAME
	}
	return cmp.Or(o.AccessKey.Reveal(), "profile "+o.Profile)
}

// route53Limits leave others of the account half of the ten requests a second that Amazon allows it.
var route53Limits = []rest.RequestKind{{Name: "requests", Limits: []rest.Limit{{Most: 5, Per: time.Second}}}}

// limitedTransport bounds the answers of an API.
type limitedTransport struct{ http.RoundTripper }

// RoundTrip carries a request; what an answer has beyond rest.MaxAnswer is not read.
func (c limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	a, err := c.RoundTripper.RoundTrip(r)
	if err == nil {
		_, list := rest.WithListSize(r.Context())
		a.Body = struct {
			io.Reader
			io.Closer
		}{io.TeeReader(io.LimitReader(a.Body, rest.MaxAnswer), list), a.Body}
	}
	return a, err
}

// The limits of Route 53.
const (
	route53Sets   = 1000  // records in a ChangeBatch
	route53Chars  = 32000 // characters of all their values
	route53Note   = 256   // characters of a comment
	route53Page   = 300   // sets on one page of a list
	route53PerSet = 4     // names of a larger zone that are listed one by one rather than with all of the zone
)

// route53Busy means that another change of the same hosted zone is still running.
const route53Busy = "PriorRequestNotComplete"

// driver calls the API.
type driver struct {
	o       Options
	api     *route53.Client
	who     *renewedCredentials
	account *rest.Account

	mu          sync.Mutex // guards what follows
	ids         map[rota.Name][]hostedZone
	syncs       map[rota.Name]*route53Sync
	protections map[rota.Name]knownProtections
}

// hostedZone is one of the zones of a name.
type hostedZone struct {
	id      string
	private bool
	sets    int64 // that it held when it was found
}

// Capabilities list the types that Route 53 has; there are more limits than one on a transaction, see pack.
func (d *driver) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceServer, Atomic: true, Routes: d.o.Routing, RouteLimits: d.o.RouteLimits(), Types: []rota.Type{
		rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, rota.TypeTXT, rota.TypePTR, rota.TypeMX, rota.TypeSRV, rota.TypeNS, typeCAA, typeHTTPS, typeSVCB,
	}}
}

// Types without a constant in internal/rota.
const (
	typeCAA   rota.Type = 257
	typeSVCB  rota.Type = 64
	typeHTTPS rota.Type = 65
)

func (d *driver) Pack(changes []rota.Change) int {
	const each = route53Chars / route53Sets
	const fence = 2 * 256
	return rest.Fitting(changes, route53Chars-fence, func(c rota.Change) int {
		n := 0
		for _, s := range slices.Concat(route53Wanted(c.Old), route53Wanted(c.New)) {
			for _, value := range s.values {
				n += max(each, len(value))
			}
		}
		return n
	})
}

// route53Call sends a request when the limits allow it. changes means that it changes something.
func route53Call[In, Out any](ctx context.Context, d *driver, changes bool, do func(context.Context, *In, ...func(*route53.Options)) (*Out, error), in *In) (*Out, error) {
	turn, why := d.account.WaitToSend(ctx, d.o.Timeout, "route53", route53Limits)
	if why != nil {
		return nil, why
	}
	ctx, cancel := context.WithTimeout(ctx, d.o.Timeout)
	defer cancel()
	if _, err := d.who.Retrieve(ctx); err != nil {
		return nil, &provider.Reason{
			Code: provider.CodeDenied, Transient: true, Server: "route53", Text: text.CleanReason("no credentials: %v", err),
			Advice: "check where the credentials should come from: keys, environment, shared files, or the role",
		}
	}
	rest.AddCost(ctx, route53Limits, 1)
	out, err := do(ctx, in)
	if err == nil {
		turn.Accepted(nil)
		return out, nil
	}
	said := route53Reason(err, changes)
	why, ok := errors.AsType[*provider.Reason](said)
	if !ok || why.Code != provider.CodeRateLimited {
		return nil, said
	}
	why.After = time.Second
	if api, ok := errors.AsType[smithy.APIError](err); !ok || api.ErrorCode() != route53Busy {
		var after time.Duration
		if a, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && a.Response != nil {
			after, _ = retryafter.Pause(a.Response.Header, time.Now())
		}
		why.After = turn.Refused(after)
	}
	return nil, why
}

func (d *driver) Zones(ctx context.Context) ([]rota.Name, error) {
	ids := map[rota.Name][]hostedZone{}
	add := func(z *types.HostedZone) {
		n, err := route53Name(aws.ToString(z.Name))
		if err != nil || z.Id == nil {
			return
		}
		ids[n] = append(ids[n], hostedZone{
			strings.TrimPrefix(*z.Id, "/hostedzone/"), z.Config != nil && z.Config.PrivateZone, aws.ToInt64(z.ResourceRecordSetCount),
		})
	}
	if d.o.Zone != "" {
		z, err := route53Call(ctx, d, false, d.api.GetHostedZone, &route53.GetHostedZoneInput{Id: &d.o.Zone})
		if err != nil {
			return nil, err
		}
		if z.HostedZone == nil {
			return nil, route53Malformed("an answer without the hosted zone")
		}
		add(z.HostedZone)
	} else if err := d.allZones(ctx, add); err != nil {
		return nil, err
	}
	// No release has written to a zone that does not fit, so this is no rest.HidingDriver.
	out, _ := rest.SplitZones(ids, func(n rota.Name) bool { return slices.ContainsFunc(ids[n], d.fits) })
	d.mu.Lock()
	d.ids = ids
	d.mu.Unlock()
	return out, nil
}

// fits reports whether the publisher may write a zone.
func (d *driver) fits(z hostedZone) bool { return z.private == d.o.Private || d.o.Zone != "" }

func (d *driver) Forget(zone rota.Name) {
	d.who.refused.Store(true)
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.ids, zone)
}

// allZones lists the account's zones.
func (d *driver) allZones(ctx context.Context, add func(*types.HostedZone)) error {
	in := &route53.ListHostedZonesInput{}
	return rest.ReadPages(ctx, "route53", func(ctx context.Context, _ string) (string, int, error) {
		page, err := route53Call(ctx, d, false, d.api.ListHostedZones, in)
		if err != nil {
			return "", 0, err
		}
		if page.MaxItems == nil { // Route 53 always sets it, so this is another server
			return "", 0, route53Malformed("the answer is no list of hosted zones")
		}
		for i := range page.HostedZones {
			add(&page.HostedZones[i])
		}
		if !page.IsTruncated {
			return "", len(page.HostedZones), nil
		}
		in.Marker = page.NextMarker
		return "after " + aws.ToString(page.NextMarker), len(page.HostedZones), nil
	})
}

func route53Malformed(text string) *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeMalformed, Transient: true, Server: "route53", Text: text, Advice: "check the endpoint, and proxies on the way to it",
	}
}

// find returns the hosted zone of a name.
func (d *driver) find(ctx context.Context, zone rota.Name) (hostedZone, error) {
	d.mu.Lock()
	found := d.ids[zone]
	d.mu.Unlock()
	if len(found) == 0 {
		if _, err := d.Zones(ctx); err != nil {
			return hostedZone{}, err
		}
		d.mu.Lock()
		found = d.ids[zone]
		d.mu.Unlock()
	}
	var fit []hostedZone
	var ids []string
	for _, z := range found {
		if d.fits(z) {
			fit, ids = append(fit, z), append(ids, z.id)
		}
	}
	switch len(fit) {
	case 0:
		return hostedZone{}, &provider.Reason{
			Code: provider.CodeNoZone, Zone: zone, Server: "route53", Text: fmt.Sprintf("the account has no such hosted zone that is %s", d.kind()),
			Advice: "create it there, or check what the credentials may see; rota never creates zones",
		}
	case 1:
		return fit[0], nil
	}
	return hostedZone{}, &provider.Reason{
		Code: provider.CodeNoZone, Zone: zone, Server: "route53", Text: "several hosted zones have this name: " + strings.Join(ids, ", "),
		Advice: "configure the id of the right one",
	}
}

func (d *driver) kind() string {
	if d.o.Private {
		return "private"
	}
	return "public"
}

func (d *driver) List(ctx context.Context, zone rota.Name, names []rota.Name) ([]rest.Record, error) {
	z, err := d.find(ctx, zone)
	if err != nil {
		return nil, err
	}
	if z.isListedWhole(names) {
		return d.walk(ctx, z.id, "")
	}
	var out []rest.Record
	for _, n := range names {
		some, err := d.walk(ctx, z.id, n)
		if err != nil {
			return nil, err
		}
		out = append(out, some...)
	}
	return out, nil
}

// walk lists the sets of a name, or of all names.
func (d *driver) walk(ctx context.Context, id string, only rota.Name) ([]rest.Record, error) {
	in := &route53.ListResourceRecordSetsInput{HostedZoneId: &id}
	if only != "" {
		in.StartRecordName = aws.String(route53Text(only.String()))
	}
	var out []rest.Record
	err := rest.ReadPages(ctx, "route53", func(ctx context.Context, _ string) (string, int, error) {
		page, err := route53Call(ctx, d, false, d.api.ListResourceRecordSets, in)
		if err != nil {
			return "", 0, err
		}
		if page.MaxItems == nil {
			return "", 0, route53Malformed("the answer is no list of records")
		}
		before := len(out)
		for _, s := range page.ResourceRecordSets {
			some, err := route53Entries(s)
			if err != nil {
				return "", 0, err
			}
			if only != "" && (len(some) == 0 || some[0].Key.Name != only) {
				return "", len(out) - before, nil
			}
			if len(some) > 0 {
				some[0].AliasOf = aliasTarget(s, id)
			}
			out = append(out, some...)
		}
		if !page.IsTruncated {
			return "", len(out) - before, nil
		}
		in.StartRecordName, in.StartRecordType, in.StartRecordIdentifier = page.NextRecordName, page.NextRecordType, page.NextRecordIdentifier
		mark := aws.ToString(page.NextRecordName) + " " + string(page.NextRecordType) + " " + aws.ToString(page.NextRecordIdentifier)
		return mark, len(out) - before, nil
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// isListedWhole reports whether List reads all of the zone for these names.
func (z hostedZone) isListedWhole(names []rota.Name) bool {
	return len(names) == 0 || len(names) > route53PerSet || z.sets > 0 && z.sets <= route53Page
}

// ListsWholeZone makes this a rest.AliasingDriver.
func (d *driver) ListsWholeZone(ctx context.Context, zone rota.Name, names []rota.Name) bool {
	z, err := d.find(ctx, zone)
	return err == nil && z.isListedWhole(names)
}

// aliasTarget returns the name of which a set is an alias, if that name is in the hosted zone with this id.
func aliasTarget(s types.ResourceRecordSet, zoneID string) rota.Name {
	if s.AliasTarget == nil || aws.ToString(s.AliasTarget.HostedZoneId) != zoneID {
		return ""
	}
	target, err := route53Name(aws.ToString(s.AliasTarget.DNSName))
	if err != nil {
		return "" // no service can have such a name
	}
	return target
}

// route53Entries are the records of a set. ID is the value as Route 53 has it, which a DELETE must repeat.
func route53Entries(s types.ResourceRecordSet) ([]rest.Record, error) {
	if aws.ToString(s.Name) == "" {
		return nil, route53Malformed("a record without a name")
	}
	n, err := route53Name(*s.Name)
	if err != nil {
		return nil, nil // no service can have such a name
	}
	locked, tag := "", route53Tag(s)
	switch {
	case s.AliasTarget != nil:
		locked = "is an alias of something at Amazon"
	case s.TrafficPolicyInstanceId != nil:
		locked = "belongs to a traffic policy"
	case s.SetIdentifier != nil && tag == "":
		locked = "belongs to a routing policy (weighted, latency, failover, …)"
	case s.HealthCheckId != nil:
		locked = "depends on a health check of Amazon's"
	}
	var source rest.RoutedSource
	if locked != "" || tag != "" {
		source = new(listedSet(s))
	}
	ttl := uint32(min(max(aws.ToInt64(s.TTL), 0), 1<<31-1))
	var out []rest.Record
	for _, r := range s.ResourceRecords {
		e := rest.NewRecord(n, string(s.Type), ttl, octets(aws.ToString(r.Value), 8, 10))
		e.ID, e.Tag, e.Source = aws.ToString(r.Value), tag, source
		e.Locked = cmp.Or(locked, e.Locked)
		out = append(out, e)
	}
	if len(out) == 0 {
		e := rest.NewRecord(n, string(s.Type), ttl, "")
		e.Locked, e.Source = cmp.Or(locked, "has no data"), source
		out = append(out, e)
	}
	return out, nil
}

func (d *driver) Commit(ctx context.Context, b provider.Batch, held []rest.Record) error {
	z, err := d.find(ctx, b.Zone)
	if err != nil {
		return err
	}
	listed := route53ByKey(held)
	goes, err := deletions(b.Replaced())
	if err != nil {
		return err
	}
	var comes []types.Change
	for _, c := range append([]rota.Change{b.Fence}, b.Changes...) {
		old, next := route53Listed(listed[c.Key()]), route53Wanted(c.New)
		goes = append(goes, route53Changes(types.ChangeActionDelete, c.Key(), old, next)...)
		comes = append(comes, route53Changes(types.ChangeActionCreate, c.Key(), next, old)...)
	}
	answer, err := route53Call(ctx, d, true, d.api.ChangeResourceRecordSets, &route53.ChangeResourceRecordSetsInput{
		HostedZoneId: &z.id, ChangeBatch: &types.ChangeBatch{Changes: append(goes, comes...), Comment: aws.String(route53Comment(b.Fence.New))},
	})
	if err != nil {
		return err
	}
	if answer.ChangeInfo == nil || answer.ChangeInfo.Id == nil {
		r := route53Malformed("the answer is not about the change")
		r.InDoubt = true
		return r
	}
	if d.o.Watch {
		d.watch(b.Zone, answer.ChangeInfo)
	}
	return nil
}

// route53Comment returns the comment of a change, with its owner, for the logs of Amazon.
func route53Comment(fence rota.RRset) string {
	if len(fence.Data) == 0 {
		return "rota gives the zone up"
	}
	text := "rota " + fence.Data[0]
	return text[:min(len(text), route53Note)]
}

// route53Text writes a name or data with Route 53's octal escapes instead of the DNS's decimal ones.
func route53Text(text string) string { return octets(text, 10, 8) }

// route53Name reads a name with Route 53's octal escapes.
func route53Name(text string) (rota.Name, error) { return rest.ParseName(octets(text, 8, 10)) }

// octets converts each \DDD from one base to another, and leaves other text as it is.
func octets(text string, from, to int) string {
	if !strings.Contains(text, `\`) {
		return text
	}
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' || i+1 == len(text) {
			b.WriteByte(text[i])
			continue
		}
		if i+3 < len(text) {
			if n, err := strconv.ParseUint(text[i+1:i+4], from, 8); err == nil {
				fmt.Fprintf(&b, map[int]string{8: "\\%03o", 10: "\\%03d"}[to], n)
				i += 3
				continue
			}
		}
		b.WriteString(text[i : i+2])
		i++
	}
	return b.String()
}

// route53Reason says what an error of the AWS library means. changes says that the request changes something.
func route53Reason(err error, changes bool) error {
	r := &provider.Reason{Server: "route53", Transient: true, InDoubt: changes}
	say := func(code provider.Code, advice string) { r.Code, r.Advice = code, advice }
	api, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		return route53Transport(err, r)
	}
	status := 0
	if a, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		status = a.HTTPStatusCode()
	}
	r.Text = text.CleanReason("HTTP %d, %s: %s", status, api.ErrorCode(), api.ErrorMessage())
	if status < 500 {
		r.InDoubt = false
	}
	switch code := api.ErrorCode(); code {
	case "InvalidChangeBatch":
		said := api.ErrorMessage()
		if b, ok := errors.AsType[*types.InvalidChangeBatch](err); ok {
			said += " " + strings.Join(b.Messages, " ")
		}
		says := func(words string) bool { return strings.Contains(said, words) }
		r.Transient = false
		r.Text = text.CleanReason("Route 53 says: %s", said)
		switch advice := adviceOnProtection(said); {
		case advice != "":
			say(provider.CodeUnsupported, advice)
		case says("was not found"), says("do not match"), says("already exists"):
			return fmt.Errorf("%w: %s", provider.ErrChanged, text.CleanReason("%s", said))
		case says("conflicts with other records"):
			say(provider.CodeOther, "remove the other records, or use no alias, fallback or Kubernetes target for this name")
		case says("is not permitted in zone"):
			say(provider.CodeNotZone, "check the zone of the service")
		default:
			say(provider.CodeUnsupported, "see what Route 53 says")
		}
	case "RequestTimeout", "RequestTimeoutException", "RequestAbortedException": // HTTP 400 or 408
		say(provider.CodeUnreachable, "the request was cut off; check the network between this host and Amazon")
		r.InDoubt = changes
	case "NoSuchHostedZone", "HostedZoneNotFound":
		say(provider.CodeNoZone, "check the zone's id and account; rota never creates zones")
		r.Transient = false
	case "AccessDenied", "AccessDeniedException", "InvalidClientTokenId", "SignatureDoesNotMatch", "ExpiredToken", "UnrecognizedClientException",
		"IncompleteSignature", "MissingAuthenticationToken", "OptInRequired":
		say(provider.CodeDenied, "check the credentials and their policy: route53:ListHostedZones (GetHostedZone with a zone's id), ListResourceRecordSets, ChangeResourceRecordSets and GetChange")
		r.Transient = false
	case "RequestExpired":
		say(provider.CodeBadTime, "clock skew: check this host's clock")
	case "InvalidInput", "InvalidDomainName", "InvalidArgument":
		say(provider.CodeUnsupported, "see what Route 53 says")
		r.Transient = false
	case "LimitsExceeded":
		say(provider.CodeQuota, "ask Amazon for more, or use fewer names")
		r.Transient = false
	default:
		_, throttled := retry.DefaultThrottleErrorCodes[code] // most come with HTTP 400; route53Busy is among them
		switch {
		case throttled:
			say(provider.CodeRateLimited, "rota waits; Route 53 takes five requests a second from all of an account")
		case status >= 500:
			say(provider.CodeServfail, "the trouble is on Amazon's side")
		case status == http.StatusTooManyRequests:
			say(provider.CodeRateLimited, "rota waits; see whether somebody else uses the same account")
		case status == http.StatusUnauthorized || status == http.StatusForbidden:
			say(provider.CodeDenied, "check the credentials and their policy")
			r.Transient = false
		case status == http.StatusNotFound:
			say(provider.CodeNoZone, "check the zone's id and account; rota never creates zones")
			r.Transient = false
		case status >= 300 && status < 400:
			say(provider.CodeMalformed, "check the endpoint, and proxies on the way to it")
		default:
			say(provider.CodeUnsupported, "see what Route 53 says")
			r.Transient = false
		}
	}
	return r
}

// route53Transport fills the reason of an error that no API gave.
func route53Transport(err error, r *provider.Reason) error {
	r.Text = text.CleanReason("%v", err)
	if u, ok := errors.AsType[*url.Error](err); ok {
		r.Text = text.CleanReason("%v", u.Err) // without the URL
	}
	if a, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && a.HTTPStatusCode() != 0 {
		r.Code, r.Advice = provider.CodeMalformed, "check the endpoint, and proxies on the way to it"
	} else {
		r.Code, r.Advice = provider.CodeUnreachable, "check that Amazon can be reached from here"
		if s := rest.ProxyFault(err); s != "" {
			r.Text, r.Advice = text.CleanReason("%s", s), rest.ProxyAdvice
		}
	}
	return r
}
