package config

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/textfile"
)

// fileKeys are the keys of files with targets, beside those of the services that the targets make.
var fileKeys = []field{
	{
		key: "name", doc: "In messages. Default: file, file-2, …", shape: scalar{want: "a name", json: "string", parse: checkName},
		bind: byHand(func(f *rota.FileSource) any { return f.Name }),
	},
	{
		key: "path", doc: "Files in the form of Prometheus' file_sd; patterns as in include.", shape: list{of: required, single: true, least: 1, most: 100}, must: true,
		bind: by(func(_ *scope, n *syntax.Node, f *rota.FileSource) {
			for _, p := range elements(n) {
				f.Paths = append(f.Paths, p.At.Pattern(p.Text))
			}
		}, func(f *rota.FileSource) any { return f.Paths }),
	},
	{
		key: "service", doc: "Domain name that gets the targets, perhaps with their labels: {job}.example.org.", shape: required, must: true,
		bind: to(func(f *rota.FileSource) any { return &f.ServiceName }),
	},
}

// srvSourceKeys are the keys of a service whose targets are in SRV records, beside those of every service.
var srvSourceKeys = []field{
	{
		key: "name", doc: "Domain names with SRV records, such as web.service.consul.", shape: list{of: host, single: true, least: 1, most: maxSRV}, must: true,
		bind: by(func(_ *scope, n *syntax.Node, f *rota.FileSource) {
			for _, name := range elements(n) {
				f.Paths = append(f.Paths, nameOr(name, "").Short())
			}
		}, func(f *rota.FileSource) any { return f.Paths }),
	},
	{
		key: "server", doc: "Name server that is asked for them, over TCP: HOST or HOST:PORT. Default: those of /etc/resolv.conf.",
		shape: scalar{want: "HOST:PORT", json: "string", parse: parsed(parseNameServer)},
		bind:  toParsed(parseNameServer, func(f *rota.FileSource) *string { return &f.Server }),
	},
	{key: "service", doc: "Domain name that gets their targets.", shape: host, must: true, bind: to(func(f *rota.FileSource) any { return &f.ServiceName })},
}

func parseNameServer(s string) (string, error) { return parseServer(s, "53") }

// targetsType returns the type of a block with targets, and its keys.
func targetsType(f *rota.FileSource) (string, []field) {
	if f.SRV {
		return "srv", srvSourceKeys
	}
	return "file", fileKeys
}

var labelInBraces = regexp.MustCompile(`\{[^{}]+\}`)

// targetFiles reads a block of type file or srv. It does not read the targets.
func (b *serviceBuilder) targetFiles(n *syntax.Node, name string) rota.FileSource {
	what := fmt.Sprintf("discover %q", name)
	f := rota.FileSource{Name: name, Service: b.base, Ports: map[rota.Kind]uint16{}, SRV: textOr(n.Get("type"), "") == "srv"}
	b.common(&f.Service, n, what, n.At)
	_, keys := targetsType(&f)
	b.readMap(keys, n, &f)
	s := b.checks.scope(n, what, rota.NameOfService)
	s.ports = f.Ports
	f.Endpoint.Checks = s.checks(n)
	f.Timing = s.timing(n, "of the targets", nil)
	service := n.Get("service")
	if service == nil {
		return f
	}
	if _, err := parseHost(labelInBraces.ReplaceAllString(service.Text, "x")); err != nil {
		b.Fail(service.At, "", "%s: service %q: %v", what, short(service.Text), err)
		return f
	}
	suffix := service.Text
	if i := strings.LastIndex(suffix, "}"); i >= 0 {
		_, suffix, _ = strings.Cut(suffix[i:], ".")
	}
	in, _ := parseName(cmp.Or(suffix, "."))
	r := &registerReader{b: b.publishers, what: what, zones: b.zones}
	f.Service.Publish, f.Service.Zone = r.publish(n, n, "service", in, f.Service, f.Service.Zone)
	b.answerable(&f.Service, n, what)
	return f
}

// ReadTargets reads the files that patterns name, as those of include, sorted by path. A file that cannot be used has its Trouble. The error says which
// patterns find no file, or could not see all; Watch takes the Sources.
func ReadTargets(patterns []string, o Options) ([]rota.TargetFile, source.Files, error) {
	all := newInput(o)
	var paths []string
	var errs []error
	for _, p := range patterns {
		found, err := all.Glob(p)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", p, err))
		} else if len(found) == 0 {
			errs = append(errs, fmt.Errorf("%s: there is no such file", p))
		}
		paths = append(paths, found...)
	}
	slices.Sort(paths)
	paths = slices.Compact(paths)
	var out []rota.TargetFile
	left := targetBudget{bytes: source.MaxSize, targets: maxTargets, labels: maxTargetLabels}
	for i, path := range paths {
		f := rota.TargetFile{Path: path}
		if i >= syntax.MaxIncluded {
			f.Trouble = syntax.Problem{File: path, Message: fmt.Sprintf("is not read: one block may have %d files, and has %d; put more targets into each", syntax.MaxIncluded, len(paths))}.Error()
			out = append(out, f)
			continue
		}
		text, _, err := all.Open(path, source.MaxSize)
		if err != nil {
			f.Trouble = syntax.Problem{File: path, Message: err.Error()}.Error()
		} else {
			f = readTargets(path, text, &left, o)
		}
		out = append(out, f)
	}
	return out, all.Recorded(), errors.Join(errs...)
}

// ParseService reads the name of a service.
func ParseService(s string) (rota.Name, error) { return parseHost(s) }

// ParseTarget reads the address or the host name of a target, with its port if it has one.
func ParseTarget(s string) (e rota.Endpoint, port uint16, err error) {
	if strings.Contains(s, "://") {
		return e, 0, errors.New("want ADDRESS:PORT or NAME:PORT, without a scheme")
	}
	host, text := s, ""
	if h, p, err := splitHostPort(s); err == nil {
		host, text = h, p
	}
	if text != "" {
		n, err := parseInteger(text, 1, 65535)
		if err != nil {
			return e, 0, fmt.Errorf("port %w", err)
		}
		port = uint16(n)
	}
	if e.Name, err = parseEndpointHost(host); !errors.Is(err, errNoHost) {
		return e, port, err
	}
	e.Address, _, err = parseAddress(host)
	return e, port, err
}

// Programs write files with targets for Prometheus, so rota accepts what Prometheus does, also where it is stricter with a configuration.
// The exception is targets in a second YAML document, which Prometheus drops in silence.

// targetGroups is the form of a file with targets, that of Prometheus' file_sd.
var targetGroups = list{of: object{name: "group", fields: []field{
	{key: "targets", shape: list{of: required}},
	{key: "labels", shape: dict{what: "label", keys: anyKey, of: scalar{want: "a text", null: true}}},
}}}

// maxTargetLabel is how many bytes of the value of a label are kept.
const maxTargetLabel = 1024

// targetBudget is what the other files of a block may still have.
type targetBudget struct{ bytes, targets, labels int }

// readTargets reads the text of one file. Trouble has the first problem.
func readTargets(path, text string, left *targetBudget, o Options) rota.TargetFile {
	refuse := func(p syntax.Problem) rota.TargetFile { return rota.TargetFile{Path: path, Trouble: p.Error()} }
	if len(text) > left.bytes {
		return refuse(syntax.Problem{File: path, Message: fmt.Sprintf("the files of one block may have %d MiB; spread them over several blocks", source.MaxSize>>20)})
	}
	left.bytes -= len(text)
	in := newInput(o)
	var root *syntax.Node
	if file := syntax.NewFile(path, textfile.Normalize(text)); !file.IsEmpty() {
		root = in.newParser(syntax.Options{Lenient: true, MainKey: "targets"}).Parse(file)
	}
	switch {
	case in.Failed():
	case root == nil:
		f := refuse(syntax.Problem{File: path, Message: "is empty (write [] for no targets)"})
		f.Blank = !strings.EqualFold(filepath.Ext(path), ".json")
		return f
	case root.Kind != syntax.Null: // Go writes null for a list without elements
		for _, g := range root.Items {
			settleGroup(g)
		}
		targetGroups.check(&examiner{input: in, checks: newCheckFormat(o.Checks)}, root, "the file")
	}
	if in.Failed() {
		return refuse(in.Errors()[0])
	}
	f, after := rota.TargetFile{Path: path}, *left
	for _, g := range root.Items {
		list, labels := elements(g.Get("targets")), pairs(g.Get("labels"))
		if after.targets -= len(list); after.targets < 0 {
			return refuse(g.At.ProblemWithoutLines(fmt.Sprintf("the files of one block may have %d targets; spread them over several blocks", maxTargets), ""))
		}
		if len(list) > 0 && len(labels) > after.labels/len(list) {
			return refuse(g.At.ProblemWithoutLines(fmt.Sprintf("the targets of one block may have %d labels together; remove some labels", maxTargetLabels), ""))
		}
		after.labels -= len(list) * len(labels)
		for key, value := range labels {
			labels[key] = labelLine(value)
		}
		for _, t := range list {
			f.Targets = append(f.Targets, rota.FileTarget{Place: t.At.String(), Address: strings.TrimSpace(t.Text), Labels: labels})
		}
	}
	*left = after
	return f
}

// settleGroup reads the keys of a group as encoding/json does: in any case, the last of equal ones, and null as nothing.
func settleGroup(g *syntax.Node) {
	last := map[string]*syntax.Node{}
	for i := range g.Entries {
		e := &g.Entries[i]
		e.Key = strings.ToLower(e.Key)
		last[e.Key] = e.Value
	}
	g.Entries = slices.DeleteFunc(g.Entries, func(e syntax.Entry) bool {
		return last[e.Key] != e.Value || e.Value.Kind == syntax.Null && (e.Key == "targets" || e.Key == "labels")
	})
}

// labelLine returns the value of a label as an endpoint can have it: one line of limited length.
func labelLine(s string) string {
	s = strings.ToValidUTF8(s[:min(len(s), maxTargetLabel)], "")
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == '\r' }), " ")
}
