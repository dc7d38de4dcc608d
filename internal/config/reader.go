package config

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Reader reads the configuration at one path again and again. Services whose text did not change are taken from the last reading, as long as all that stands
// around the services is the same. The result is that of Load.
type Reader struct {
	path string
	o    Options

	mu   sync.Mutex
	last *reloadCache
}

// NewReader returns a Reader of the configuration at path.
func NewReader(path string, o Options) *Reader {
	return &Reader{path: path, o: o, last: &reloadCache{}}
}

// Share makes the Reader keep the services of its last reading in the memory of another list, as far as that has the same ones.
// During a reading, which may hang, it does nothing.
func (r *Reader) Share(list state.ServiceList) {
	if !r.mu.TryLock() {
		return
	}
	defer r.mu.Unlock()
	r.last.services = r.last.services.Sharing(list)
}

// Load reads the configuration.
func (r *Reader) Load() (*Config, error) { return r.load(r.o) }

// Reload is Load for a node that already has a configuration, and so can refuse more. See Options.IsEdit. If Load would
// accept the file, the result has the configuration beside the error, so that the node can still renew its tokens and
// certificates.
func (r *Reader) Reload() (*Config, error) {
	o := r.o
	o.IsEdit = true
	c, err := r.load(o)
	if err != nil {
		c, _ = r.Load()
	}
	return c, err
}

func (r *Reader) load(o Options) (*Config, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, next, err := read(r.path, o, r.last, func(in *input) (string, error) {
		text, _, err := in.Open(r.path, source.MaxSize)
		return text, err
	})
	if err == nil { // after an error, the next reading is probably like the last good one
		r.last = next
	}
	return c, err
}

// DraftSuffix ends the name of a draft. A node applies an edited file by itself, so an edit that is only to be tried needs another name.
// Patterns of files leave out names that end in .tmp.
const DraftSuffix = ".draft.tmp"

// LoadDraft reads the configuration as it would be if each draft had replaced its file. It returns the drafts that it found, also with an error.
// Load does not wait for it.
func (r *Reader) LoadDraft() (*Config, []string, error) {
	o := r.o.withDefaults()
	files := &withDrafts{FS: o.filesystem, found: map[string]bool{}}
	o.filesystem, o.IsEdit = files, true
	c, err := Load(r.path, o)
	return c, slices.Sorted(maps.Keys(files.found)), err
}

type withDrafts struct {
	source.FS

	mu    sync.Mutex // guards found
	found map[string]bool
}

func (d *withDrafts) Read(path string, limit int) (string, fs.FileMode, error) {
	if _, err := d.Version(path + DraftSuffix); err == nil {
		path += DraftSuffix
		d.mu.Lock()
		d.found[path] = true
		d.mu.Unlock()
	}
	return d.FS.Read(path, limit)
}

// reloadCache holds the parts of the last load, to reuse unchanged ones. The zero value is empty.
type reloadCache struct {
	around   source.Digest // of all that services depend on beside their own text
	outcomes map[partKey]*outcome
	newest   uint32 // number of an outcome
	services state.ServiceList
	origins  []origin // of each of the services
}

// part is some services of a file, with what building them did.
type part struct {
	*syntax.Part
	key     partKey
	last    *outcome // of the last reading; nil: there is none that can be used again
	outcome *outcome
	named   map[namedCheck]rota.Use // see scope.justNamed
}

// partKey tells parts apart by the name of their file and their text.
type partKey struct {
	file string
	text source.Digest
}

// origin says where a service stands. It is small, because there is one for each service. The zero value is for one that is not from a part.
type origin struct {
	of            uint32 // number of an outcome
	line          uint16 // line 0 is the first one of the part
	column, width uint8
}

// outcome is what building the services of a part did beside returning them.
type outcome struct {
	number  uint32   // from 1
	remarks []remark // warnings
	hosts   []partHost
	uses    []string // see input.uses
	rebuild bool     // what it did depends on more than text and uses, so that it is not used again
	cut     bool     // there may have been too many warnings to note all
}

// remark is a warning. Its place in the file may have changed when it is given again.
type remark struct {
	at            syntax.Spot
	hint, message string
}

// partHost is an endpointHost of a part.
type partHost struct {
	service, host rota.Name
	at            syntax.Spot
}

func (p *part) origin(at syntax.Place) origin {
	if p == nil {
		return origin{}
	}
	o := origin{p.outcome.number, uint16(at.Line - p.FirstLine()), uint8(at.Column), uint8(at.Width)}
	if p.placeOf(o) != at {
		p.outcome.rebuild = true // the numbers are too large
	}
	return o
}

func (p *part) placeOf(o origin) syntax.Place {
	return syntax.Place{File: p.File, Line: p.FirstLine() + int(o.line), Column: int(o.column), Width: int(o.width)}
}

// note keeps a warning for the next reading.
func (p *part) note(at syntax.Place, hint, message string) {
	o := p.outcome
	s, ok := p.Spot(at)
	if r := (remark{s, hint, message}); !ok {
		o.rebuild = true
	} else if !slices.Contains(o.remarks, r) {
		o.remarks = append(o.remarks, r)
	}
}

// aroundServices returns the digest of all that services depend on beside their own text: the rest of the configuration, other files that it names, and
// variables.
func (b *builder) aroundServices() source.Digest {
	return source.DigestOf(fmt.Sprintf("%x %q %q", b.parser.DigestAroundParts(), b.o.HostName, b.variables))
}

// listBuilder makes the list of all services from those that it builds and those of the last reading.
type listBuilder struct {
	*builder
	services *serviceBuilder
	shape    shape // of all services
	edit     *state.ListEdit
	built    []builtService
	places   map[rota.Name]syntax.Place // of services that were built
	kept     map[uint32]*part           // parts that are used again, by the number of their outcome
	ignored  map[string]bool            // keys among the services that nobody reads
}

// newListBuilder begins the next reading. It forgets the last one if none of its services can be used again.
func newListBuilder(b *builder, services *serviceBuilder) *listBuilder {
	around := b.aroundServices()
	if around != b.last.around || b.last.newest > math.MaxUint32/2 {
		b.last = &reloadCache{}
	}
	b.next = &reloadCache{around: around, newest: b.last.newest, outcomes: map[partKey]*outcome{}}
	return &listBuilder{
		builder: b, services: services, shape: servicesShape(), edit: b.last.services.Edit(),
		places: map[rota.Name]syntax.Place{}, kept: map[uint32]*part{}, ignored: map[string]bool{},
	}
}

// build returns the services of all parts, together with those that are in no part.
func (b *listBuilder) build(others []syntax.Entry) state.ServiceList {
	b.buildParts()
	for _, e := range others {
		b.add(e)
	}
	b.next.services, b.next.origins = b.withKept()
	return b.next.services
}

// parsedAhead is how many parts may be parsed and not yet built.
const parsedAhead = 16

// buildParts builds the parts in their order. Parsing YAML is almost half of the work and needs only the text, so another goroutine does it meanwhile.
func (b *listBuilder) buildParts() {
	texts := b.parser.Parts()
	parts := make([]part, len(texts))
	var changed []*part
	for i := range parts {
		p := &parts[i]
		if p.Part = &texts[i]; p.Text != "" {
			p.key = partKey{p.File.Name, source.DigestOf(p.Text)}
			if p.last = b.last.outcomes[p.key]; p.last == nil {
				changed = append(changed, p)
			}
		}
	}
	trees, stop := make(chan *yaml.Node, parsedAhead), make(chan struct{})
	var ahead sync.WaitGroup
	defer ahead.Wait()
	defer close(stop)
	ahead.Go(func() {
		for _, p := range changed {
			select {
			case trees <- p.Parse():
			case <-stop:
				return
			}
		}
	})
	for i := range parts {
		switch p := &parts[i]; {
		case b.Failed() || b.whole:
			return
		case p.Text == "":
			b.buildPart(p, nil)
		case p.last == nil:
			b.buildPart(p, <-trees)
		case !b.reuse(p):
			b.buildPart(p, p.Parse())
		}
	}
}

// add builds one service.
func (b *listBuilder) add(e syntax.Entry) {
	if e.Value.Kind != syntax.Map {
		return
	}
	name, err := parseHost(e.Key)
	if err != nil { // refused before; what stands under it is judged without its name
		b.services.service(rota.Name(e.Key), e, false)
		return
	}
	if at, twice := b.places[name]; twice {
		b.Fail(e.At, "", "service %q appears twice: first at %s", name.Short(), at.SeenFrom(e.At))
		b.services.service(name, e, false)
		return
	}
	b.places[name] = e.At
	if warning, hint := relativeName(e.Key); warning != "" && !b.services.zones.has(name) {
		b.Warn(e.At, hint, "service %s", warning)
	}
	v := b.services.service(name, e, true)
	if err := b.edit.Set(&v); err != nil {
		b.Fail(e.At, "", "%v", err)
		return
	}
	b.built = append(b.built, builtService{name, b.part.origin(e.At)})
}

// reuse takes the services of a part from the last reading, and returns false if they have to be built.
func (b *listBuilder) reuse(p *part) bool {
	o := p.last
	if o.cut && !b.WarningsFull() || slices.ContainsFunc(o.uses, func(what string) bool { return !b.used[what] }) {
		return false
	}
	b.whole = b.whole || b.kept[o.number] != nil // the same services appear twice
	b.kept[o.number], b.next.outcomes[p.key] = p, o
	for _, r := range o.remarks {
		b.Warn(b.parser.PlaceOf(r.at, p.Part), r.hint, "%s", r.message)
	}
	for _, h := range o.hosts {
		b.services.hosts = append(b.services.hosts, endpointHost{h.service, h.host, b.parser.PlaceOf(h.at, p.Part)})
	}
	return true
}

// buildPart builds the services of a part. tree is what parse made of its text, if it has one.
func (b *listBuilder) buildPart(p *part, tree *yaml.Node) {
	warned, secrets, varied, hosts := b.WarningCount(), b.SecretCount(), len(b.services.checks.varied), len(b.services.hosts)
	all := &syntax.Node{Kind: syntax.Map, Entries: p.Entries}
	if tree != nil {
		all.Entries = b.parser.FromYAML(p.File, tree).Entries
	} else if p.Text != "" {
		b.whole = true
		return
	}
	b.shape.check(b.examiner(), all, "services")
	b.next.newest++
	o := &outcome{number: b.next.newest, rebuild: strings.Contains(p.Text, "${")}
	if p.Text != "" && b.WarningCount() > warned {
		o.rebuild, b.early = true, true
	}
	b.part, b.OnWarning, p.outcome, p.named = p, p.note, o, map[namedCheck]rota.Use{}
	for _, e := range all.Entries {
		if domainNames.reads(e.Key) {
			b.add(e)
			continue
		}
		o.rebuild, b.whole = true, b.whole || b.ignored[e.Key]
		b.ignored[e.Key] = true
	}
	b.part, b.OnWarning, p.named = nil, nil, nil
	o.cut = b.WarningsFull() && b.WarningCount() > warned
	for _, h := range b.services.hosts[hosts:] {
		at, _ := p.Spot(h.at)
		o.hosts = append(o.hosts, partHost{h.service, h.host, at})
	}
	o.rebuild = o.rebuild || b.SecretCount() > secrets || len(b.services.checks.varied) > varied
	if p.Text != "" && !o.rebuild {
		b.next.outcomes[p.key] = o
	}
}

// builtService is a service that was not taken from the last reading.
type builtService struct {
	name rota.Name
	origin
}

// withKept returns the services that were built, together with those of the last reading that are used again, and the origins of all.
func (b *listBuilder) withKept() (state.ServiceList, []origin) {
	built := b.built
	slices.SortFunc(built, func(x, y builtService) int { return cmp.Compare(x.name, y.name) })
	origins := make([]origin, 0, len(b.last.origins)+len(built))
	i := 0
	for name := range b.last.services.Names() {
		o := b.last.origins[i]
		if i++; b.kept[o.of] == nil {
			b.edit.Remove(name)
			continue
		}
		for ; len(built) > 0 && built[0].name <= name; built = built[1:] {
			b.whole = b.whole || built[0].name == name // it appears twice
			origins = append(origins, built[0].origin)
		}
		origins = append(origins, o)
	}
	for _, x := range built {
		origins = append(origins, x.origin)
	}
	return b.edit.List(), origins
}

// placeOf returns where a service stands, and false if there is no such service.
func (b *listBuilder) placeOf(name rota.Name) (syntax.Place, bool) {
	if at, ok := b.places[name]; ok || len(b.kept) == 0 || b.whole {
		return at, ok
	}
	i, ok := b.next.services.Position(name)
	if !ok {
		return syntax.Place{}, false
	}
	o := b.next.origins[i]
	return b.kept[o.of].placeOf(o), true
}
