package config

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Diff is what an edit changes in the effective configuration. It has no secrets.
type Diff struct {
	Changes []Difference `json:"changes" nullable:"false" doc:"Removals come first."`
	Restart []string     `json:"restart" nullable:"false" doc:"The changed keys that need a restart."`
	Held    bool         `json:"held,omitempty" doc:"Most other changes wait for that restart, too."`

	NotCompared []string `json:"not_compared,omitempty" doc:"Includes, zone files and files with targets that are missing, or of which both versions read the same copy."`
	MayDiffer   []string `json:"may_differ,omitempty" doc:"Those of them that count as a difference: an include that is missing for only one version, or a copy that cannot be read."`
	Unread      []string `json:"unread,omitempty" doc:"Secrets and certificates that were not compared. They do not count as a difference, because they are usually kept outside git."`
}

// IsEqual reports whether the versions have the same values. A file that both versions lack, or that both read from the
// same place, is no difference, because the edit cannot have changed it.
func (d *Diff) IsEqual() bool { return len(d.Changes)+len(d.MayDiffer) == 0 }

// Difference is one change, with all services that it concerns in the same way.
type Difference struct {
	Kind         string          `json:"kind" enum:"removed,added,changed"`
	Services     []string        `json:"services,omitempty" doc:"None: the keys stand outside of the services."`
	Source       string          `json:"source,omitempty" doc:"The name of a discover block that is removed."`
	File         string          `json:"file,omitempty" doc:"A file with targets, a certificate or a secret whose content differs."`
	Check        string          `json:"check,omitempty" doc:"The change concerns this check of the services."`
	Endpoints    []string        `json:"endpoints,omitempty" doc:"The check changes only for these endpoints."`
	Keys         []KeyDifference `json:"keys,omitempty"`
	Publishers   []string        `json:"publishers,omitempty" doc:"Of removed services."`
	FailoverEnds bool            `json:"failover_ends,omitempty" doc:"The service, its source, its file, or its last check that counts is removed."`
}

// KeyDifference is a key with both of its values. They are equal if only a hidden secret differs.
type KeyDifference struct {
	Key string `json:"key"`
	Old string `json:"old,omitempty" doc:"Absent if the key is added."`
	New string `json:"new,omitempty" doc:"Absent if the key is removed."`
}

// The kinds of a Difference.
const (
	kindRemoved = "removed"
	kindAdded   = "added"
	kindChanged = "changed"
)

// Diff compares the effective values. It leaves Restart and Held empty, because only a node knows what it can reload.
func (c *Config) Diff(next *Config) *Diff {
	d := &differ{old: c, next: next, places: map[string]int{}}
	removedSources := d.removedSources()
	for _, name := range removedSources {
		d.changes = append(d.changes, Difference{Kind: kindRemoved, Source: name, FailoverEnds: true})
	}
	if keys := d.settings(removedSources); keys != nil {
		d.changes = append(d.changes, Difference{Kind: kindChanged, Keys: keys})
	}
	for was, now := range c.Services.Changes(next.Services) {
		switch {
		case now == nil:
			d.add(was.Name, Difference{Kind: kindRemoved, Publishers: was.Publish, FailoverEnds: true})
		case was == nil:
			d.add(now.Name, Difference{Kind: kindAdded, Keys: outlineOfAdded(now)})
		default:
			d.service(was, now)
		}
	}
	sortChanges(d.changes)
	return &Diff{Changes: d.changes}
}

func sortChanges(changes []Difference) {
	order := []string{kindRemoved, kindAdded, kindChanged}
	slices.SortStableFunc(changes, func(a, b Difference) int {
		return slices.Index(order, a.Kind) - slices.Index(order, b.Kind)
	})
}

// differ collects the changes between two configurations.
type differ struct {
	old, next *Config
	changes   []Difference
	places    map[string]int // in changes, by Difference.id
}

// id is equal for equal changes.
func (x Difference) id() string {
	return fmt.Sprintf("%s %q %q %q %q %t", x.Kind, x.Check, x.Endpoints, x.Keys, x.Publishers, x.FailoverEnds)
}

// add notes a change of a service. An edit of a shared check or of a default is thus listed once.
func (d *differ) add(service rota.Name, x Difference) {
	id := x.id()
	i, known := d.places[id]
	if !known {
		i = len(d.changes)
		d.places[id] = i
		d.changes = append(d.changes, x)
	}
	d.changes[i].Services = append(d.changes[i].Services, service.Short())
}

// removedSources returns the names of the discover blocks that found services and are gone.
func (d *differ) removedSources() []string {
	was, _ := d.old.discoverBlocks()
	now, _ := d.next.discoverBlocks()
	return slices.DeleteFunc(was, func(name string) bool { return name == offerName || slices.Contains(now, name) })
}

// discoverTree has the blocks by their names, so that a block may change its position.
func (c *Config) discoverTree(except []string) keyTree {
	names, blocks := c.discoverBlocks()
	tree := keyTree{}
	for i, name := range names {
		if !slices.Contains(except, name) {
			tree[name] = blocks[i].tree()
		}
	}
	return tree
}

// settings compares everything but the services and the removed sources.
func (d *differ) settings(removedSources []string) []KeyDifference {
	inUse := d.checksInUse()
	trees := func(old, next *Config) [2]keyTree {
		was, now := old.withoutServices(), next.withoutServices()
		was["discover"], now["discover"] = old.discoverTree(removedSources), next.discoverTree(nil)
		// Effective lists a check under checks only while it is idle. To gain or lose its last user is no edit of it.
		wasIdle, _ := was["checks"].(keyTree)
		isIdle, _ := now["checks"].(keyTree)
		for name := range inUse {
			if wasIdle[name] == nil || isIdle[name] == nil {
				delete(wasIdle, name)
				delete(isIdle, name)
			}
		}
		was["checks"], now["checks"] = wasIdle, isIdle
		return [2]keyTree{was, now}
	}
	return withSecrets(trees(d.old.shownSettings(), d.next.shownSettings()), trees(d.old, d.next))
}

// checksInUse returns the names of the checks that either configuration uses, if there are idle checks at all.
func (d *differ) checksInUse() map[string]bool {
	if len(d.old.IdleChecks)+len(d.next.IdleChecks) == 0 {
		return nil
	}
	names := map[string]bool{}
	note := func(e *rota.Endpoint) {
		for _, u := range e.Checks {
			names[u.Check.Name] = true
		}
	}
	for _, c := range []*Config{d.old, d.next} {
		c.eachTemplate(note)
		for v := range c.Services.Scan() {
			eachEndpoint(v, note)
		}
	}
	return names
}
