package geo

import (
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"os"

	"github.com/rota-dns/rota/internal/util/files"
)

// storedMark begins a stored database. A stored value in gob and the SHA-256 of everything before follow. The number must grow when the binary form of
// clients.Locations changes, or when the same file gives other locations.
const storedMark = "rota locations 1\n"

type stored struct {
	From     string // the path that it was read from
	Database Database
}

func (s stored) write(path string) error {
	b := bytes.NewBufferString(storedMark)
	if err := gob.NewEncoder(b).Encode(s); err != nil {
		return err
	}
	sum := sha256.Sum256(b.Bytes())
	b.Write(sum[:])
	_, err := files.Write(path, b)
	return err
}

func readStored(path string) (s stored, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return stored{}, err
	}
	end := len(b) - sha256.Size
	if end < 0 || !bytes.HasPrefix(b[:end], []byte(storedMark)) || sha256.Sum256(b[:end]) != [sha256.Size]byte(b[end:]) {
		return stored{}, errors.New("it is damaged, or another version of rota wrote it")
	}
	if err := gob.NewDecoder(bytes.NewReader(b[len(storedMark):end])).Decode(&s); err != nil {
		return stored{}, err
	}
	return s, nil
}
