package progress

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
)

// Condition is a limit for a number that a check reads, such as "/connections < 5".
type Condition struct {
	Number string // a JSON pointer, or the canonical name of a rule of node_exporter
	limit  string
}

// comparison divides a condition at its last operator, since the labels of a metric may contain others.
var comparison = regexp.MustCompile(`^\s*(\S.*?)\s*((?:[<>]=?|[=!]=)[^<>=!]+)$`)

// ParseCondition reads a condition. Its number and its limit are written as in the rules of checks.
func ParseCondition(text string) (Condition, error) {
	parts := comparison.FindStringSubmatch(text)
	if parts == nil {
		return Condition{}, errors.New(`want a JSON pointer or a metric with a limit, such as "/connections < 5"`)
	}
	c := Condition{Number: parts[1], limit: parts[2]}
	if c.isJSON() {
		_, err := rule.ParseJSON(rule.JSONRule{Pointer: c.Number, Want: c.limit})
		return c, err
	}
	parsed, err := rule.Parse(rule.Rule{Name: c.Number, Want: c.limit})
	if err != nil {
		return Condition{}, fmt.Errorf("%w%s", err, c.pointerHint())
	}
	c.Number = parsed.Name()
	return c, nil
}

func (c Condition) isJSON() bool { return strings.HasPrefix(c.Number, "/") }

// pointerHint continues an error if the condition may be a JSON pointer without its first slash.
func (c Condition) pointerHint() string {
	if c.isJSON() || strings.ContainsAny(c.Number, "{(") {
		return ""
	}
	if _, err := rule.ParseJSON(rule.JSONRule{Pointer: "/" + c.Number, Want: c.limit}); err != nil {
		return ""
	}
	return fmt.Sprintf("; for a field of a JSON response, write %q", "/"+c.Number+" "+c.limit)
}

// Unread is the step of a condition that has no Targets.
func (c Condition) Unread() Step {
	return Failure("no check reads %s: add it to `json` of an HTTP check, or to `rules` of a node_exporter check%s",
		c.Number, c.pointerHint())
}

// Targets returns a target for each check of an endpoint that reads the number. A probe of such a target is up only
// if the condition holds. Other numbers cannot be asked for, so a caller learns nothing else about the endpoint.
func (c Condition) Targets(e *rota.Endpoint) (targets []rota.Target) {
	for _, use := range e.Checks {
		if c.isReadBy(use.Check) {
			use.Check = c.asCheck(*use.Check)
			targets = append(targets, e.Target(use))
		}
	}
	return targets
}

func (c Condition) isReadBy(check *rota.Check) bool {
	if c.isJSON() {
		return slices.ContainsFunc(check.JSON, func(r rule.JSONRule) bool { return r.Pointer == c.Number })
	}
	return slices.ContainsFunc(check.Rules, func(r rule.Rule) bool {
		parsed, err := rule.Parse(r)
		return err == nil && parsed.Name() == c.Number
	})
}

// asCheck keeps the request of a check, and replaces its expectations: a server that shuts down may report that it is
// unhealthy, and still count its connections.
func (c Condition) asCheck(check rota.Check) *rota.Check {
	if !c.isJSON() {
		check.Rules = []rule.Rule{{Name: c.Number, Want: c.limit}}
		return &check
	}
	check.JSON = []rule.JSONRule{{Pointer: c.Number, Want: c.limit}}
	check.Status = []rota.StatusRange{{From: 200, To: 599}}
	check.DrainHeader = "-"
	check.ExpectHeader = nil
	check.Body, check.BodyNot = "", ""
	check.AcceptRefused = false
	return &check
}
