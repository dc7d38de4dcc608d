package route53

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/route53"
	"github.com/aws/aws-sdk-go-v2/service/route53/types"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
)

// Lists of records show neither protected record sets nor guardrails, so each needs a request of its own. These requests
// only lead to a warning, and many policies do not allow them. Their errors therefore never fail a read.

const (
	protectionsEvery  = time.Hour        // also after a refusal, since Amazon logs each denied request for the operator
	protectionsRetry  = 10 * time.Minute // after a transient error, such as a full rate limit
	protectionsWithin = 2 * time.Second  // short, because a failover may become necessary during a routine read
)

// Advice for the refusals, both before and after they happen.
const (
	protectionAdvice = "delete the protection in the Route 53 console"
	guardrailAdvice  = "turn off this guardrail for the hosted zone"
)

// knownProtections is what the last requests have shown of a zone.
type knownProtections struct {
	provider.Protections
	asked time.Time
}

func (k knownProtections) isOutdated() bool {
	if k.NotTried != nil && k.NotTried.Transient {
		return time.Since(k.asked) >= protectionsRetry
	}
	return time.Since(k.asked) >= protectionsEvery
}

// Protections makes this a rest.ProtectingDriver. Only a routine read sends requests; others get what is known.
func (d *driver) Protections(ctx context.Context, zone rota.Name) provider.Protections {
	d.mu.Lock()
	known := d.protections[zone]
	d.mu.Unlock()
	if !provider.UrgencyOf(ctx).IsRoutine() || !known.isOutdated() {
		return known.Protections
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(provider.UrgencyOf(ctx).Failover, cancel)()
	found := d.askForProtections(ctx, zone, known.Protections)
	if ctx.Err() != nil { // A failover or the caller has ended the requests, which says nothing about the zone.
		return known.Protections
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.protections[zone] = knownProtections{found, time.Now()}
	return found
}

// askForProtections sends both requests, because a policy may allow only one of them. After a transient error, the former
// result of that request stays. After a refusal it does not, or its warning could never end.
func (d *driver) askForProtections(ctx context.Context, zone rota.Name, former provider.Protections) provider.Protections {
	if !provider.UrgencyOf(ctx).IsThorough() {
		limited, cancel := context.WithTimeout(ctx, protectionsWithin)
		defer cancel()
		ctx = limited
	}
	noChange, listErr := d.protectedSets(ctx, zone)
	if isTransient(listErr) {
		noChange = former.NoChange
	}
	noDeletion, guardrailErr := d.activeRecordCheck(ctx, zone)
	if isTransient(guardrailErr) {
		noDeletion = former.NoDeletion
	}
	found := provider.Protections{NoChange: noChange, NoDeletion: noDeletion}
	if err := cmp.Or(listErr, guardrailErr); err != nil {
		reason := *provider.ReasonOf(err)
		if reason.Code == provider.CodeDenied {
			reason.Advice = "allow route53:ListResourceRecordSetProtections and route53:GetHostedZone"
		}
		found.NotTried = &reason
	}
	return found
}

func isTransient(err error) bool { return err != nil && provider.ReasonOf(err).Transient }

// protectedSets returns Protections.NoChange. A protection can also reserve a name and type that has no records.
func (d *driver) protectedSets(ctx context.Context, zone rota.Name) (map[rota.Key]*provider.Reason, error) {
	z, err := d.find(ctx, zone)
	if err != nil {
		return nil, err
	}
	out := map[rota.Key]*provider.Reason{}
	in := &route53.ListResourceRecordSetProtectionsInput{HostedZoneId: &z.id}
	err = rest.ReadPages(ctx, "route53", func(ctx context.Context, _ string) (string, int, error) {
		page, err := route53Call(ctx, d, false, d.api.ListResourceRecordSetProtections, in)
		if err != nil {
			return "", 0, err
		}
		for _, p := range page.ResourceRecordSetProtections {
			name, nameErr := route53Name(aws.ToString(p.RecordName))
			kind, typeErr := rota.ParseType(string(p.RecordType))
			if nameErr != nil || typeErr != nil {
				continue // rota writes no such record set.
			}
			out[rota.Key{Name: name, Type: kind}] = &provider.Reason{
				Code: provider.CodeUnsupported, Zone: zone, Name: name, Advice: protectionAdvice,
				Text: fmt.Sprintf("Route 53 protects its %s records against changes", p.RecordType),
			}
		}
		in.NextToken = page.NextToken
		return aws.ToString(page.NextToken), len(page.ResourceRecordSetProtections), nil
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// activeRecordCheck returns Protections.NoDeletion.
func (d *driver) activeRecordCheck(ctx context.Context, zone rota.Name) (*provider.Reason, error) {
	z, err := d.find(ctx, zone)
	if err != nil {
		return nil, err
	}
	answer, err := route53Call(ctx, d, false, d.api.GetHostedZone, &route53.GetHostedZoneInput{Id: &z.id})
	if err != nil {
		return nil, err
	}
	if answer.HostedZone == nil {
		return nil, route53Malformed("an answer without the hosted zone")
	}
	isActiveRecordCheck := func(g types.ChangeGuardrail) bool {
		return g.Name == types.ChangeGuardrailNameActiveRecordCheck && g.Status == types.ChangeGuardrailStatusEnabled
	}
	features := answer.HostedZone.Features
	if features == nil || !slices.ContainsFunc(features.ChangeGuardrails, isActiveRecordCheck) {
		return nil, nil
	}
	return &provider.Reason{
		Code: provider.CodeUnsupported, Zone: zone, Advice: guardrailAdvice,
		Text: "Route 53's guardrail ACTIVE_RECORD_CHECK refuses to delete the last record of a type, " +
			"as a fallback or the loss of IPv6 requires",
	}, nil
}

// adviceOnProtection returns the advice for a batch that a protection or the guardrail has refused, and otherwise "". It
// must be asked first, because the message of a protection quotes a comment that can have the words of any other error.
func adviceOnProtection(message string) string {
	switch {
	case strings.Contains(message, "is protected and cannot be changed"):
		return protectionAdvice
	case strings.Contains(message, string(types.ChangeGuardrailNameActiveRecordCheck)):
		return guardrailAdvice
	}
	return ""
}
