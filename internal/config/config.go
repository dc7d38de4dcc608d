package config

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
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

	Variables   Variables
	SecretTexts text.SecretTexts // of all checks

	Files    []string         // read to make this, the first being the one asked for: configuration, zone files, secrets
	Warnings []syntax.Problem // what is allowed and probably not meant
	Notes    []syntax.Problem // what is probably meant, but easy to misread; only complete after a first reading
	Sources  source.Files     // what was read, for Watch

	// Skipped repeats the warnings about records that rota does not serve, one for each zone. A reload and
	// `rota doctor` show these warnings too.
	Skipped []syntax.Problem

	idlePatterns map[patternOwner]string // see IdlePattern

	TextDigest string // of the text of the first file and the included files, wherever they lie

	LacksNodeFile bool // it includes NodeFile, which does not exist; only with Options.Checkout

	Positions *Positions // nil without Options.Positions
}

// PublisherNamed returns the settings of a publisher, which are zero if there is none.
func (c *Config) PublisherNamed(name string) Publisher {
	i := slices.IndexFunc(c.Publishers, func(p Publisher) bool { return p.Name == name })
	if i < 0 {
		return Publisher{}
	}
	return c.Publishers[i]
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
	IsEdit     bool                                      // the file is checked before it takes effect: a mistake that a running node may have lived with is an error, and not a warning
	Checkout   bool                                      // NodeFile may be missing, as in a git repository; Config.LacksNodeFile then says so
	Positions  bool                                      // fill Config.Positions
	Now        func() time.Time                          // default time.Now
	filesystem source.FS                                 // default: the machine's
	perPart    uint32                                    // services in a part, on average; default 64

	// See VersionReader.
	relativePaths bool
	standIn       func(root *syntax.Node, pattern string) string
	noteFile      func(path string) // gets the path of each file whose content the configuration uses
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
	if o.Checkout {
		return readCheckout(name, o, last, open)
	}
	if !o.Positions { // parts are not kept
		b := newBuilder(o, last)
		if c, err := b.load(name, open); err == nil && !b.whole && !(b.early && b.WarningsFull()) {
			return c, b.next, nil
		}
	}
	c, err := newBuilder(o, nil).load(name, open)
	return c, &reloadCache{}, err
}

// Format returns a configuration in the layout of `rota fmt`. name is what errors call the text.
func Format(name string, text []byte) ([]byte, error) {
	return newInput(Options{}).newParser(syntax.Options{}).Format(name, text)
}

// Position is a line of a file. The zero value is none.
type Position struct {
	File string `json:"file"`
	Line int    `json:"line"`
}

func (p Position) String() string { return fmt.Sprintf("%s:%d", p.File, p.Line) }

// Positions knows where the keys of a configuration are written. It keeps all files in memory, so only Options.Positions makes it.
type Positions struct {
	root     syntax.Entry
	services map[rota.Name]syntax.Entry

	lacksNodeFile bool // the keys that stand in for that file are written nowhere
}

func newPositions(root *syntax.Node) *Positions {
	p := &Positions{root: syntax.Entry{At: root.At, Value: root}, services: map[rota.Name]syntax.Entry{}}
	for _, e := range slices.Concat(domainNames.entries(root.Child("services")), lookups(root.Get("discover"))) {
		if name, err := parseName(e.Key); err == nil {
			p.services[name] = e
		}
	}
	return p
}

// Of returns the position of a key, such as "cluster", "election", if it is written. Without a path, it is the beginning of the first file.
func (p *Positions) Of(path ...string) Position {
	at := positionOf(p.root, path)
	if p.lacksNodeFile && isNodeFile(at.File) {
		return Position{}
	}
	return at
}

// OfService is Of for a key of a service, or else for the key of defaults or safety that it inherits. Without a path, it is the name of the service.
func (p *Positions) OfService(n rota.Name, path ...string) Position {
	own := positionOf(p.services[n], path)
	switch {
	case len(path) == 0:
		return own
	case path[0] == "safety":
		return cmp.Or(own, p.Of(path...))
	}
	return cmp.Or(own, p.Of(append([]string{"defaults"}, path...)...))
}

func positionOf(e syntax.Entry, path []string) Position {
	if e.Value == nil {
		return Position{}
	}
	if len(path) == 0 {
		return Position{e.At.File.Name, e.At.Line}
	}
	for _, inner := range e.Value.Entries {
		if inner.Key == path[0] {
			return positionOf(inner, path[1:])
		}
	}
	return Position{}
}
