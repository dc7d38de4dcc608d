package leaderfacts

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// fill gives every field a value that is not zero.
func fill(t *testing.T, v reflect.Value, path string) {
	switch x := v.Addr().Interface().(type) {
	case *time.Time:
		*x = statustest.Start.UTC()
		return
	case *netip.Addr:
		*x = netip.MustParseAddr("192.0.2.1")
		return
	}
	switch {
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if !field.IsExported() {
				t.Fatalf("%s.%s is not exported, so it does not reach other nodes", path, field.Name)
			}
			fill(t, value, path+"."+field.Name)
		}
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(t, v.Elem(), path)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(t, v.Index(0), path)
	case v.Kind() == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(t, key, path)
		fill(t, value, path)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(1)
	default:
		t.Fatalf("%s is a %v, which does not reach other nodes", path, v.Kind())
	}
}

func TestEveryFieldTravels(t *testing.T) {
	sent := &message{}
	fill(t, reflect.ValueOf(&sent.Facts).Elem(), "LeaderFacts")
	reply, err := sent.encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := reply.decode()
	if err != nil || !reflect.DeepEqual(got, sent) {
		t.Errorf("got %+v, %v, want %+v", got, err, sent)
	}
}

func TestDigestHasEveryFieldOfAnRRset(t *testing.T) {
	for i := range reflect.TypeFor[rota.RRset]().NumField() {
		var set rota.RRset
		field := reflect.TypeFor[rota.RRset]().Field(i).Name
		fill(t, reflect.ValueOf(&set).Elem().Field(i), field)
		if slices.Equal(digestsOf([]rota.RRset{set}, 1), digestsOf([]rota.RRset{{}}, 1)) {
			t.Errorf("a change of %s would not reach other nodes", field)
		}
	}
}

// exchange copies facts as Copier.copy does. It returns the bytes of all requests and replies.
func exchange(t *testing.T, s *Server, h *holdings, st *state.State, f *status.LeaderFacts) (_ *status.LeaderFacts, size int) {
	t.Helper()
	for {
		q := h.request(st)
		reply, err := s.messageOf(f, st, q).encode()
		if err != nil {
			t.Fatal(err)
		}
		both, _ := json.Marshal([]any{q, reply})
		if size += len(both); len(both) > 1<<20 {
			t.Fatalf("a node refuses %d bytes", len(both))
		}
		m, err := reply.decode()
		if err != nil {
			t.Fatal(err)
		}
		if h.takeRecords(m); m.Partial {
			continue
		}
		got, err := h.complete(m, st, f.Now)
		if err != nil {
			t.Fatal(err)
		}
		return got, size
	}
}

func TestFormerLeaderFreesItsRecords(t *testing.T) {
	st, facts := manyServices(t, 10)
	server, held := &Server{}, &holdings{}
	exchange(t, server, held, st, facts)
	if len(server.records) == 0 {
		t.Fatal("the leader has kept no records")
	}
	server.Forget()
	if server.table != nil || len(server.records)+len(server.opinions) > 0 {
		t.Error("the former leader still has its lists")
	}
	copied, _ := exchange(t, server, held, st, facts)
	if got, want := copied.Publishers[0].Zones[0].Records, facts.Publishers[0].Zones[0].Records; len(got) != len(want) {
		t.Errorf("in the next term, a copy has %d records, want %d", len(got), len(want))
	}
}

// manyServices returns a state in which all endpoints are up, and the facts of a leader that has written them.
func manyServices(t *testing.T, count int) (*state.State, *status.LeaderFacts) {
	log, spec := statustest.NewLog(), statustest.NewCluster(t).Spec()
	spec.Services = nil
	var up []rota.Verdict
	zone := status.PublishedZone{Zone: "example.org.", State: status.ZoneInStep}
	for i := range count {
		address := fmt.Sprintf("10.0.%d.%d", i/250, 1+i%250)
		svc := statustest.Service(fmt.Sprintf("s%06d.example.org", i), address)
		svc.Publish = []string{"bind"}
		spec.Services = append(spec.Services, svc)
		up = append(up, statustest.Verdict(address, rota.Up, ""))
		zone.Records = append(zone.Records, rota.RRset{Name: svc.Name, Type: rota.TypeA, TTL: svc.TTL, Data: []string{address}})
	}
	log.Must(t, state.Event{At: statustest.Start, Kind: state.EventSpec, Spec: spec})
	log.Must(t, state.Event{At: statustest.Start, Kind: state.EventVerdicts, Verdicts: up})
	report := &rota.Report{Vantage: "ams", At: statustest.Start}
	for _, id := range reportwire.TableOfSet(log.State().TargetSet(), nil).Targets() {
		report.Opinions = append(report.Opinions, &rota.Opinion{Target: id, Status: rota.Up, Class: rota.ClassOK})
	}
	return log.State(), &status.LeaderFacts{
		Now: statustest.Start, Reports: []*rota.Report{report},
		Publishers: []status.PublisherStatus{{Publisher: "bind", Zones: []status.PublishedZone{zone}}},
	}
}

func TestCopyIsExactAndFollowsTheChanges(t *testing.T) {
	const services = 10_000
	st, facts := manyServices(t, services)
	zones := &facts.Publishers[0].Zones
	editRecords := func(edit func([]rota.RRset) []rota.RRset) {
		*zones = slices.Clone(*zones)
		(*zones)[0].Records = edit(slices.Clone((*zones)[0].Records))
	}
	editOpinions := func(edit func([]*rota.Opinion) []*rota.Opinion) {
		facts.Reports[0].Opinions = edit(slices.Clone(facts.Reports[0].Opinions))
	}
	const small, large = 10 << 10, 1 << 20
	server, held := &Server{}, &holdings{}
	for _, step := range []struct {
		name   string
		change func()
		most   int // bytes
	}{
		{"the first copy", func() {}, small},
		{"no change", func() {}, small},
		{"two names swap their addresses", func() {
			editRecords(func(all []rota.RRset) []rota.RRset {
				all[1].Data, all[2].Data = all[2].Data, all[1].Data
				return all
			})
		}, small},
		{"a record is deleted", func() { editRecords(func(all []rota.RRset) []rota.RRset { return all[1:] }) }, small},
		{"half of the targets fail", func() {
			editOpinions(func(all []*rota.Opinion) []*rota.Opinion {
				for i := 0; i < len(all); i += 2 {
					all[i] = &rota.Opinion{Target: all[i].Target, Status: rota.Down, Reason: "refused", Since: statustest.Start}
				}
				return all
			})
		}, small},
		{"a report has few targets", func() { editOpinions(func(all []*rota.Opinion) []*rota.Opinion { return all[7:9] }) }, small},
		{"a zone is added", func() {
			set := rota.RRset{Name: "www.eu.example.org.", Type: rota.TypeA, Data: []string{"192.0.2.1"}}
			*zones = append(slices.Clone(*zones), status.PublishedZone{Zone: "eu.example.org.", Records: []rota.RRset{set}})
		}, small},
		{"more records change than one reply has", func() {
			editRecords(func(all []rota.RRset) []rota.RRset {
				for i := range all {
					all[i].Data = []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}
				}
				return all
			})
		}, large},
	} {
		step.change()
		got, size := exchange(t, server, held, st, facts)
		if !reflect.DeepEqual(got, facts) {
			t.Fatalf("%s: the copy differs from the facts", step.name)
		}
		if size > step.most {
			t.Errorf("%s: took %d bytes, want at most %d", step.name, size, step.most)
		}
	}
}

func TestReportsKeepTheirAgeOnAnotherClock(t *testing.T) {
	st, facts := manyServices(t, 1)
	facts.Now = facts.Now.Add(3 * time.Second)
	held := &holdings{}
	m := new(Server).messageOf(facts, st, held.request(st))
	ownNow := facts.Now.Add(time.Hour)
	got, err := held.complete(m, st, ownNow)
	if err != nil {
		t.Fatal(err)
	}
	if age := ownNow.Sub(got.Reports[0].At); age != 3*time.Second {
		t.Errorf("the report is %v old", age)
	}
}
