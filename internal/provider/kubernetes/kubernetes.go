// Package kubernetes publishes addresses in the status of Kubernetes Services. It sends no request itself:
// internal/kube does, as a provider.ServiceStatuses.
package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
)

// Kind describes publishers of the type kubernetes-service.
var Kind = settings.PublisherKind{
	Type: "kubernetes-service", Unseen: true, Lacks: []rota.Type{rota.TypeSRV, rota.TypeHTTPS},
	// A Service that was deleted and created again has no addresses, although the wanted ones are the same. A read costs one small request.
	ReadEvery: 5 * time.Second,
	New:       func() settings.Publisher { return &Options{} },
}

// Options are the settings of the type kubernetes-service. There are none: the blocks under discover have them.
type Options struct{}

// Keys names the keys of the configuration.
func (*Options) Keys(settings.PublisherKeys) {}

// Open returns the backend with these options.
func (*Options) Open(c provider.Common) (provider.Backend, error) {
	if c.Kubernetes == nil {
		return nil, errors.New("the configuration has no Kubernetes cluster whose Services could get addresses: add `discover: [{type: kubernetes}]`")
	}
	return newKubernetesServices(c.Kubernetes), nil
}

// kubernetesServices is the Backend that writes the addresses of Services into their status. Each Service is an object of its own, and the
// fence is in a further one. DESIGN.md explains how the API server refuses the late requests of a former leader.
type kubernetesServices struct {
	api provider.ServiceStatuses

	mu      sync.Mutex // guards refused
	refused map[rota.Name]refusedService
}

// refusedService is a Service whose new status the API server has refused. It is left out for some time, so that the others are written.
type refusedService struct {
	reason *provider.Reason
	until  time.Time
}

func newKubernetesServices(api provider.ServiceStatuses) *kubernetesServices {
	return &kubernetesServices{api: api, refused: map[rota.Name]refusedService{}}
}

// Limits of a Write.
const (
	servicesInWrite = 100              // changes; the fence names their Services
	servicesAtOnce  = 8                // requests at the same time
	refusedFor      = 30 * time.Second // how long a refused Service is left out
	deniedFor       = 5 * time.Second  // the same without the right: after a restart the API server does not know the rights yet
)

// Capabilities has FenceServer, because the API server refuses each write to a Service that has changed since it was read.
func (k *kubernetesServices) Capabilities() provider.Capabilities {
	return provider.Capabilities{Fence: provider.FenceServer, Batch: servicesInWrite, Types: []rota.Type{rota.TypeA, rota.TypeAAAA}}
}

// Zones returns the names of the sources.
func (k *kubernetesServices) Zones(context.Context) ([]rota.Name, error) { return k.api.Sources(), nil }

// Zone returns the name of the source that has the Service.
func (k *kubernetesServices) Zone(_ context.Context, name rota.Name) (rota.Name, error) {
	if z, ok := rota.LongestZone(name, k.api.Sources()); ok && z != name {
		return z, nil
	}
	return "", &provider.Reason{
		Code: provider.CodeNoZone, Name: name, Text: "is not a Kubernetes Service", Advice: "use a publisher of this type only under discover, not for other services",
	}
}

// Read returns the addresses of Services as A and AAAA records.
func (k *kubernetesServices) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	ctx, cancel := context.WithTimeout(ctx, provider.ReadWithin)
	defer cancel()
	out := provider.Reading{Blocked: map[rota.Name]*provider.Reason{}, AnyTTL: map[rota.Key]bool{}}
	var names []rota.Name
	for _, key := range keys {
		if key != provider.FenceKey(zone) {
			names = append(names, key.Name)
			continue
		}
		f, err := k.fence(ctx, zone)
		if err != nil {
			return provider.Reading{}, err
		}
		if f.record != "" {
			out.Sets = append(out.Sets, rota.RRset{Name: key.Name, Type: key.Type, TTL: provider.FenceTTL, Data: []string{f.record}})
		}
	}
	now, err := k.read(ctx, zone, names)
	if err != nil {
		return provider.Reading{}, err
	}
	for _, name := range names {
		s, ok := now[name]
		if r := k.refusal(name); r != nil {
			out.Blocked[name] = r
		}
		if !ok || s.Foreign != "" {
			out.Blocked[name] = unwritable(zone, name, s)
		}
	}
	for _, key := range keys {
		s := now[key.Name]
		data := addressesOf(s, key.Type)
		if len(data) == 0 || s.Foreign != "" {
			continue
		}
		// A status has no TTLs. A wrong one makes the plan write the same addresses again.
		out.Sets, out.AnyTTL[key] = append(out.Sets, rota.RRset{Name: key.Name, Type: key.Type, Data: data}), !s.Irregular
	}
	for _, name := range slices.Compact(names) {
		for _, t := range rota.AddressTypes {
			_, asked := out.AnyTTL[rota.Key{Name: name, Type: t}]
			if data := addressesOf(now[name], t); !asked && len(data) > 0 && now[name].Foreign == "" {
				out.Beside = append(out.Beside, rota.RRset{Name: name, Type: t, Data: data})
			}
		}
	}
	return out, nil
}

// unwritable returns why rota must not write the status of a Service. s is the zero value if the Service does not exist.
func unwritable(zone, name rota.Name, s provider.KubernetesStatus) *provider.Reason {
	r := &provider.Reason{Code: provider.CodeNotManaged, Zone: zone, Name: name, Text: "the Service does not exist any more, so there is nothing to write"}
	if s.Foreign != "" {
		r.Text, r.Advice = s.Foreign, cmp.Or(s.Advice, "give the Service a loadBalancerClass, so that only one controller manages it")
	}
	return r
}

// read returns the status of the Services that exist.
func (k *kubernetesServices) read(ctx context.Context, zone rota.Name, names []rota.Name) (map[rota.Name]provider.KubernetesStatus, error) {
	out := map[rota.Name]provider.KubernetesStatus{}
	if len(names) == 0 {
		return out, nil
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	all, err := k.api.Read(ctx, zone, names)
	for _, s := range all {
		out[s.Service] = s
	}
	return out, err
}

// addressesOf returns the addresses of one family.
func addressesOf(s provider.KubernetesStatus, t rota.Type) []string {
	return slices.DeleteFunc(slices.Clone(s.Addresses), func(text string) bool { return typeOfAddress(text) != t })
}

func typeOfAddress(text string) rota.Type {
	if a, err := netip.ParseAddr(text); err == nil && a.Is4() {
		return rota.TypeA
	}
	return rota.TypeAAAA
}

// serviceFence is the text that is stored for the Services of a source.
type serviceFence struct {
	record string      // data of the fence record; empty: none
	begun  []rota.Name // Services whose status the writer of the record may have begun to write with it
}

// String returns the text: the fence in the first line, and a Service in each further one.
func (f serviceFence) String() string {
	text := f.writer()
	for _, n := range f.begun {
		text += "\n" + n.Short()
	}
	return text
}

// writer returns the text of the record, which is also stored with the addresses that are written with it.
func (f serviceFence) writer() string {
	text, err := provider.PlainTXT(f.record)
	if err != nil {
		return ""
	}
	return text
}

// parseServiceFence is the reverse of String. It ignores lines that are no names, because no Service can have them.
func parseServiceFence(text string) serviceFence {
	record, rest, _ := strings.Cut(text, "\n")
	if record == "" {
		return serviceFence{}
	}
	f := serviceFence{record: provider.QuoteTXT(record)}
	for line := range strings.Lines(rest) {
		if n, err := rota.ParseName(strings.TrimSuffix(line, "\n")); err == nil {
			f.begun = append(f.begun, n)
		}
	}
	return f
}

func (k *kubernetesServices) fence(ctx context.Context, zone rota.Name) (serviceFence, error) {
	text, err := k.api.Fence(ctx, zone)
	return parseServiceFence(text), err
}

// Write first ends what the former fence has begun, then replaces the fence, and then writes the Services.
func (k *kubernetesServices) Write(ctx context.Context, b provider.Batch) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, provider.WriteWithin)
	defer cancel()
	n := rest.Fitting(b.Changes, servicesInWrite, rest.EachIsOne)
	changes := b.Changes[:n]
	if r := k.Capabilities().Refusal(b.Zone, changes); r != nil {
		return n, r
	}
	held, err := k.fence(ctx, b.Zone)
	if err != nil {
		return n, notInDoubt(err)
	}
	if !slices.Equal(b.Fence.Old.Data, dataOf(held.record)) {
		return n, provider.ErrChanged
	}
	if err := k.endBegun(ctx, b.Zone, held); err != nil {
		return n, err
	}
	next := serviceFence{}
	if len(b.Fence.New.Data) > 0 {
		next.record = b.Fence.New.Data[0]
	}
	for c := range provider.ByName(changes) {
		next.begun = append(next.begun, c[0].Key().Name)
	}
	now, err := k.read(ctx, b.Zone, next.begun)
	if err != nil {
		return n, notInDoubt(err)
	}
	writes := make([]statusWrite, 0, len(next.begun))
	for c := range provider.ByName(changes) {
		w, ok := writeOf(now[c[0].Key().Name], c)
		if !ok {
			return n, provider.ErrChanged
		}
		w.next.Writer = next.writer()
		writes = append(writes, w)
	}
	if err := k.api.SetFence(ctx, b.Zone, held.String(), next.String()); err != nil {
		return n, err
	}
	var failed error // after the fence and perhaps other Services were written
	for i, err := range k.write(ctx, b.Zone, writes) {
		name := writes[i].old.Service
		switch {
		case err == nil:
		case errors.Is(err, provider.ErrChanged):
			failed = provider.InDoubt(&provider.Reason{Code: provider.CodeMoving, Transient: true, Name: name, Text: "the Service was changed at the same time", Advice: "rota reads it and tries again"})
		case refusedAlone(err):
			k.refuse(b.Zone, name, provider.ReasonOf(err)) // the next Read says so
		default:
			return n, provider.InDoubt(err)
		}
	}
	return n, failed
}

// refusedAlone reports whether the API server has refused one request, but may accept those for other Services.
func refusedAlone(err error) bool {
	r := provider.ReasonOf(err)
	return !r.InDoubt && (!r.Transient || r.Code == provider.CodeDenied)
}

// refuse leaves a Service out for some time.
func (k *kubernetesServices) refuse(zone, name rota.Name, why *provider.Reason) {
	r := *why
	r.Zone, r.Name = zone, name
	pause := refusedFor
	if r.Code == provider.CodeDenied {
		pause = deniedFor
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refused[name] = refusedService{&r, time.Now().Add(pause)}
}

// refusal returns why a Service is left out, or nil.
func (k *kubernetesServices) refusal(name rota.Name) *provider.Reason {
	k.mu.Lock()
	defer k.mu.Unlock()
	r, ok := k.refused[name]
	if ok && !time.Now().Before(r.until) {
		delete(k.refused, name)
		return nil
	}
	return r.reason
}

// dataOf returns the data of an RRset with one record, or none.
func dataOf(record string) []string {
	if record == "" {
		return nil
	}
	return []string{record}
}

// notInDoubt is the error of a request that only reads.
func notInDoubt(err error) error {
	r := *provider.ReasonOf(err)
	r.InDoubt = false
	return &r
}

// statusWrite replaces the status of one Service.
type statusWrite struct{ old, next provider.KubernetesStatus }

// writeOf returns the write that makes all changes of a Service. ok is false if the Service has other addresses than the changes expect.
func writeOf(now provider.KubernetesStatus, changes []rota.Change) (w statusWrite, ok bool) {
	if now.Service == "" || now.Foreign != "" {
		return w, false
	}
	w = statusWrite{old: now, next: now}
	for _, c := range changes {
		if !slices.Equal(addressesOf(now, c.Key().Type), c.Old.Data) {
			return w, false
		}
		w.next.Addresses = slices.DeleteFunc(slices.Clone(w.next.Addresses), func(text string) bool { return typeOfAddress(text) == c.Key().Type })
		w.next.Addresses = append(w.next.Addresses, c.New.Data...)
	}
	slices.Sort(w.next.Addresses)
	w.next.Irregular = false
	return w, true
}

// endBegun makes sure that no write that was begun with the fence held can still be applied. Such a write needs the version that the Service
// had before. So it is enough that the Service has the Writer of that fence: either the write was applied, or endBegun has given the Service
// a new version.
func (k *kubernetesServices) endBegun(ctx context.Context, zone rota.Name, held serviceFence) error {
	now, err := k.read(ctx, zone, held.begun)
	if err != nil {
		return notInDoubt(err)
	}
	var writes []statusWrite
	for _, name := range held.begun {
		s, ok := now[name]
		if !ok || s.Foreign != "" || s.Writer == held.writer() {
			continue
		}
		w := statusWrite{old: s, next: s}
		w.next.Writer = held.writer()
		writes = append(writes, w)
	}
	for _, err := range k.write(ctx, zone, writes) {
		switch {
		case errors.Is(err, provider.ErrChanged):
			return provider.ErrChanged
		case err != nil && !refusedAlone(err): // otherwise the API server refuses the other write, too
			return notInDoubt(err)
		}
	}
	return nil
}

// write makes the writes, some at the same time, and returns the error of each. If the API server has a fault, it begins no further ones.
func (k *kubernetesServices) write(ctx context.Context, zone rota.Name, writes []statusWrite) []error {
	errs := make([]error, len(writes))
	var mu sync.Mutex // guards next and stop
	var next int
	var stop error
	var wg sync.WaitGroup
	for range min(servicesAtOnce, len(writes)) {
		wg.Go(func() {
			for {
				mu.Lock()
				i, err := next, stop
				next++
				mu.Unlock()
				if i >= len(writes) {
					return
				}
				if err == nil {
					err = k.api.Write(ctx, zone, writes[i].old, writes[i].next)
				}
				if errs[i] = err; err != nil && !errors.Is(err, provider.ErrChanged) && !refusedAlone(err) {
					mu.Lock()
					stop = err
					mu.Unlock()
				}
			}
		})
	}
	wg.Wait()
	return errs
}
