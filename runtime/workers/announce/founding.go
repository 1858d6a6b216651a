package announce

// Founding holds the settings that take effect only on the member that founds a cluster. Its JSON keys are a peer
// protocol, which members without data also use.
type Founding struct {
	Restores bool   `json:"restores,omitempty"` // --initial-restore is set
	SetsRoot bool   `json:"setsRoot,omitempty"` // --initial-root-password-file is set
	Latest   bool   `json:"latest,omitempty"`   // --initial-restore=latest
	Archive  string `json:"archive,omitempty"`  // --archive-url
}

// Ignores names a setting of other that a founder with f would not apply, or returns "". Such a founder waits.
func (f Founding) Ignores(other Founding) string {
	switch {
	case other.Restores && (!f.Restores || f.Latest && !other.Latest):
		return "--initial-restore"
	case f.Latest && other.Archive != "" && other.Archive != f.Archive:
		return "--archive-url"
	case other.SetsRoot && !f.SetsRoot:
		return "--initial-root-password-file"
	}
	return ""
}
