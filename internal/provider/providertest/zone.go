package providertest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// Record is one record in a Zone, in the format of a zone file.
type Record struct {
	ID   int
	Name string // whole, in lower case
	TTL  int    // 0: ZoneTTL
	Type string
	Data string
	Off  bool // kept and not answered
	Note string
}

// ZoneTTL is the default TTL of a Zone.
const ZoneTTL = 86400

// Line returns the record as a name server answers it.
func (r Record) Line() string {
	return fmt.Sprintf("%s %d IN %s %s", r.Name, cmp.Or(r.TTL, ZoneTTL), r.Type, r.Data)
}

// Zone has the records of one zone at a fake provider. The fakes convert them into the format of their API.
type Zone struct {
	T    testing.TB
	Name string

	Mu      sync.Mutex // guards what follows
	Rows    []Record
	before  []Record // what stood there before the last request that changed something
	next    int
	Foreign []string // lines that nobody but Edit may touch
	Read    bool     // somebody has listed the zone
	Calm    bool     // nobody has broken anything, so no name may be seen empty
	emptied map[string]bool
}

// NewZone returns a zone with these records, which rota must not change.
func NewZone(t testing.TB, zone string, lines ...string) *Zone {
	b := &Zone{T: t, Name: zone, next: 1000, Calm: true, emptied: map[string]bool{}}
	for _, l := range lines {
		b.Put(ParseRecord(t, l))
	}
	b.Foreign = slices.Clone(lines)
	b.before = slices.Clone(b.Rows)
	return b
}

// ParseRecord is the reverse of Record.Line.
func ParseRecord(t testing.TB, line string) Record {
	t.Helper()
	f := strings.SplitN(line, " ", 5)
	ttl, err := strconv.Atoi(f[1])
	if len(f) != 5 || f[2] != "IN" || err != nil {
		t.Fatalf("no record: %q", line)
	}
	return Record{Name: f[0], TTL: ttl, Type: f[3], Data: f[4]}
}

// Put adds a record and returns its new id. Call it in Change.
func (b *Zone) Put(r Record) int {
	b.next++
	r.ID = b.next
	b.Rows = append(b.Rows, r)
	return r.ID
}

// Records returns the records as name servers would answer them.
func (b *Zone) Records() []string {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	var out []string
	for _, r := range b.Rows {
		if !r.Off && !slices.Contains(out, r.Line()) {
			out = append(out, r.Line())
		}
	}
	slices.Sort(out)
	return out
}

// Edit changes records like a user of the provider.
func (b *Zone) Edit(add, remove []string) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	for _, l := range remove {
		n := len(b.Rows)
		b.Rows = slices.DeleteFunc(b.Rows, func(r Record) bool { return r.Line() == l })
		if len(b.Rows) == n {
			b.T.Errorf("to be removed by hand, and not there: %s", l)
		}
		b.Foreign = slices.DeleteFunc(b.Foreign, func(f string) bool { return f == l })
	}
	for _, l := range add {
		b.Put(ParseRecord(b.T, l))
	}
	b.before = slices.Clone(b.Rows)
	b.emptied = map[string]bool{}
}

// Listing returns the records for a list. It also checks that no name has lost all its records.
func (b *Zone) Listing(stale bool) []Record {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Read = true
	for name := range b.emptied {
		if b.Calm && !slices.ContainsFunc(b.Rows, func(r Record) bool { return r.Name == name && AddressLike(r.Type) }) {
			b.T.Errorf("%s was left without any address", name)
		}
	}
	b.emptied = map[string]bool{}
	if stale {
		return slices.Clone(b.before)
	}
	return slices.Clone(b.Rows)
}

// AddressLike reports whether records of a type lead clients to an address.
func AddressLike(typ string) bool { return typ == "A" || typ == "AAAA" || typ == "CNAME" }

// Change applies one request completely or not at all.
func (b *Zone) Change(f func() error) error {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	if !b.Read {
		b.T.Errorf("the zone was written before it was listed")
	}
	was := slices.Clone(b.Rows)
	if err := f(); err != nil {
		b.Rows = was
		return err
	}
	b.before = was
	var lines []string
	for _, r := range b.Rows {
		lines = append(lines, r.Line())
	}
	for _, l := range b.Foreign {
		if !slices.Contains(lines, l) {
			b.T.Errorf("a foreign record was touched: %s", l)
		}
	}
	for _, r := range was {
		same := func(o Record) bool { return o.Name == r.Name && o.Type == r.Type }
		if AddressLike(r.Type) && !strings.HasSuffix(r.Name, "._rota."+b.Name) && !strings.HasSuffix(r.Name, removed+manySuffix) && !slices.ContainsFunc(b.Rows, same) {
			b.emptied[r.Name] = true
		}
	}
	return nil
}

// Conflict returns why most providers would refuse a record, or nil.
func (b *Zone) Conflict(r Record) error {
	for _, o := range b.Rows {
		if o.Name == r.Name && (o.Type == "CNAME") != (r.Type == "CNAME") || o.Name == r.Name && r.Type == "CNAME" && o.Type == "CNAME" && o.Data != r.Data {
			return fmt.Errorf("CNAME and other data at %s", r.Name)
		}
	}
	return nil
}

// IDsOf returns the ids of the records whose name has a text, each as the end of a path.
func (b *Zone) IDsOf(text string) (out []string) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	for _, r := range b.Rows {
		if strings.Contains(r.Name, text) {
			out = append(out, fmt.Sprint("/", r.ID))
		}
	}
	return out
}

// Find returns the index of a record in Rows, or -1.
func (b *Zone) Find(id int) int {
	return slices.IndexFunc(b.Rows, func(r Record) bool { return r.ID == id })
}

// Rel converts a name to one relative to the zone. An empty name is the apex.
func (b *Zone) Rel(name string) string {
	return strings.TrimSuffix(strings.TrimSuffix(name, b.Name), ".")
}

// Abs is the reverse of Rel.
func (b *Zone) Abs(name string) string {
	if name == "" || name == "@" {
		return b.Name
	}
	if strings.HasSuffix(name, ".") {
		return strings.ToLower(name)
	}
	return strings.ToLower(name) + "." + b.Name
}

// Quoted adds the quotes of a zone file to a text.
func Quoted(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"`
}

// Unquoted is the reverse of Quoted.
func Unquoted(data string) string {
	data = strings.TrimSuffix(strings.TrimPrefix(data, `"`), `"`)
	return strings.NewReplacer(`\\`, `\`, `\"`, `"`).Replace(data)
}

// SRVFields splits the data of an SRV record.
func SRVFields(data string) (priority, weight, port int, target string) {
	fmt.Sscan(data, &priority, &weight, &port, &target)
	return priority, weight, port, target
}
