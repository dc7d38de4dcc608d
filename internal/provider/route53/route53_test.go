package route53

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/resolve"
)

func TestMain(m *testing.M) {
	// No test may find the credentials of the machine on which it runs.
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	providertest.Main(m)
}

var www = rota.Key{Name: "www.example.test.", Type: rota.TypeA}

// fakeRoute53 is Route 53 as its API reference and its users describe it. It sorts record sets by their labels from
// the right, uses octal escapes, and applies change batches completely or not at all.
type fakeRoute53 struct {
	*providertest.Front
	t   testing.TB
	key string // of an account of its own

	whole bool // the zone says that it fits on one page, as it does then

	mu      sync.Mutex // guards what follows
	sets    map[string]r53Set
	listed  bool
	changes int
	asked   int       // for a change
	pending int       // times that a change is not everywhere yet
	trouble [3]string // HTTP status, code and message that every request is answered with; empty: none
	pause   string    // Retry-After of trouble

	protected map[string]string // the comments of protections, by name and type
	guardrail string            // the status of ACTIVE_RECORD_CHECK; empty: the zone has no features
	denied    []string          // which of the requests for protections the policy does not allow
	questions int               // requests for protections and guardrails
}

type r53Set struct {
	Name    string     `xml:"Name"`
	Type    string     `xml:"Type"`
	SetID   string     `xml:"SetIdentifier,omitempty"`
	Weight  string     `xml:"Weight,omitempty"`
	Geo     *r53Geo    `xml:"GeoLocation"`
	TTL     string     `xml:"TTL,omitempty"`
	Values  []r53Value `xml:"ResourceRecords>ResourceRecord,omitempty"`
	AliasTo *r53Alias  `xml:"AliasTarget"`

	Failover      string `xml:",omitempty"`
	HealthCheckID string `xml:"HealthCheckId,omitempty"`
	TrafficPolicy string `xml:"TrafficPolicyInstanceId,omitempty"`
}

type r53Alias struct {
	HostedZoneID         string `xml:"HostedZoneId"`
	DNSName              string
	EvaluateTargetHealth bool
}

type r53Value struct {
	Value string
}

func byValue(a, b r53Value) int { return strings.Compare(a.Value, b.Value) }

func (s r53Set) key() string { return strings.TrimSpace(s.Name + " " + s.Type + " " + s.SetID) }

var route53Accounts atomic.Int32

func newFakeRoute53(t testing.TB) providertest.API {
	f := &fakeRoute53{t: t, key: fmt.Sprintf("AKIAROTA%d", route53Accounts.Add(1)), sets: map[string]r53Set{}}
	f.Front = &providertest.Front{Handler: f, ZoneID: "Z1", Changes: func(r *http.Request, _ []byte) bool { return r.Method == http.MethodPost }}
	f.XMLError = "<ErrorResponse><Error><Message>%s</Message></Error></ErrorResponse>"
	f.Edit("example.test.", append([]string{
		"example.test. 172800 IN NS ns-1.awsdns-00.com.", "example.test. 900 IN SOA ns-1.awsdns-00.com. awsdns-hostmaster.amazon.com. 1 7200 900 1209600 86400",
	}, providertest.Foreign...), nil)
	return f
}

func (f *fakeRoute53) Backend(t testing.TB) provider.Backend {
	b, err := New(Options{AccessKey: providertest.Secret(f.key), SecretKey: providertest.Secret(f.Secret()), Region: "us-east-1", Client: f.Front})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (f *fakeRoute53) Secret() string { return "hush-this-is-the-aws-secret" }

func (f *fakeRoute53) Records(string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []string
	for _, s := range f.sets {
		if s.Type == "SOA" || s.Type == "NS" && s.Name == "example.test." {
			continue
		}
		for _, v := range s.Values {
			if s.Type == "HTTPS" {
				v.Value = strings.ReplaceAll(v.Value, `"`, "")
			}
			out = append(out, fmt.Sprintf("%s %s IN %s %s", strings.ReplaceAll(s.Name, `\052`, "*"), s.TTL, s.Type, v.Value))
		}
	}
	slices.Sort(out)
	return out
}

func (f *fakeRoute53) Edit(_ string, add, remove []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, line := range remove {
		p := strings.SplitN(line, " ", 5)
		k := strings.ReplaceAll(p[0], "*", `\052`) + " " + p[3]
		s := f.sets[k]
		s.Values = slices.DeleteFunc(slices.Clone(s.Values), func(v r53Value) bool { return v.Value == p[4] })
		f.sets[k] = s
		if len(s.Values) == 0 {
			delete(f.sets, k)
		}
	}
	for _, line := range add {
		p := strings.SplitN(line, " ", 5)
		s := r53Set{Name: strings.ReplaceAll(p[0], "*", `\052`), Type: p[3]}
		s.Values = append(slices.Clone(f.sets[s.key()].Values), r53Value{p[4]})
		s.TTL = p[1]
		f.sets[s.key()] = s
	}
}

func (f *fakeRoute53) Fail(k providertest.Fault, n int) bool {
	switch k {
	case providertest.FaultStale, providertest.FaultPartial:
		return false // lists hold what is pending, and a batch is a transaction
	case providertest.FaultLoop:
		return false // a list of one name ends at the next one; see TestRoute53Locked
	}
	return f.Front.Fail(k, n)
}

func (f *fakeRoute53) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential="+f.key+"/") {
		f.t.Errorf("a request without a signature: %s", r.URL)
	}
	path := strings.TrimSuffix(strings.TrimPrefix(r.URL.Path, "/2013-04-01"), "/")
	switch {
	case f.trouble[0] != "":
		status, _ := strconv.Atoi(f.trouble[0])
		if f.pause != "" {
			w.Header().Set("Retry-After", f.pause)
		}
		f.refuse(w, status, f.trouble[1], f.trouble[2])
	case r.Method == http.MethodGet && path == "/hostedzone":
		count := ""
		if f.whole {
			count = fmt.Sprintf("<ResourceRecordSetCount>%d</ResourceRecordSetCount>", len(f.sets))
		}
		f.answer(w, `<ListHostedZonesResponse xmlns="https://route53.amazonaws.com/doc/2013-04-01/"><HostedZones>`+
			`<HostedZone><Id>/hostedzone/Z1</Id>`+count+`<Name>example.test.</Name><CallerReference>a</CallerReference><Config><PrivateZone>false</PrivateZone></Config></HostedZone>`+
			`<HostedZone><Id>/hostedzone/Z2</Id><Name>example.test.</Name><CallerReference>b</CallerReference><Config><PrivateZone>true</PrivateZone></Config></HostedZone>`+
			`<HostedZone><Id>/hostedzone/Z3</Id><Name>twin.test.</Name><CallerReference>c</CallerReference></HostedZone>`+
			`<HostedZone><Id>/hostedzone/Z4</Id><Name>twin.test.</Name><CallerReference>d</CallerReference></HostedZone>`+
			`<HostedZone><Id>/hostedzone/Z5</Id><Name>`+providertest.UnicodeZone+`</Name></HostedZone>`+
			`<HostedZone><Id>/hostedzone/Z5</Id><Name>`+providertest.UnreadableZone+`</Name></HostedZone>`+
			`<HostedZone><Id>/hostedzone/Z6</Id><Name>www.example.test.</Name><Config><PrivateZone>true</PrivateZone></Config></HostedZone>`+
			`</HostedZones><IsTruncated>false</IsTruncated><MaxItems>100</MaxItems></ListHostedZonesResponse>`)
	case r.Method == http.MethodGet && (path == pathOfGuardrails || path == pathOfProtections):
		f.showProtections(w, r, path)
	case r.Method == http.MethodGet && path == "/hostedzone/Z1/rrset":
		f.list(w, r)
	case r.Method == http.MethodPost && path == "/hostedzone/Z1/rrset":
		f.change(w, r)
	case r.Method == http.MethodGet && strings.HasPrefix(path, "/change/C"):
		f.asked++
		status := "INSYNC"
		if f.asked <= f.pending {
			status = "PENDING"
		}
		f.answer(w, `<GetChangeResponse><ChangeInfo><Id>/change/C1</Id><Status>`+status+`</Status><SubmittedAt>2026-01-01T00:00:00Z</SubmittedAt></ChangeInfo></GetChangeResponse>`)
	default:
		f.refuse(w, 404, "NoSuchHostedZone", "No hosted zone found with ID: "+path)
	}
}

func (f *fakeRoute53) answer(w http.ResponseWriter, body string) {
	w.Header().Set("Content-Type", "text/xml")
	io.WriteString(w, `<?xml version="1.0"?>`+"\n"+body)
}

func (f *fakeRoute53) refuse(w http.ResponseWriter, status int, code, message string) {
	w.Header().Set("Content-Type", "text/xml")
	w.WriteHeader(status)
	fmt.Fprintf(w, `<ErrorResponse xmlns="https://route53.amazonaws.com/doc/2013-04-01/"><Error><Type>Sender</Type><Code>%s</Code><Message>`, code)
	xml.EscapeText(w, []byte(message))
	io.WriteString(w, `</Message></Error><RequestId>r</RequestId></ErrorResponse>`)
}

// reversed is the order of a list: by labels from the right.
func reversed(name string) string {
	labels := strings.Split(strings.TrimSuffix(name, "."), ".")
	slices.Reverse(labels)
	return strings.Join(labels, "\x00")
}

func (f *fakeRoute53) list(w http.ResponseWriter, r *http.Request) {
	f.listed = true
	var sets []r53Set
	if !f.Playing(providertest.FaultEmpty) {
		for _, s := range f.sets {
			sets = append(sets, s)
		}
	}
	if f.Playing(providertest.FaultAlien) {
		sets = append(sets, r53Set{Name: "alias.example.test.", Type: "A", AliasTo: &r53Alias{DNSName: "lb.amazonaws.com."}},
			r53Set{Name: "odd.type.example.test.", Type: "NAPTR", TTL: "60", Values: []r53Value{{`10 100 "s" "SIP+D2U" "" _sip._udp.example.test.`}}},
			r53Set{Name: "new.example.test.", Type: "QUANTUM", TTL: "60", Values: []r53Value{{"|0> + |1>"}}},
			r53Set{Name: "w.example.test.", Type: "A", SetID: "blue", Weight: "1", TTL: "60", Values: []r53Value{{"198.51.100.1"}}})
	}
	slices.SortFunc(sets, func(a, b r53Set) int {
		return strings.Compare(reversed(a.Name)+" "+a.Type+" "+a.SetID, reversed(b.Name)+" "+b.Type+" "+b.SetID)
	})
	name, kind := r.URL.Query().Get("name"), r.URL.Query().Get("type")
	from := 0
	if name != "" {
		name = strings.ReplaceAll(name, "*", `\052`)
		for from < len(sets) && reversed(sets[from].Name)+" "+sets[from].Type+" "+sets[from].SetID < reversed(name)+" "+kind+" "+r.URL.Query().Get("identifier") {
			from++
		}
	}
	page := 4
	if len(sets) > 100 || f.whole {
		page = 300
	}
	end := min(from+page, len(sets))
	var b strings.Builder
	b.WriteString(`<ListResourceRecordSetsResponse xmlns="https://route53.amazonaws.com/doc/2013-04-01/"><ResourceRecordSets>`)
	for _, s := range sets[from:end] {
		text, err := xml.Marshal(struct {
			XMLName xml.Name `xml:"ResourceRecordSet"`
			r53Set
		}{r53Set: s})
		if err != nil {
			f.t.Error(err)
		}
		b.Write(text)
	}
	b.WriteString(`</ResourceRecordSets>`)
	if end < len(sets) || f.Playing(providertest.FaultLoop) {
		next := sets[0]
		if !f.Playing(providertest.FaultLoop) {
			next = sets[end]
		}
		fmt.Fprintf(&b, `<IsTruncated>true</IsTruncated><NextRecordName>%s</NextRecordName><NextRecordType>%s</NextRecordType>`, next.Name, next.Type)
		if next.SetID != "" {
			fmt.Fprintf(&b, `<NextRecordIdentifier>%s</NextRecordIdentifier>`, next.SetID)
		}
	} else {
		b.WriteString(`<IsTruncated>false</IsTruncated>`)
	}
	fmt.Fprintf(&b, `<MaxItems>%d</MaxItems></ListResourceRecordSetsResponse>`, page)
	f.answer(w, b.String())
}

func (f *fakeRoute53) change(w http.ResponseWriter, r *http.Request) {
	if !f.listed {
		f.t.Error("a write before a list")
	}
	var in struct {
		Changes []struct {
			Action string
			Set    r53Set `xml:"ResourceRecordSet"`
		} `xml:"ChangeBatch>Changes>Change"`
	}
	if err := xml.NewDecoder(r.Body).Decode(&in); err != nil {
		f.refuse(w, 400, "InvalidInput", err.Error())
		return
	}
	var messages []string
	say := func(format string, args ...any) { messages = append(messages, fmt.Sprintf(format, args...)) }
	next := map[string]r53Set{}
	for k, s := range f.sets {
		next[k] = s
	}
	records, chars := 0, 0
	for _, c := range in.Changes {
		s := c.Set
		s.Name = strings.ReplaceAll(strings.ToLower(s.Name), "*", `\052`)
		slices.SortFunc(s.Values, byValue)
		for _, v := range s.Values {
			records++
			chars += len(v.Value)
		}
		old, there := next[s.key()]
		slices.SortFunc(old.Values, byValue)
		what := fmt.Sprintf("[name='%s', type='%s']", s.Name, s.Type)
		comment, isProtected := f.protected[s.Name+" "+s.Type]
		switch {
		case isProtected:
			say("RRSet with DNS name %s, type %s is protected and cannot be changed. Protection comment: %q.", s.Name, s.Type, comment)
		case !strings.HasSuffix(s.Name, "example.test."):
			say("RRSet with DNS name %s is not permitted in zone example.test.", s.Name)
		case c.Action == "DELETE" && !there:
			say("Tried to delete resource record set %s but it was not found", what)
		case c.Action == "DELETE" && !reflect.DeepEqual(old, s):
			say("Tried to delete resource record set %s but the values provided do not match the current values", what)
		case c.Action == "DELETE":
			delete(next, s.key())
		case c.Action == "CREATE" && there:
			say("Tried to create resource record set %s but it already exists", what)
		case c.Action == "CREATE" && (s.TTL == "" || len(s.Values) == 0):
			say("Missing field 'TTL' or 'ResourceRecords' in Change with [Action=CREATE, Name=%s, Type=%s]", s.Name, s.Type)
		case c.Action == "CREATE" && s.breaksRouting(next) != "":
			say("RRSet %s cannot be created: %s", what, s.breaksRouting(next))
		case c.Action == "CREATE":
			next[s.key()] = s
		default:
			say("unknown action %q", c.Action)
		}
	}
	names := map[string][]string{}
	for _, s := range next {
		names[s.Name] = append(names[s.Name], s.Type)
	}
	for _, s := range f.sets {
		if f.guardrail == "ENABLED" && s.Name == app && !slices.Contains(names[s.Name], s.Type) {
			say("ACTIVE_RECORD_CHECK: %s %s is in use", s.Name, s.Type)
		}
	}
	for n, kinds := range names {
		if slices.Min(kinds) != slices.Max(kinds) && slices.Contains(kinds, "CNAME") {
			say("RRSet of type CNAME with DNS name %s is not permitted as it conflicts with other records with the same DNS name in zone example.test.", n)
		}
	}
	switch {
	case records > 1000 || chars > 32000:
		f.refuse(w, 400, "InvalidChangeBatch", fmt.Sprintf("[%d records, %d characters]", records, chars))
	case len(messages) > 0:
		w.Header().Set("Content-Type", "text/xml")
		w.WriteHeader(400)
		io.WriteString(w, `<InvalidChangeBatch xmlns="https://route53.amazonaws.com/doc/2013-04-01/"><Messages>`)
		for _, m := range messages {
			io.WriteString(w, "<Message>")
			xml.EscapeText(w, []byte(m))
			io.WriteString(w, "</Message>")
		}
		io.WriteString(w, `</Messages><RequestId>r</RequestId></InvalidChangeBatch>`)
	default:
		f.sets = next
		f.changes++
		f.answer(w, `<ChangeResourceRecordSetsResponse><ChangeInfo><Id>/change/C`+strconv.Itoa(f.changes)+
			`</Id><Status>PENDING</Status><SubmittedAt>2026-01-01T00:00:00Z</SubmittedAt></ChangeInfo></ChangeResourceRecordSetsResponse>`)
	}
}

func TestConformance(t *testing.T) { providertest.Conformance(t, true, newFakeRoute53) }

func TestRoute53Zones(t *testing.T) {
	f := newFakeRoute53(t).(*fakeRoute53)
	b := f.Backend(t)
	if z, err := b.Zone(t.Context(), "a.b.example.test."); z != "example.test." || err != nil {
		t.Errorf("the zone is %s, %v", z, err)
	}
	_, err := b.Read(t.Context(), "twin.test.", []rota.Key{{Name: "twin.test.", Type: rota.TypeA}})
	if r := provider.ReasonOf(err); err == nil || r.Code != provider.CodeNoZone || !strings.Contains(r.Text, "Z3, Z4") {
		t.Errorf("two zones of one name: %v", err)
	}
	_, err = b.Zone(t.Context(), "www.nowhere.test.")
	if r := provider.ReasonOf(err); err == nil || r.Code != provider.CodeNoZone {
		t.Errorf("no zone: %v", err)
	}
}

func TestRoute53Locked(t *testing.T) {
	f := newFakeRoute53(t).(*fakeRoute53)
	f.Front.Fail(providertest.FaultAlien, -1)
	keys := []rota.Key{
		{Name: "alias.example.test.", Type: rota.TypeA},
		{Name: "w.example.test.", Type: rota.TypeA},
		{Name: "new.example.test.", Type: rota.TypeA},
		{Name: "*.wild.example.test.", Type: rota.TypeA},
	}
	got, err := f.Backend(t).Read(t.Context(), "example.test.", keys)
	if err != nil {
		t.Fatal(err)
	}
	f.Front.Fail(providertest.FaultLoop, -1)
	many := append(slices.Clone(keys), rota.Key{Name: "a.example.test.", Type: rota.TypeA})
	if _, err := f.Backend(t).Read(t.Context(), "example.test.", many); provider.ReasonOf(err).Code != provider.CodeMalformed {
		t.Errorf("a list without an end: %v", err)
	}
	for _, n := range []rota.Name{"alias.example.test.", "w.example.test.", "new.example.test."} {
		if r := got.Blocked[n]; r == nil || r.Code != provider.CodeOther {
			t.Errorf("%s: %v", n, r)
		}
	}
	if s := provider.FindRRset(got.Sets, keys[3]); !cmp.Equal(s.Data, []string{"198.51.100.80"}) {
		t.Errorf("the wildcard is %v", s)
	}
}

func TestRoute53Reasons(t *testing.T) {
	for _, c := range []struct {
		trouble   [3]string
		code      provider.Code
		transient bool
	}{
		{[3]string{"400", "Throttling", "Rate exceeded"}, provider.CodeRateLimited, true},
		{[3]string{"400", "PriorRequestNotComplete", "The request was rejected because Route 53 was still processing a prior request."}, provider.CodeRateLimited, true},
		{[3]string{"403", "RequestThrottled", "Request is throttled"}, provider.CodeRateLimited, true},
		{[3]string{"408", "RequestTimeoutException", "Reading the request timed out"}, provider.CodeUnreachable, true},
		{[3]string{"400", "RequestAbortedException", "The request was aborted"}, provider.CodeUnreachable, true},
		{[3]string{"403", "AccessDenied", "User: arn:aws:iam::1:user/x is not authorized to perform: route53:ListResourceRecordSets"}, provider.CodeDenied, false},
		{[3]string{"403", "SignatureDoesNotMatch", "The request signature we calculated does not match"}, provider.CodeDenied, false},
		{[3]string{"403", "InvalidClientTokenId", "The security token included in the request is invalid."}, provider.CodeDenied, false},
		{[3]string{"400", "RequestExpired", "Request timestamp expired"}, provider.CodeBadTime, true},
		{[3]string{"404", "NoSuchHostedZone", "No hosted zone found with ID: Z1"}, provider.CodeNoZone, false},
		{[3]string{"400", "LimitsExceeded", "Limit exceeded"}, provider.CodeQuota, false},
		{[3]string{"400", "InvalidInput", "Invalid XML"}, provider.CodeUnsupported, false},
		{[3]string{"503", "ServiceUnavailable", "Service is unavailable"}, provider.CodeServfail, true},
	} {
		f := newFakeRoute53(t).(*fakeRoute53)
		f.trouble = c.trouble
		_, err := f.Backend(t).Read(t.Context(), "example.test.", []rota.Key{{Name: "app.example.test.", Type: rota.TypeA}})
		if r := provider.ReasonOf(err); err == nil || r.Code != c.code || r.Transient != c.transient || r.InDoubt || r.Advice == "" || !strings.Contains(r.Text, c.trouble[2]) {
			t.Errorf("%v: %+v", c.trouble, err)
		}
	}
}

// Without a cost, the reads during an outage would not keep to their share of the rate limit.
func TestReadHasCost(t *testing.T) {
	b := newFakeRoute53(t).Backend(t)
	ctx, cost := provider.WithRequestCost(t.Context())
	if _, err := b.Read(ctx, "example.test.", []rota.Key{{Name: "www.example.test.", Type: rota.TypeA}}); err != nil {
		t.Fatal(err)
	}
	if cost.Total() < time.Second/5 {
		t.Errorf("a read costs %s", cost.Total())
	}
}

// Write does not wait until all name servers have a change. A note says when they have it. Credentials that may not
// read this cause no fault.
func TestRoute53Spread(t *testing.T) {
	for _, c := range []struct {
		pending int
		trouble [3]string
		after   time.Duration
		said    string
	}{
		{1, [3]string{}, 14 * time.Second, "not all name servers of Route 53 have the change of 00:00:00 UTC yet"},
		{1, [3]string{}, 16 * time.Second, "have the change of 00:00:00 UTC since 00:00:15 UTC"},
		{1000, [3]string{}, time.Hour, "not all name servers of Route 53 have the change of 00:00:00 UTC yet"},
		{1, [3]string{"403", "AccessDenied", "not authorized to perform: route53:GetChange"}, 16 * time.Second, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeRoute53(t).(*fakeRoute53)
			f.pending = c.pending
			b, err := New(Options{AccessKey: providertest.Secret(f.key), SecretKey: providertest.Secret(f.Secret()), Watch: true, Client: f.Front})
			if err != nil {
				t.Fatal(err)
			}
			zone := rota.Name("example.test.")
			fence := rota.Change{Old: rota.RRset{Name: provider.FenceKey(zone).Name, Type: rota.TypeTXT}, New: provider.Fence{}.Take("test", 1).RRset(zone)}
			start := time.Now()
			for range 2 { // the older one is watched no more
				if _, err = b.Write(t.Context(), provider.Batch{Zone: zone, Fence: fence}); err != nil {
					t.Fatal(err)
				}
				fence.Old, fence.New = fence.New, provider.Fence{}.Take("test", 2).RRset(zone)
			}
			if took := time.Since(start); took > time.Second {
				t.Errorf("two writes took %v", took)
			}
			f.mu.Lock()
			f.trouble = c.trouble
			f.mu.Unlock()
			time.Sleep(c.after - time.Since(start))
			said := strings.Join(provider.NotesOf(b, zone), "; ")
			if !strings.Contains(said, c.said) || (said == "") != (c.said == "") {
				t.Errorf("pending %d times, %v: after %v it says %q", c.pending, c.trouble, c.after, said)
			}
			time.Sleep(syncWithin)
		})
	}
}

// A batch has at most 1,000 records and 32,000 characters, and the changes of a name stay together. Its comment names
// the owner, also when the fence is removed.
func TestRoute53Comment(t *testing.T) {
	long := provider.Fence{Owner: strings.Repeat("o", 128), Epoch: 1, Offer: strings.Repeat("p", 128)}.RRset("example.test.")
	for _, tt := range []struct {
		fence rota.RRset
		want  string
	}{
		{provider.Fence{Owner: "me", Epoch: 7, By: "x"}.RRset("example.test."), `rota "owner=me epoch=7 seq=0 by=x"`},
		{rota.RRset{Name: provider.FenceKey("example.test.").Name, Type: rota.TypeTXT}, "rota gives the zone up"},
		{long, ("rota " + long.Data[0])[:256]},
	} {
		if got := route53Comment(tt.fence); got != tt.want {
			t.Errorf("%q, want %q", got, tt.want)
		}
	}
}

func TestRoute53Pack(t *testing.T) {
	d := &driver{}
	for _, c := range []struct{ names, records, length, want int }{
		{1000, 1, 9, 984}, {1000, 10, 9, 98}, {10, 4, 4000, 1}, {1, 1, 40000, 1}, {3, 1, 10, 3}, {0, 0, 0, 0},
	} {
		var changes []rota.Change
		for i := range c.names {
			s := rota.RRset{Name: rota.Name(fmt.Sprintf("s%d.example.test.", i)), Type: rota.TypeTXT}
			for range c.records {
				s.Data = append(s.Data, strings.Repeat("x", c.length))
			}
			changes = append(changes, rota.Change{Old: rota.RRset{Name: s.Name, Type: s.Type}, New: s})
		}
		if got := d.Pack(changes); got != c.want {
			t.Errorf("%d names of %d records of %d characters: %d fit, want %d", c.names, c.records, c.length, got, c.want)
		}
	}
}

func TestRoute53Options(t *testing.T) {
	for _, o := range []Options{{AccessKey: providertest.Secret("AKIA")}, {SecretKey: providertest.Secret("hush")}, {Profile: "none-of-this-name"}} {
		if _, err := New(o); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%+v: %v", o, err)
		}
	}
	t.Setenv("HTTPS_PROXY", "http://proxy.example:3128")
	for proxy, want := range map[string]string{"": "proxy.example:3128", settings.NoProxy: "", "http://other.example:8080": "other.example:8080"} {
		b, err := New(Options{AccessKey: providertest.Secret("AKIA"), SecretKey: providertest.Secret("hush"), Proxy: providertest.Secret(proxy)})
		if err != nil {
			t.Fatal(err)
		}
		client := b.(*rest.Backend).Driver.(*driver).api.Options().HTTPClient.(*http.Client)
		choose := client.Transport.(limitedTransport).RoundTripper.(*resolve.Transport).Settings.Proxy
		for _, to := range []string{"https://route53.amazonaws.com/", "http://169.254.169.254/latest/"} { // the second has the machine's credentials
			got, err := choose(httptest.NewRequest(http.MethodGet, to, nil))
			by := ""
			if got != nil {
				by = got.Host
			}
			if strings.HasPrefix(to, "http:") {
				want = ""
			}
			if by != want || err != nil {
				t.Errorf("proxy %q: %s goes by %q, %v; want %q", proxy, to, by, err, want)
			}
		}
	}
}

// The size of answers is limited, and redirects are not followed, because they could get the credentials.
func TestRoute53Elsewhere(t *testing.T) {
	read := 0
	redirect := true
	b, err := New(Options{AccessKey: providertest.Secret("AKIAROTA"), SecretKey: providertest.Secret("hush"), Client: providertest.RoundTripFunc(func(r *http.Request) (*http.Response, error) {
		if r.URL.Host != "route53.amazonaws.com" {
			t.Errorf("asks %s", r.URL)
		}
		a := providertest.Response(r, 200, "text/xml", "")
		if redirect {
			a.StatusCode = 302
			a.Header.Set("Location", "https://elsewhere.example.test/")
		} else {
			a.Body, a.ContentLength = endless{&read}, -1
		}
		return a, nil
	})})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.Zone(t.Context(), www.Name); provider.ReasonOf(err).Code != provider.CodeMalformed {
		t.Errorf("a redirect: %v", err)
	}
	redirect = false
	if _, err := b.Zone(t.Context(), www.Name); provider.ReasonOf(err).Code != provider.CodeMalformed || read > 2*rest.MaxAnswer {
		t.Errorf("%v, %d bytes read", err, read)
	}
}

func TestOctets(t *testing.T) {
	for _, c := range []struct{ route53, dns string }{
		{"www.example.test.", "www.example.test."},
		{`\052.a.`, `\042.a.`},
		{`a\100b.`, `a\064b.`},
		{`"a\"b\\c\351"`, `"a\"b\\c\233"`},
		{`a\`, `a\`},
		{`\\052`, `\\052`},
	} {
		if got := octets(c.route53, 8, 10); got != c.dns {
			t.Errorf("%s is %s, want %s", c.route53, got, c.dns)
		}
		if got := octets(c.dns, 10, 8); got != c.route53 {
			t.Errorf("%s is %s, want %s", c.dns, got, c.route53)
		}
	}
}

func FuzzOctets(f *testing.F) {
	f.Add(`\052.a\100b.`)
	f.Add(`"a\"b\\c\351"`)
	f.Fuzz(func(t *testing.T, text string) {
		if len(text) > 1000 {
			return
		}
		there := octets(text, 8, 10)
		if back := octets(there, 10, 8); octets(back, 8, 10) != there {
			t.Errorf("%q is %q is %q", text, there, back)
		}
	})
}

func TestRequestsOfAnAccount(t *testing.T) {
	testhelp.Long(t)
	providertest.RequestLimits(t, providertest.Account{
		WriteTime: time.Second,     // at most, for a single record, in the recordings of dns-lexicon
		Failover:  5 * time.Second, // one request has all names
		Kind:      Kind, PerChange: 5,
		Hourly: 2, // for protections and guardrails
		Start: func(t testing.TB) (providertest.API, func(http.RoundTripper) (provider.Backend, error)) {
			f := newFakeRoute53(t).(*fakeRoute53)
			f.key, f.whole = "AKIATEN", true
			return f, func(c http.RoundTripper) (provider.Backend, error) {
				return New(Options{AccessKey: providertest.Secret(f.key), SecretKey: providertest.Secret(f.Secret()), Watch: true, Client: c})
			}
		},
		Limits: providertest.PerAccount(providertest.Limit{Most: 5, Per: time.Second}),
	})
}

// Protect also gives the lists pages of the real size. With the small ones, each step of the search for refused names would take seconds.
func (f *fakeRoute53) Protect(texts ...string) {
	f.mu.Lock()
	f.whole = true
	f.mu.Unlock()
	f.Front.Protect(texts...)
}

func TestAcceptance(t *testing.T) {
	providertest.Acceptance(t, providertest.Target{Kind: Kind, Start: providertest.OnAPI(newFakeRoute53), Without: providertest.EachHasTTL()})
}

// endless is a body without an end.
type endless struct{ read *int }

func (e endless) Read(b []byte) (int, error) {
	if *e.read += len(b); *e.read > 4*rest.MaxAnswer {
		return 0, errors.New("it is read without end")
	}
	for i := range b {
		b[i] = ' '
	}
	return len(b), nil
}

func (endless) Close() error { return nil }
