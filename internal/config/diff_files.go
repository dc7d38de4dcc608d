package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/config/source"
)

// The effective configuration has only the paths of secrets, certificates and files with targets. An edit inside such a
// file is therefore found by comparing the files in the folders of both versions.

// CompareFiles adds to the diff of two versions which of their files differ, and which could not be compared.
func (d *Diff) CompareFiles(old, next *Version) error {
	for _, pattern := range next.missing {
		// If the old version lacks the file too, it is outside git. Otherwise the edit has a typo, or has deleted the file.
		if !slices.Contains(old.missing, pattern) && !isNodeFile(pattern) {
			return fmt.Errorf("%s: include %q: no such file: add it, or correct the include", next.path, pattern)
		}
	}
	d.NotCompared = slices.Concat(old.missing, next.missing)
	for _, pattern := range d.NotCompared {
		isMissingInBoth := slices.Contains(old.missing, pattern) && slices.Contains(next.missing, pattern)
		if !isMissingInBoth {
			d.MayDiffer = append(d.MayDiffer, pattern)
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
		isCompared := old.hasValuesOf(path) || next.hasValuesOf(path) || d.compareFile(path, old.folder, next.folder)
		if !isCompared {
			d.Unread = append(d.Unread, path)
		}
	}
	d.MayDiffer = sortedUnion(d.MayDiffer, nil)
	d.NotCompared = sortedUnion(d.NotCompared, d.MayDiffer)
	sortChanges(d.Changes)
	return nil
}

func sortedUnion(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// compareTargets compares the files of one pattern of a discover block.
func (d *Diff) compareTargets(pattern string, old, next *inFolder) {
	if whole := old.place().Pattern(pattern); whole == next.place().Pattern(pattern) {
		d.NotCompared = append(d.NotCompared, whole)
		return
	}
	was, errOld := old.Glob(pattern)
	now, errNext := next.Glob(pattern)
	isUnknown := func(err error) bool { return err != nil && !errors.Is(err, fs.ErrNotExist) } // git keeps no empty folder
	if isUnknown(errOld) || isUnknown(errNext) {
		d.MayDiffer = append(d.MayDiffer, pattern)
		return
	}
	if len(was)+len(now) == 0 {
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
			d.MayDiffer = append(d.MayDiffer, path)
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
