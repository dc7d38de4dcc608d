package config

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/config/source"
)

// The effective configuration has only the paths of secrets, certificates and files with targets. An edit inside such a
// file is therefore found by comparing the files in the folders of both versions.

// CompareFiles adds to the diff of two versions which of their files differ, and which could not be compared.
func (d *Diff) CompareFiles(old, next *Version) error {
	for _, pair := range [][2]*Version{{old, next}, {next, old}} {
		if err := d.addMissingIncludes(pair[0], pair[1]); err != nil {
			return err
		}
	}
	for _, path := range old.Files {
		if slices.Contains(next.Files, path) {
			d.NotCompared = append(d.NotCompared, path)
		}
	}
	for _, pattern := range sortedUnion(old.targetPatterns(), next.targetPatterns()) {
		d.compareTargets(pattern, old.folder, next.folder)
	}
	// A service that both versions share is built only once, so only one version may know the files that it names.
	for _, path := range sortedUnion(old.named, next.named) {
		if !old.hasValuesOf(path) && !next.hasValuesOf(path) && !d.compareFile(path, old.folder, next.folder) {
			d.Unread = append(d.Unread, path)
		}
	}
	d.NotCompared = sortedUnion(d.NotCompared, nil)
	sortChanges(d.Changes)
	return nil
}

func sortedUnion(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// addMissingIncludes lists the includes that neither folder has. If the other folder has the file, the edit may have
// deleted it by mistake, and rota would refuse that version.
func (d *Diff) addMissingIncludes(v, other *Version) error {
	for _, pattern := range v.missing {
		if found, _ := other.folder.Glob(pattern); len(found) > 0 {
			return fmt.Errorf("%s: include %q: no such file, although the other version has it: "+
				"put it back, or remove the include", v.path, pattern)
		}
		d.NotCompared = append(d.NotCompared, pattern)
	}
	return nil
}

// compareTargets compares the files of one pattern of a discover block.
func (d *Diff) compareTargets(pattern string, old, next *inFolder) {
	was, errOld := old.Glob(pattern)
	now, errNext := next.Glob(pattern)
	isShared := old.place().Pattern(pattern) == next.place().Pattern(pattern)
	if isShared || errOld != nil || errNext != nil || len(was)+len(now) == 0 {
		d.NotCompared = append(d.NotCompared, pattern)
		return
	}
	kinds := map[string]string{}
	for _, path := range was {
		kinds[path] = kindRemoved
	}
	for _, path := range now {
		if kinds[path] == kindRemoved {
			kinds[path] = kindChanged
		} else {
			kinds[path] = kindAdded
		}
	}
	for _, path := range slices.Sorted(maps.Keys(kinds)) {
		if kind := kinds[path]; kind != kindChanged {
			d.addFile(kind, path)
		} else if !d.compareFile(path, old, next) {
			d.NotCompared = append(d.NotCompared, path)
		}
	}
}

// compareFile notes a file whose two copies differ. It returns false if there are no two copies to read.
func (d *Diff) compareFile(path string, old, next *inFolder) bool {
	if old.place().Path(path) == next.place().Path(path) {
		return false
	}
	was, _, errOld := old.Read(path, source.MaxSize)
	now, _, errNext := next.Read(path, source.MaxSize)
	if errOld != nil || errNext != nil {
		return false
	}
	if was != now {
		d.addFile(kindChanged, path)
	}
	return true
}

func (d *Diff) addFile(kind, path string) {
	d.Changes = append(d.Changes, Difference{Kind: kind, File: path, FailoverEnds: kind == kindRemoved})
}

func (v *Version) targetPatterns() (patterns []string) {
	for _, block := range v.TargetFiles {
		if !block.SRV {
			patterns = append(patterns, block.Paths...)
		}
	}
	return patterns
}

// hasValuesOf reports whether the content of a file is part of the effective configuration, as that of a zone file is.
func (v *Version) hasValuesOf(path string) bool {
	return slices.Contains(v.Files, v.folder.place().Path(path))
}
