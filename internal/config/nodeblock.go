package config

import (
	"io"
	"os"
	"strings"

	"github.com/rota-dns/rota/internal/config/source"
)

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
