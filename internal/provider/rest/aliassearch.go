package rest

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// An alias may be at any name, and the list of a large zone takes many requests. So that list has a time limit, and
// its result is kept. An alias that it has shown is later confirmed by a list of only its name.
const (
	quickAliasSearch  = 3 * time.Second // time limit before a failover, and in a read
	aliasesAgeInWrite = time.Minute     // how long a search counts for writes, so that retries do not repeat it
	aliasesAgeInRead  = time.Hour       // the same for reads, which only warn
	failedSearchPause = 20              // a search that has failed is not repeated for this multiple of its duration
)

// aliasSearch is the result of a list of a whole zone.
type aliasSearch struct {
	aliases []Record // after an error, those of the search before
	err     error
	ended   time.Time
	took    time.Duration
}

func (s aliasSearch) isOlderThan(age time.Duration) bool {
	if s.err != nil {
		age = max(age, failedSearchPause*s.took)
	}
	return s.ended.IsZero() || time.Since(s.ended) >= age
}

// findAliases returns aliases that depend on the targets. With an error, there may be others.
func (l *Backend) findAliases(ctx context.Context, zone rota.Name, targets []rota.Key, age, within time.Duration) ([]Record, error) {
	limited, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	stored, _ := l.aliasSearches.Load(zone)
	last, _ := stored.(aliasSearch)
	isRelevant := func(e Record) bool { return slices.Contains(targets, rota.Key{Name: e.AliasOf, Type: e.Key.Type}) }
	confirmed, err := l.confirmAliases(limited, zone, last.aliases, isRelevant)
	if err != nil {
		return confirmed, err
	}
	// A write that a known alias stops needs no search. A read has to find the aliases of other targets, too.
	stopsWrite := len(confirmed) > 0 && !provider.UrgencyOf(ctx).IsRoutine()
	if stopsWrite {
		return confirmed, nil
	}
	if !last.isOlderThan(age) {
		return confirmed, last.err
	}
	start := time.Now()
	all, err := l.listRecords(limited, zone, nil)
	next := aliasSearch{aliases: last.aliases, err: err, ended: time.Now(), took: time.Since(start)}
	if err == nil {
		next.aliases = slices.Clone(slices.DeleteFunc(all, func(e Record) bool { return e.AliasOf == "" }))
		confirmed = next.aliases
	}
	if ctx.Err() == nil { // otherwise the caller has ended the search, which says nothing about the zone
		l.aliasSearches.Store(zone, next)
	}
	return confirmed, err
}

// confirmAliases returns relevant aliases of an earlier search that still exist. One alias for each target is enough.
func (l *Backend) confirmAliases(ctx context.Context, zone rota.Name, known []Record, isRelevant func(Record) bool) (out []Record, _ error) {
	for _, alias := range known {
		hasSameTarget := func(e Record) bool { return e.AliasOf == alias.AliasOf && e.Key.Type == alias.Key.Type }
		if !isRelevant(alias) || slices.ContainsFunc(out, hasSameTarget) {
			continue
		}
		now, err := l.listRecords(ctx, zone, []rota.Name{alias.Key.Name})
		if err != nil {
			return out, err
		}
		if i := slices.IndexFunc(now, hasSameTarget); i >= 0 {
			out = append(out, now[i])
		}
	}
	return out, nil
}

// aliasesElsewhere returns the aliases that would stop a fallback, but that the list of the names does not show. It
// lets the operator learn of them before an outage. Only a routine read looks for them, because no change waits for it.
func (l *Backend) aliasesElsewhere(ctx context.Context, zone rota.Name, keys []rota.Key, names []rota.Name) []Record {
	d, ok := l.Driver.(AliasingDriver)
	if !ok || !provider.UrgencyOf(ctx).IsRoutine() || d.ListsWholeZone(ctx, zone, names) {
		return nil
	}
	var targets []rota.Key
	for _, k := range keys {
		if k.Type != rota.TypeCNAME && slices.Contains(keys, rota.Key{Name: k.Name, Type: rota.TypeCNAME}) {
			targets = append(targets, k)
		}
	}
	if len(targets) == 0 {
		return nil
	}
	aliases, _ := l.findAliases(ctx, zone, targets, aliasesAgeInRead, quickAliasSearch) // an error only costs the warning
	return aliases
}
