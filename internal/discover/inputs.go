package discover

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// BlockHash returns a hash of the settings of a block. Nodes may have its files in different folders.
func BlockHash(from rota.FileSource) (string, error) {
	var names []string
	for _, pattern := range from.Paths {
		names = append(names, from.NameOf(pattern))
	}
	from.Paths = names
	text, err := json.Marshal(from)
	return hashOf(text), err
}

// Inputs returns the versions of the files that can be used. Only targets and their labels count: a program that writes the same ones again, perhaps in another
// order, has edited nothing.
func Inputs(from *rota.FileSource, files []rota.TargetFile) []rota.SourceInput {
	var out []rota.SourceInput
	for _, f := range files {
		if f.Trouble != "" {
			continue
		}
		out = append(out, rota.SourceInput{Source: from.Name, File: from.NameOf(f.Path), Path: f.Path, Hash: hashOfTargets(f.Targets)})
	}
	return out
}

func hashOfTargets(targets []rota.FileTarget) string {
	lines := make([]string, len(targets))
	for i, t := range targets {
		lines[i] = fmt.Sprintf("%q %q", t.Address, t.Labels) // sorted by key
	}
	slices.Sort(lines)
	return hashOf(fmt.Append(nil, lines))
}

func hashOf(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// WithoutOlder replaces the files of which the state has a newer version by what that one named. own are the versions of the files, and before the
// services that the source has in the state.
func WithoutOlder(st *state.State, files []rota.TargetFile, own []rota.SourceInput, before []rota.Service) []rota.TargetFile {
	older, newer := map[string]bool{}, map[string][]rota.FileTarget{}
	var emptied []rota.TargetFile
	for _, x := range own {
		if st.SourceInputs().HasNewer(x) {
			older[x.Path] = true
			if in := st.SourceInputs().InForce(x); in.Hash == hashOfTargets(nil) { // the last endpoints of a service may still have its path
				emptied = append(emptied, rota.TargetFile{Path: in.Path})
			} else {
				newer[in.Path] = nil
			}
		}
	}
	if len(older) == 0 {
		return files
	}
	for _, v := range state.ConfiguredSpec((rota.Spec{Services: before})).Services {
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			path := e.Labels[rota.FileLabel]
			if targets, wanted := newer[path]; wanted {
				newer[path] = append(targets, rota.FileTarget{Place: path, Address: e.Labels[rota.TargetLabel], Labels: e.Labels})
			}
		}
	}
	files = slices.DeleteFunc(slices.Clone(files), func(f rota.TargetFile) bool { return older[f.Path] })
	for _, path := range slices.Sorted(maps.Keys(newer)) {
		if len(newer[path]) > 0 {
			files = append(files, rota.TargetFile{Path: path, Targets: newer[path]})
		}
	}
	return append(files, emptied...)
}
