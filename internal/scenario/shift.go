package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// parseShift reads the words after the verb. They are those of `rota shift`; the dashes may be left out.
func parseShift(words []string) (Step, error) {
	s := Step{Verb: Shift}
	next := func() (word string) {
		if len(words) > 0 {
			word, words = words[0], words[1:]
		}
		return word
	}
	for len(words) > 0 {
		var err error
		word := next()
		switch key := strings.TrimPrefix(word, "--"); {
		case key == "back":
			s.Shift.Back = true
		case key == "to":
			s.Shift.To = append(s.Shift.To, next())
		case key == "over":
			s.Shift.Over, err = parseShiftTime(word, next())
		case key == "for":
			s.Shift.For, err = parseShiftTime(word, next())
		case key != word:
			err = fmt.Errorf("`shift` takes no `%s`: want --to, --over, --for or --back", word)
		case strings.HasSuffix(word, "%") && s.Shift.Percent != 0:
			err = fmt.Errorf("`shift` takes one share: remove %q", word)
		case strings.HasSuffix(word, "%"):
			s.Shift.Percent, err = rota.ParsePercent(word)
		case len(s.Shift.To) > 0:
			err = fmt.Errorf("%q is no share: write a share as 5%%, and --to before each target", word)
		default:
			s.Targets = append(s.Targets, word)
		}
		if err != nil {
			return Step{}, err
		}
	}
	if s.Shift.Back && len(shiftWords(s.Shift)) > 1 {
		return Step{}, errors.New("`--back` ends the shift at once, so it takes no share, --to, --over or --for")
	}
	s.Shift.To = sortedSet(s.Shift.To)
	if err := s.check(); err != nil {
		return Step{}, err
	}
	return s, state.CheckShift(s.Shift)
}

func parseShiftTime(key, value string) (time.Duration, error) {
	d, err := config.ParseDuration(value)
	if err != nil || d == 0 {
		return 0, fmt.Errorf("`%s` needs a duration, as in `%[1]s 10m`", key)
	}
	return d, nil
}

// shiftWords returns what parseShift reads, without the services.
func shiftWords(o rota.ShiftOrder) (words []string) {
	for _, to := range o.To {
		words = append(words, "--to", to)
	}
	if o.Percent != 0 {
		words = append(words, fmt.Sprint(o.Percent, "%"))
	}
	if o.Over != 0 {
		words = append(words, "--over", config.FormatDuration(o.Over))
	}
	if o.For != 0 {
		words = append(words, "--for", config.FormatDuration(o.For))
	}
	if o.Back {
		words = append(words, "--back")
	}
	return words
}

// shift gives an order to each service of some endpoints.
func (o *Outage) shift(order rota.ShiftOrder, ids []rota.EndpointID) error {
	routes := func(name string) bool {
		return slices.ContainsFunc(o.publishers, func(p *publisher) bool { return p.Name == name && p.Routes != nil })
	}
	var zones []rota.Name
	for _, p := range o.publishers {
		zones = append(zones, p.Zones...)
	}
	var names []rota.Name
	for _, id := range ids {
		names = append(names, id.Service)
	}
	for _, order.Service = range sortedSet(names) {
		v := o.state.Service(order.Service)
		if err := order.CheckDNS(v, routes, zones, hasSecondaries(o.env.zones, v)); err != nil {
			return &RefusedError{err}
		}
		if err := o.Order(state.Event{Kind: state.EventShift, Actor: operator, Reason: simulated, Shift: new(order)}); err != nil {
			return &RefusedError{err}
		}
	}
	return nil
}
