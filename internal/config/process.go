package config

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/textfile"
)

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

// nodeKeys are the keys of this process. Like the other tables of this file, a new key is a row here and a field of the struct that it is bound to.
var nodeKeys = []field{
	{key: "name", doc: "Default: the host name.", shape: required, bind: to(func(n *Node) any { return &n.Name })},
	{key: "site", doc: "Site of this node. Default: the name.", shape: required, bind: to(func(n *Node) any { return &n.Site })},
	{
		key: "data_dir", doc: "Default: $STATE_DIRECTORY, else rota-data.", shape: outputPath,
		bind: toPath(func(n *Node) *string { return &n.DataDir }),
	},
	{
		key: "program_user", doc: "User that the programs of checks and publishers run as, by name or number. Default: who rota runs as.", shape: required,
		bind: to(func(n *Node) any { return &n.ProgramUser }),
	},
	{
		key: "sandbox", doc: "auto (default): rota gives up rights that its configuration does not need; off: it keeps them.", shape: word("auto", "off"),
		bind: to(func(n *Node) any { return &n.Sandbox }),
	},
}

func readNode(in *input, root *syntax.Node) Node {
	n := root.Get("node")
	out := Node{Name: in.o.HostName, DataDir: DefaultDataDir(in.o.Env), Sandbox: SandboxAuto}
	in.readMap(nodeKeys, n, &out)
	out.DataDir = files.DataDir(out.DataDir)
	if out.Name == "" {
		in.Fail(root.At, "write node: {name: NAME}", "this machine has no host name, so the node has no name")
	}
	out.Site = cmp.Or(out.Site, out.Name)
	if u := n.Get("program_user"); u != nil && in.o.User != nil {
		if err := in.o.User(u.Text); err != nil {
			in.Warn(u.At, "", "node.program_user: %v", err)
		}
	}
	return out
}

// DefaultDataDir returns the data directory of a configuration that names none.
func DefaultDataDir(env func(string) (string, bool)) string {
	if state, ok := env("STATE_DIRECTORY"); ok && state != "" {
		dir, _, _ := strings.Cut(state, ":")
		return dir
	}
	const dir = "rota-data"
	if abs, err := filepath.Abs(dir); err == nil {
		return abs
	}
	return dir
}

// DataDir returns what the configuration at path has as node.data_dir, also when the rest of it has errors: a rota that runs goes on with what
// was good, and is asked there. It is empty when nothing that can be read says it.
func DataDir(path string, o Options) string {
	b := newBuilder(o, &reloadCache{}) // leaves the services in parts, which nobody parses here
	text := leadingNodeBlock(b.o.filesystem, path)
	if text == "" {
		var err error
		if text, _, err = b.o.filesystem.Read(path, source.MaxSize); err != nil {
			return ""
		}
		text = textfile.Decode(text)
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

// manyLines is the size of a file from which on only the block node is parsed to find the data directory: to parse 100,000 services takes seconds.
const manyLines = 256 << 10

// leadingNodeBlock returns the block node of a large file if it is near the beginning and has data_dir, or "". It does not read the rest.
func leadingNodeBlock(fsys source.FS, path string) string {
	_, onDisk := fsys.(source.Disk)
	if v, err := fsys.Version(path); !onDisk || err != nil || v.Size <= manyLines { // a pipe has no size
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	head := make([]byte, manyLines)
	if _, err := io.ReadFull(f, head); err != nil {
		return ""
	}
	if block := nodeBlock(string(head)); strings.Contains(block, "data_dir") && !strings.HasSuffix(string(head), block) {
		return block
	}
	return ""
}

// nodeBlock returns the lines of the block node of a large YAML file, or "" if the file is small or has another form.
func nodeBlock(text string) string {
	if len(text) < manyLines {
		return ""
	}
	from := 0
	if !strings.HasPrefix(text, "node:") {
		i := strings.Index(text, "\nnode:")
		if i < 0 {
			return ""
		}
		from = i + 1
	}
	to := from
	for {
		i := strings.IndexByte(text[to:], '\n')
		if i < 0 {
			to = len(text)
			break
		}
		if to += i + 1; to < len(text) && !strings.ContainsRune(" \t\r\n#}", rune(text[to])) {
			break
		}
	}
	block := text[from:to]
	included := strings.HasPrefix(text, "include:") || strings.Contains(text, "\ninclude:")
	if strings.ContainsAny(block, "*&") || included && !strings.Contains(block, "data_dir") { // an alias or an included file may have the rest
		return ""
	}
	return block
}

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

var logKeys = []field{
	{
		key: "level", doc: "debug, info (default), warn or error.", shape: word("debug", "info", "warn", "error"),
		bind: by(func(_ *scope, n *syntax.Node, l *Log) { _ = l.Level.UnmarshalText([]byte(n.Text)) }, func(l *Log) any { return strings.ToLower(l.Level.String()) }),
	},
	{
		key: "format", doc: "auto (default): journald under systemd, colour on a terminal, JSON elsewhere.",
		shape: word("auto", "terminal", "json", "journald"), bind: to(func(l *Log) any { return &l.Format }),
	},
	{key: "file", doc: "Default: standard error.", shape: outputPath, bind: toPath(func(l *Log) *string { return &l.File })},
}

func readLog(in *input, n *syntax.Node) Log {
	log := Log{Format: LogAuto}
	in.readMap(logKeys, n, &log)
	if log.File != "" && log.Format == LogJournald {
		in.Fail(n.Get("file").At, "", "log: file and format journald exclude each other")
	}
	return log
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

var metricsKeys = []field{
	{
		key: "prometheus", doc: "Metrics in the Prometheus text format.", shape: object{fields: prometheusKeys},
		bind: inside(prometheusKeys, func(m *Metrics) any { return m }),
	},
	{
		key: "statsd", doc: "Metrics to a StatsD server, every 10 seconds.", shape: object{fields: statsdKeys},
		bind: inside(statsdKeys, func(m *Metrics) any { return &m.StatsD }),
	},
}

var statsdKeys = []field{
	{
		key: "address", doc: "HOST:PORT, by UDP.", must: true,
		shape: scalar{want: "HOST:PORT", json: "string", parse: func(s string) error { _, err := parseServer(s, statsdPort); return err }},
		bind:  by(func(_ *scope, n *syntax.Node, d *StatsD) { d.Address, _ = parseServer(n.Text, statsdPort) }, func(d *StatsD) any { return d.Address }),
	},
	{
		key: "dialect", doc: "plain (default): labels are parts of the name; dogstatsd: they are tags.", shape: word("plain", "dogstatsd"),
		bind: to(func(d *StatsD) any { return &d.Dialect }),
	},
	{
		key: "compat", doc: "rrdnsd: the names of that program instead of rota's own.", shape: word("rrdnsd"),
		bind: to(func(d *StatsD) any { return &d.Compat }),
	},
	{
		key: "prefix", doc: "Of all names. Default: rota, or rrdnsd with compat.",
		shape: scalar{want: "letters, digits, dots, - and _", json: "string", pattern: statsdPrefix.String(), parse: parseStatsDPrefix},
		bind:  to(func(d *StatsD) any { return &d.Prefix }),
	},
}

var statsdPrefix = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)

func parseStatsDPrefix(s string) error {
	if !statsdPrefix.MatchString(s) {
		return fmt.Errorf("%q: want letters, digits, - and _, with dots between", s)
	}
	return nil
}

// statsdPort is the port of StatsD servers.
const statsdPort = "8125"

var prometheusKeys = []field{
	{
		key: "path", doc: "Default: /metrics.", shape: scalar{want: "a path", json: "string", pattern: `^/|\$\{`, parse: parsePath},
		bind: to(func(m *Metrics) any { return &m.Path }),
	},
}

func readMetrics(in *input, n *syntax.Node) Metrics {
	m := Metrics{Path: "/metrics"}
	in.readMap(metricsKeys, n, &m)
	if d := &m.StatsD; d.Address != "" {
		d.Dialect, d.Prefix = cmp.Or(d.Dialect, "plain"), cmp.Or(d.Prefix, d.Compat, "rota")
	}
	p := n.Get("prometheus").Get("path")
	if text := m.Path; strings.ContainsAny(text, "{} ?#%") || path.Clean(text) != strings.TrimSuffix(text, "/") {
		in.Fail(p.At, "", "metrics: path %q: want a plain path such as /metrics", text)
	}
	for _, taken := range []string{"/", "/api", "/livez", "/readyz", "/health", "/healthz", "/dash", "/openapi.json"} {
		if m.Path == taken || strings.HasPrefix(m.Path, "/api/") {
			in.Fail(p.At, "", "metrics: path %s is taken by the API", m.Path)
			break
		}
	}
	return m
}
