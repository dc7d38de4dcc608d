package rota

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// FileSource says which files name targets, and which services have them as endpoints.
type FileSource struct {
	Name        string   // of the discover block
	Paths       []string // patterns, as in include
	ServiceName string   // name of the service of a target, with labels of the target such as {job}

	Service  Service         // settings of the services, without Name and Endpoints
	Endpoint Endpoint        // settings of the endpoints; a check without a port uses that of the target
	Ports    map[Kind]uint16 // usual ports of the kinds of these checks, for targets without a port; 0: there is none. Kinds that use no port are left out
	Timing   Timing          // of the check of targets if Endpoint has none: a connection to their port

	// With SRV, Paths are domain names, and the SRV records of each count as one file. The tags keep the hashes of other blocks as they are.
	SRV    bool   `json:",omitempty"`
	Server string `json:",omitempty"` // HOST:PORT that is asked for them; empty: the resolver of the machine
}

// Labels by which an endpoint remembers its target. Prometheus has the same names.
const (
	TargetLabel = "__address__"     // as written, perhaps with a port
	FileLabel   = "__meta_filepath" // the file that names it
	SRVLabel    = "__meta_dns_name" // the name whose SRV records name it
)

// PathLabel returns the label in which an endpoint has the Path of its TargetFile.
func (f *FileSource) PathLabel() string {
	if f.SRV {
		return SRVLabel
	}
	return FileLabel
}

// TargetFile is what was read from a file with targets, in the form of Prometheus' file_sd.
type TargetFile struct {
	Path    string
	Targets []FileTarget
	Trouble string // why it cannot be used, with the path; empty: it can
	Blank   bool   // it is YAML without a value: valid, but also what a failed program leaves. Trouble only matters if it named targets before
}

// FileTarget is one target of a file.
type FileTarget struct {
	Place   string // such as PATH:3:14
	Address string // as written: an address or a host name, perhaps with a port
	Labels  map[string]string
}

// Reads reports whether the patterns name a file.
func (f *FileSource) Reads(file string) bool {
	parts := strings.Split(file, "/")
	return slices.ContainsFunc(f.Paths, func(p string) bool { return matchParts(strings.Split(p, "/"), parts) })
}

// NameOf returns the path of a file below the folder that all patterns have in common. It is the same on nodes that have the files in different folders.
func (f *FileSource) NameOf(file string) string {
	for patterns := slices.Clone(f.Paths); len(patterns) > 0; _, file, _ = strings.Cut(file, "/") {
		folder, _, _ := strings.Cut(patterns[0], "/")
		for i := range patterns {
			var common bool
			if patterns[i], common = strings.CutPrefix(patterns[i], folder+"/"); !common || strings.ContainsAny(folder, "*?[") {
				return file
			}
		}
	}
	return file
}

// matchParts compares a path with a pattern in which ** stands for any number of folders.
func matchParts(pattern, parts []string) bool {
	switch {
	case len(pattern) == 0:
		return len(parts) == 0
	case pattern[0] == "**":
		return matchParts(pattern[1:], parts) || len(parts) > 0 && matchParts(pattern, parts[1:])
	case len(parts) == 0:
		return false
	}
	same, err := path.Match(pattern[0], parts[0])
	return err == nil && same && matchParts(pattern[1:], parts[1:])
}

// ServiceFor returns the name of the service of a target, as it is written.
func (f *FileSource) ServiceFor(labels map[string]string) (string, error) {
	var out strings.Builder
	for rest := f.ServiceName; ; {
		text, label, more := strings.Cut(rest, "{")
		out.WriteString(text)
		if !more {
			break
		}
		label, rest, more = strings.Cut(label, "}")
		if !more || label == "" {
			return "", fmt.Errorf("service %q: want names of labels in braces, such as {job}", f.ServiceName)
		}
		if labels[label] == "" {
			return "", fmt.Errorf("it has no label %s, which is a part of the name of its service", label)
		}
		out.WriteString(labels[label])
	}
	return out.String(), nil
}
