package unit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/util/files"
)

// JoinFile is all that a new machine needs. It is a secret.
type JoinFile struct {
	Format int             `json:"rota_join_file"`
	Token  string          `json:"token"`
	Node   config.NodeKeys `json:"node"`
	Files  []File          `json:"files"` // none: there is only a token
}

// File is a file of the configuration.
type File struct {
	Name    string `json:"name"` // below /etc/rota
	Private bool   `json:"private,omitempty"`
	Content []byte `json:"content"`
}

const joinFileFormat = 1

var mainFile = filepath.Base(firststeps.UnitConfig)

// ParseJoinFile reads a join file, or a token alone. No error has a part of the text.
func ParseJoinFile(text []byte) (*JoinFile, error) {
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return &JoinFile{Token: string(text)}, nil
	}
	var j JoinFile
	damaged := errors.New("the join file is damaged: copy it again, or make a new one with `rota cluster bootstrap --systemd` on a node of the cluster")
	if json.Unmarshal(text, &j) != nil || j.Format == 0 {
		return nil, damaged
	}
	if j.Format > joinFileFormat {
		return nil, errors.New("the join file was made by a newer version of rota: install that version here")
	}
	if j.main() == nil || slices.ContainsFunc(j.Files, func(f File) bool { return !filepath.IsLocal(f.Name) }) {
		return nil, damaged
	}
	return &j, nil
}

func (j *JoinFile) main() []byte {
	for _, f := range j.Files {
		if f.Name == mainFile {
			return f.Content
		}
	}
	return nil
}

// Names returns the names of the files.
func (j *JoinFile) Names() (names []string) {
	for _, f := range j.Files {
		names = append(names, f.Name)
	}
	return names
}

// Text returns the join file as it is stored.
func (j *JoinFile) Text() ([]byte, error) {
	text, err := json.Marshal(j)
	return append(text, '\n'), err
}

// CheckOutput returns an error if a file exists at path that is no join file.
func CheckOutput(path string) error {
	text, err := files.ReadRegular(path, 1<<30)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(filepath.Dir(path))
		return err
	}
	if j, e := ParseJoinFile(text); err != nil || e != nil || j.Format == 0 {
		return fmt.Errorf("%s exists, and is no join file: choose another name with --join-file", path)
	}
	return nil
}

// newJoinFile packs the configuration with this main file. It returns the paths that it leaves out, because they are not below /etc/rota.
func newJoinFile(text []byte, own config.NodeKeys) (j *JoinFile, outside []string, err error) {
	paths, err := config.SharedFiles(firststeps.UnitConfig, text, own, options())
	if err != nil {
		return nil, nil, err
	}
	j = &JoinFile{Format: joinFileFormat, Node: own.ForOthers(), Files: []File{{Name: mainFile, Content: text}}}
	for _, path := range paths {
		name, err := filepath.Rel(configDir, path)
		if err != nil || !filepath.IsLocal(name) {
			outside = append(outside, path)
			continue
		}
		if name == mainFile {
			continue
		}
		info, err := os.Stat(path)
		if err != nil {
			return nil, nil, err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return nil, nil, err
		}
		j.Files = append(j.Files, File{Name: name, Private: info.Mode()&0o004 == 0, Content: content})
	}
	return j, outside, nil
}
