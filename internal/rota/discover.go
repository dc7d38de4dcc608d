package rota

// Discovered is what a source outside the configuration, such as a Kubernetes cluster, says about its services.
type Discovered struct {
	Source   string    `json:"source"`             // name of its discover block
	Services []Service `json:"services,omitempty"` // new and changed ones, each complete
	Gone     []Name    `json:"gone,omitempty"`     // services that no longer exist; publishers remove the records of DNS names
	Leave    bool      `json:"leave,omitempty"`    // publishers keep the records of Gone, as with services that are removed from the configuration
	Ended    bool      `json:"ended,omitempty"`    // the source was removed from the configuration; the records of its services stay, as with those of a file

	Inputs []SourceInput `json:"inputs,omitempty"` // versions that come into force, without Index
}

// SourceInput is a version of something that each node has on its own disk, and of which the leader makes the services of a source: the discover block, or
// a file with targets. As with configuration files, the one that was edited last counts. The event log says which that is, since clocks and the times of
// files of different machines prove little.
type SourceInput struct {
	Source string `json:"source"`
	File   string `json:"file,omitempty"` // see FileSource.NameOf; empty: the block
	Path   string `json:"path,omitempty"` // of the file, as in FileLabel
	Hash   string `json:"hash,omitempty"` // empty: there is no such block

	// In the state: the event that put this version in force. On a node: its newest event when it found the edit; 0: it knows of no edit.
	Index uint64 `json:"index,omitempty"`
}
