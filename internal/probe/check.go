package probe

import (
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// checkPlan is a check that is ready to run. Targets with equal checks share one.
type checkPlan struct {
	planKey
	configured *rota.Check
	place      uint32 // in the scheduler's targetList.plans

	// Only the scheduler uses these times, in answersElsewhere. They count for all addresses, and 0 means never.
	lastPageAnswer coarseOffset
	lastFailure    coarseOffset // other than a silent page

	invalid error // why the check can never run; nil: it can

	allGroupsSince *atomic.Pointer[time.Time] // since when a target is known to refuse fastGroups; nil in it: none did
}

// planKey identifies a plan. Services usually have the same check, but each sends its own name. So the names are not part of what is compiled.
type planKey struct {
	*compiledCheck
	host, serverName string // rota.Check.Host and ServerName
}

// compiledCheck is a check without Host and ServerName, with its patterns compiled and its defaults filled in.
type compiledCheck struct {
	check        rota.Check
	source       string // check.Source as one text, so that it can be compared
	status       []rota.StatusRange
	body         *regexp.Regexp
	bodyNot      *regexp.Regexp
	greeting     *regexp.Regexp
	expect       *regexp.Regexp
	expectHeader []*regexp.Regexp // one for each of check.ExpectHeader; nil: the field must only be present
	maxBody      int
	prepared     any   // by kind.prepare
	err          error // why it could not be compiled
	sameRequest  bool  // its HTTP request differs between targets only in the Host field
	requests     requestTemplates
	statusText   lastText
	sizeText     lastText
	headText     lastText
	once         bool           // for Prober.Once: the trace may show more
	sendsSecrets bool           // it sends secrets that are read from files or the environment (rota.SecretSource)
	secrets      secretPatterns // texts in the check itself that must not be shown

	withSecrets atomic.Pointer[checkWithSecrets] // with the secrets that were read last
	tlsFiles    atomic.Pointer[tlsFiles]         // as read last

	quickAcksSince atomic.Pointer[time.Time] // since when a target is known to need ACKs at once; nil: none did
}

// newCheckPlan compiles c. If the configuration let an invalid check pass, plan.invalid says why, and every probe of it
// is unknown with that reason.
func newCheckPlan(c rota.Check) *checkPlan { return compileCheck(withoutNames(c)).planFor(&c) }

func withoutNames(c rota.Check) rota.Check {
	c.Host, c.ServerName = "", ""
	return c
}

// planFor returns a plan with the names of c.
func (p *compiledCheck) planFor(c *rota.Check) *checkPlan {
	plan := &checkPlan{planKey: planKey{p, c.Host, c.ServerName}, configured: c, invalid: p.err, allGroupsSince: new(atomic.Pointer[time.Time])}
	if strings.ContainsFunc(c.Host, func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`/@\?#`, r) }) {
		plan.invalid = errors.Join(p.err, fmt.Errorf("host %q is not valid", c.Host))
	}
	return plan
}

var defaultStatus = []rota.StatusRange{{From: 200, To: 399}}

func compileCheck(c rota.Check) *compiledCheck {
	d := rota.DefaultTiming()
	if c.Interval <= 0 {
		c.Interval = d.Interval
	}
	if c.FastInterval <= 0 || c.FastInterval > c.Interval {
		c.FastInterval = min(d.FastInterval, c.Interval)
	}
	if c.SlowInterval <= 0 {
		c.SlowInterval = d.SlowInterval
	}
	c.SlowInterval = max(c.SlowInterval, c.Interval)
	if c.Timeout <= 0 {
		c.Timeout = d.Timeout
	}
	for _, n := range []*int{&c.Fall, &c.Rise, &c.OK} {
		*n = min(max(*n, 1), maxCount)
	}
	c.Count = min(max(c.Count, 1), rota.MaxCount)
	plan := &compiledCheck{check: c, source: strings.Join(c.Source, " "), status: c.Status, maxBody: c.MaxBody}
	if len(plan.status) == 0 {
		plan.status = defaultStatus
	}
	if plan.maxBody <= 0 {
		plan.maxBody = rota.DefaultMaxBody
	}
	plan.maxBody = min(plan.maxBody, rota.LimitMaxBody)
	if c.MaxBody == rota.NoBody && (c.Kind == rota.KindHTTP || c.Kind == rota.KindHTTPS) {
		plan.maxBody = 0
	}
	var errs []error
	compile := func(field, pattern string) *regexp.Regexp {
		if pattern == "" {
			return nil
		}
		re, err := regexp.Compile(pattern)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", field, err))
		}
		return re
	}
	plan.body = compile("body", c.Body)
	plan.bodyNot = compile("body_not", c.BodyNot)
	plan.greeting = compile("greeting", c.Greeting)
	if c.Expect != "" && c.Greeting != "" {
		c.Expect = "(?m:" + c.Expect + ")" // the rest of the greeting may come before the answer
	}
	plan.expect = compile("expect", c.Expect)
	if c.ExpectHex != "" {
		plan.expect = compile("expect_hex", "^(?:..)*?(?i:"+c.ExpectHex+")") // a match begins at a whole byte
	}
	if c.SendHex != "" {
		b, err := hex.DecodeString(c.SendHex)
		plan.check.Send, errs = string(b), append(errs, err)
	}
	for _, h := range c.ExpectHeader {
		plan.expectHeader = append(plan.expectHeader, compile("expect_header "+h.Name, h.Value))
	}
	for _, h := range c.Header {
		if !isToken(h.Name) || !isFieldValue(h.Value) {
			errs = append(errs, fmt.Errorf("header %q is not a valid header field", h.Name))
		}
	}
	switch k := kindsByName[c.Kind]; {
	case k.probe == nil:
		errs = append(errs, fmt.Errorf("unknown kind %q", c.Kind))
	case !k.NoPort && c.Port == 0:
		errs = append(errs, fmt.Errorf("no port"))
	case k.prepare != nil:
		if err := k.prepare(plan); err != nil {
			errs = append(errs, err)
		}
	}
	if v := c.ProxyProtocol; v != "" && v != rota.ProxyV1 && v != rota.ProxyV2 {
		errs = append(errs, fmt.Errorf("proxy_protocol %q: want v1 or v2", c.ProxyProtocol))
	}
	if c.ClientKey != "" && c.ClientCert == "" {
		errs = append(errs, errors.New("client_key without client_cert"))
	}
	if c.Reuse && c.Kind != rota.KindHTTP && c.Kind != rota.KindHTTPS {
		errs = append(errs, errors.New("reuse is for http and https"))
	}
	for _, b := range []byte(c.Path) {
		if b <= ' ' || b == 0x7f {
			errs = append(errs, fmt.Errorf("path %q has a space or control character; escape it as %%20", c.Path))
			break
		}
	}
	plan.err = errors.Join(errs...)
	plan.sendsSecrets = c.SendsFrom()
	for _, s := range plan.check.Secrets() {
		if len(s) >= minSecret {
			plan.secrets = append(plan.secrets, newSecretPattern(s))
		}
	}
	return plan
}

// targetSpeaksFirst reports whether the probe waits for data before it sends any.
func (p *compiledCheck) targetSpeaksFirst() bool {
	switch p.check.Kind {
	case rota.KindTCP:
		return p.greeting != nil || p.expect != nil && p.check.Send == ""
	case rota.KindTLS:
		return startTLSProtocols[p.check.StartTLS].greets
	case rota.KindAgentCheck:
		return p.check.Send == ""
	}
	return false
}

// expects reports whether an answer matches expect or expect_hex.
func (p *compiledCheck) expects(answer []byte) bool {
	if p.check.ExpectHex != "" {
		answer = hex.AppendEncode(nil, answer)
	}
	return p.expect.Match(answer)
}

// keepsState reports whether a probe leaves something for the next one.
func (p *compiledCheck) keepsState() bool {
	return p.check.Reuse || p.check.Watch || kindsByName[p.check.Kind].usesPrevious
}

// isToken reports whether s is a token of RFC 9110 §5.6.2, as methods and field names must be.
func isToken(s string) bool {
	for _, c := range []byte(s) {
		if c <= ' ' || c >= 0x7f || strings.IndexByte(`"(),/:;<=>?@[\]{}`, c) >= 0 {
			return false
		}
	}
	return s != ""
}

// isFieldValue reports whether s is valid as the value of a header field (RFC 9110 §5.5). It cannot start another
// field.
func isFieldValue(s string) bool {
	for _, c := range []byte(s) {
		if (c < ' ' && c != '\t') || c == 0x7f {
			return false
		}
	}
	return true
}
