package config

import (
	"cmp"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Config is what one rota.yaml and the files it includes say, with every default filled in. It is immutable.
type Config struct {
	Node    Node
	Log     Log
	Metrics Metrics
	API     API
	Cluster Cluster

	DNS        *DNS // nil: rota answers no queries itself
	Keys       map[string]Key
	Publishers []Publisher // those that a service uses, sorted by name; rota.Embedded is not among them
	Idle       []Publisher // those that are defined and that nothing uses, sorted by name
	Ownership  Ownership

	Kubernetes  []rota.KubernetesSource // clusters as sources of services
	TargetFiles []rota.FileSource       // files and SRV records as sources of services
	Offer       *Offer                  // the API as a source of services; nil: it is none
	Receivers   []Receiver              // who is told what is wrong, in the order they were written

	NodesVote   bool         // nodes have a voice, not only agents
	Agents      []Agent      // accepted vantages that are no nodes, sorted by name
	Healthagent *Healthagent // nil: none
	Uplink      *Uplink      // nil: this node does not ask itself whether it is cut off

	// Services have canonical names, and checks with every default filled in.
	Services state.ServiceList

	// Spec is all else that decisions depend on: its own Services are empty. Its vantages are this node and the agents, sorted by name; with Raft the file
	// does not know the other nodes, and a quorum that is a count may be larger.
	Spec rota.Spec

	// WrittenSites is Spec.Sites without what follows from coordinates.
	WrittenSites []rota.Site

	// SiteCountries has, for each site with coordinates, the country whose people live nearest to them.
	SiteCountries map[string]rota.Area

	// What checks, named ones that no service uses included, let this machine do; sorted, each once. It does neither for a check that
	// comes from elsewhere.
	Places     []rota.SecretSource // secrets and certificates to read
	Commands   [][]string          // to run, program and arguments
	IdleChecks []rota.Use          // named ones that no service uses or that are offered, sorted by name

	varied []Secret // data and what is sent that a variable is part of

	Files    []string         // read to make this, the first being the one asked for: configuration, zone files, secrets
	Warnings []syntax.Problem // what is allowed and probably not meant
	Notes    []syntax.Problem // what is probably meant, but easy to misread; only complete after a first reading
	Sources  source.Files     // what was read, for Watch

	Positions *Positions // nil without Options.Positions
}

// IsIn reports whether a state has all services.
func (c *Config) IsIn(st *state.State) bool {
	if c.Services.Same(st.Catalog().ConfiguredServices()) {
		return true
	}
	for name := range c.Services.Names() {
		if !st.ServiceList().Has(name) {
			return false
		}
	}
	return true
}

// FindsServices reports whether there may be services and endpoints that the configuration does not show.
func (c *Config) FindsServices() bool {
	return len(c.Spec.Registers)+len(c.Kubernetes)+len(c.TargetFiles) > 0 || c.Offer != nil
}

// Node is this process.
type Node struct {
	Name    string // default: the host name
	Site    string // where it stands; default: Name
	DataDir string // default: $STATE_DIRECTORY, else rota-data in the working directory

	ProgramUser string // who the programs of checks and publishers run as; empty: who rota runs as

	Sandbox Sandbox
}

// Sandbox says whether the process gives up rights that it does not need.
type Sandbox string

// The values of node.sandbox.
const (
	SandboxAuto Sandbox = "auto" // as far as the system can do it, and as far as configured programs do not need them
	SandboxOff  Sandbox = "off"
)

// LogFormat is how log lines look.
type LogFormat string

// The formats of a log.
const (
	LogAuto     LogFormat = "auto" // journald under systemd, colour on a terminal, JSON elsewhere
	LogTerminal LogFormat = "terminal"
	LogJSON     LogFormat = "json"
	LogJournald LogFormat = "journald"
)

// Log says what is logged, how and where.
type Log struct {
	Level  slog.Level
	Format LogFormat
	File   string // empty: standard error
}

// Metrics says where metrics are read, and where they are sent.
type Metrics struct {
	Path   string // of the Prometheus text format on the API's listener
	StatsD StatsD
}

// StatsD is a server that gets the metrics.
type StatsD struct {
	Address string // HOST:PORT; empty: none
	Dialect string // plain or dogstatsd
	Compat  string // rrdnsd, or empty
	Prefix  string // of all names
}

// Role is what the bearer of a token may do.
type Role string

// The roles, weakest first.
const (
	RoleAgent    Role = "agent" // register the host that the token is named after
	RoleViewer   Role = "viewer"
	RoleOperator Role = "operator"
	RoleAdmin    Role = "admin"
)

// API is the HTTP listener.
type API struct {
	Listen         string // host:port; empty: only the unix socket in the data directory
	CertFile       string // PEM; both or none
	KeyFile        string
	AutoTLS        bool  // instead of files: with a certificate that rota makes
	ACME           *ACME // instead of both
	AnonymousRead  bool  // whoever connects may look
	AnonymousLocal bool  // requests on loopback whose Host header names this machine may look
	AnonymousActs  bool  // such requests may do what an operator may; no key sets it, only `rota demo`
	Tokens         []Token
	Proxy          *APIProxy // nil: no proxy signs people in
}

// TokensInClear reports whether tokens, or the secret of the proxy, cross the network without TLS.
func (a API) TokensInClear() bool {
	hasSecrets := len(a.Tokens) > 0 || a.Proxy != nil
	return hasSecrets && a.Listen != "" && !isLoopback(a.Listen) && a.CertFile == "" && !a.AutoTLS && a.ACME == nil
}

// Token lets its bearer in.
type Token struct {
	Name  string
	Role  Role
	Token Secret
	Names []rota.Name // the services that it is limited to; nil: it is not limited
}

// Cluster says how nodes agree. Lease is for Election "kubernetes", and all that follows it for "raft". Everything else is empty.
type Cluster struct {
	Election string // "singleton" (default), "raft" or "kubernetes"
	Lease    Lease

	Listen    string   // host:port; default ":3648"
	Advertise string   // host:port that others reach this node at; empty: to be found from Listen, or the machine's only global address
	Join      []string // host:port of other nodes, in the order they were written, each once and none of them Advertise

	// PEM files, all or none. Empty: rota's own credentials in the data directory.
	CertFile, KeyFile, CAFile string
	Nodes                     []string // names of nodes in certificates of CAFile, sorted; empty without those files

	ID string // tells clusters of one CAFile apart; empty without those files

	RaftAdmin string // host:port on a loopback address, for raftadmin; empty: off
}

// The ways to elect.
const (
	Singleton  = "singleton" // this node alone
	Raft       = "raft"
	Kubernetes = "kubernetes" // a Lease; its holder leads as if it were alone
)

// Lease names the Lease by which replicas in Kubernetes elect their leader.
type Lease struct {
	Namespace string // empty: that of the pod
	Name      string // default "rota"
	rota.LeaseTiming
}

// Ownership says which records are rota's.
type Ownership struct {
	// Owner is who owns what is published, in fence records and the registry. Default: the node's name, and with several nodes the cluster's
	// id, which stands here as nothing. At most 128 bytes when URL-encoded.
	Owner    string
	Registry Registry
	Prefix   string // before the names of the registry's TXT records; default "_rota."
}

// Registry says how each RRset is marked as rota's.
type Registry string

// The registries.
const (
	RegistryNone Registry = "none" // not at all: a zone's fence record and the comparison before each write do
	RegistryTXT  Registry = "txt"  // by a TXT record beside it, as external-dns has them
)

// Agent is a vantage that is no node.
type Agent struct {
	Name string // as in its certificate: 1 to 64 letters, digits, and . _ -
	Site string // where it stands, at most 64 bytes; empty: where it says, else its name
}

// Healthagent is the listener for NectGmbH's healthagents. Its files are PEM.
type Healthagent struct {
	Listen       string // host:port
	CertFile     string
	KeyFile      string
	ClientCAFile string // who signs the agents' certificates
}

// Uplink tells a node that it is cut off: when fewer than Need of Checks are up, it abstains.
type Uplink struct {
	Checks []rota.Target // at least one, in the order they were written, each once; asked every second
	Need   int           // 1 to len(Checks)
}

// DNS is rota's own authoritative name server.
type DNS struct {
	Listen []string // host:port, for UDP and TCP each
	Zones  []Zone   // sorted by name

	Packed  []rota.StaticZone             // the same zones, for the state
	Earlier map[rota.Name]rota.StaticZone // those of Packed for which the releases up to format 7 have other records, as they pack them

	DoT, DoH *Encrypted // nil: none

	Keys     []Key                // those that zones name, sorted by name
	KeyNames map[rota.Name]string // what they are called in Config.Keys

	RateLimit     RateLimit
	ExemptClients []netip.Prefix // without RateLimit, and without the limit on the TCP connections of one client
	NoCookies     bool

	ECS   bool   // the client is the subnet in a query (RFC 7871)
	GeoIP string // path of the database, which is not read here; empty: none
}

// RateLimit limits equal answers to one network by UDP.
type RateLimit struct {
	PerSecond int // 0: no limit
	Slip      int // each so many answers above the limit is truncated instead of not sent; 0: none
}

// Zone is a zone rota answers for. Its services are those of the Spec that name rota.Embedded and this zone.
type Zone struct {
	Name    rota.Name
	NS      []rota.Name // at least one
	MName   rota.Name   // default: the first of NS
	RName   rota.Name   // default: hostmaster under the zone
	Refresh uint32      // seconds, as all of these; default 7200
	Retry   uint32      // default 1800
	Expire  uint32      // default 1209600
	Minimum uint32      // how long "no such name" is kept (RFC 2308 §4); default 5 or the smallest service TTL, whichever is less
	TTL     uint32      // of SOA, NS and static records that say nothing; default 3600

	Serial uint32 // of an SOA among the records: rota uses higher ones; 0: none

	ApexTTLs  map[rota.Type]uint32 // of SOA and NS, if they are written with another TTL than that
	SOATTLKey bool                 // the TTL of the SOA record is that of the key soa.ttl

	Records []rota.RRset // static records without the apex' SOA and NS, sorted by name and type, data in canonical form
	Parsed  []dns.RR     // the same records, ready to be answered

	Undelegated   bool     // nobody is to be sent here by the zone above
	ParentServers []string // host:port, asked for DS records; empty: those that resolvers find

	Update   []rota.UpdateRule
	DNSSEC   *DNSSEC   // nil: not signed
	Transfer *Transfer // nil: no secondaries
}

// Key is a TSIG key.
type Key struct {
	Name      rota.Name
	Algorithm string // in canonical form, such as "hmac-sha256."
	Secret    Secret // base64
	Guessed   Guessed
}

// Guessed says what of a key may be otherwise in the secret's text, which was left unread. It is zero when the text was read.
type Guessed struct {
	Name, Algorithm bool
	AllowWeak       bool // a weak algorithm may stand there
}

// Options are what a configuration is read with. The zero value is right for the command.
type Options struct {
	Checks     []rota.CheckKind                          // the kinds of checks that there are; none: no check can be configured
	Publishers []settings.PublisherKind                  // the types of publishers that there are; none: no publisher can be configured
	Receivers  []settings.ReceiverKind                   // the same for receivers of notifications
	Env        func(string) (string, bool)               // default os.LookupEnv
	HostName   string                                    // default os.Hostname
	NoSecrets  bool                                      // leave secrets unread: to judge a file on a machine that does not have them
	KeyNames   bool                                      // with NoSecrets: name and algorithm of a TSIG key are read all the same where they can be
	Program    func(name string) error                   // why a program that a check runs cannot be run here, which is warned of; nil: that is not looked at
	User       func(name string) error                   // why programs cannot be run here as a user, which is warned of; nil: that is not looked at
	UnitReads  func(path string, asCredential bool) bool // whether the systemd unit that will run with it can read a secret that not everybody may; nil: that is not looked at
	Selector   func(text string) error                   // why a text is no label selector of Kubernetes; nil: that is not looked at
	Runs       bool                                      // a node runs with it: certificates that cannot be used are warned of, since it answers without them, and warnings do not have the lines of the file, which no log shows
	Positions  bool                                      // fill Config.Positions
	Now        func() time.Time                          // default time.Now
	filesystem source.FS                                 // default: the machine's
	perPart    uint32                                    // services in a part, on average; default 64
}

func (o Options) withDefaults() Options {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Env == nil {
		o.Env = os.LookupEnv
	}
	if o.HostName == "" {
		if name, err := os.Hostname(); err == nil {
			o.HostName = name
		}
	}
	if o.filesystem == nil {
		o.filesystem = source.Disk{}
	}
	o.perPart = cmp.Or(o.perPart, 64)
	return o
}

// Load reads the configuration at path with all it includes. An error about the text is an *Errors that holds all of them;
// then there is no Config.
func Load(path string, o Options) (*Config, error) { return NewReader(path, o).Load() }

// Parse is Load for text that was read already; name says where it came from, and relative paths in it start at name's directory.
func Parse(name string, text []byte, o Options) (*Config, error) {
	c, _, err := read(name, o, &reloadCache{}, func(in *input) (string, error) {
		in.Record(name, string(text))
		return string(text), nil
	})
	return c, err
}

// read reads a configuration in parts, or as a whole if that finds a problem: then its errors are the same whatever was read before. open returns the text of
// the first file.
func read(name string, o Options, last *reloadCache, open func(*input) (string, error)) (*Config, *reloadCache, error) {
	if !o.Positions { // parts are not kept
		b := newBuilder(o, last)
		if c, err := b.load(name, open); err == nil && !b.whole && !(b.early && b.WarningsFull()) {
			return c, b.next, nil
		}
	}
	c, err := newBuilder(o, nil).load(name, open)
	return c, &reloadCache{}, err
}

// DataDir returns what the configuration at path has as node.data_dir, also when the rest of it has errors: a rota that runs goes on with what
// was good, and is asked there. It is empty when nothing that can be read says it.
func DataDir(path string, o Options) string {
	b := newBuilder(o, nil)
	text := leadingNodeBlock(b.o.filesystem, path)
	if text == "" {
		var err error
		if text, _, err = b.o.filesystem.Read(path, source.MaxSize); err != nil {
			return ""
		}
	}
	if !strings.Contains(text, "data_dir") && !strings.Contains(text, "include") {
		return "" // without parsing the rest
	}
	if part := nodeBlock(text); part != "" {
		text = part
	}
	root := b.parser.Load(path, text)
	if root == nil || root.Kind != syntax.Map {
		return ""
	}
	b.examine(root)
	d := root.Get("node").Get("data_dir")
	if d == nil || d.Bad || d.Kind != syntax.Scalar || d.Text == "" {
		return ""
	}
	return d.At.Path(d.Text)
}

// day is the longest unit a duration knows.
const day = 24 * time.Hour

// Format returns a configuration in the layout of `rota fmt`. name is what errors call the text.
func Format(name string, text []byte) ([]byte, error) {
	return newInput(Options{}).newParser(syntax.Options{}).Format(name, text)
}

// AddressesOf returns the addresses that the static records give a name.
func (z *Zone) AddressesOf(n rota.Name) (out []netip.Addr) {
	first, _ := slices.BinarySearchFunc(z.Records, n, func(s rota.RRset, n rota.Name) int { return cmp.Compare(s.Name, n) })
	for _, s := range z.Records[first:] {
		if s.Name != n {
			break
		}
		for _, data := range s.Data {
			if a, err := netip.ParseAddr(data); err == nil && (s.Type == rota.TypeA || s.Type == rota.TypeAAAA) {
				out = append(out, a)
			}
		}
	}
	return out
}

// IsSecondary reports whether an address is one that the zone notifies.
func (z *Zone) IsSecondary(a netip.Addr) bool {
	return z.Transfer != nil && slices.ContainsFunc(z.Transfer.Notify, func(s netip.AddrPort) bool { return s.Addr() == a })
}
