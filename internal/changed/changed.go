// Package changed describes a stored value whose bytes no longer match the checksum in the key index.
//
// Unlike a malformed page or record, such a value does not stop the member: the rest of the database is still usable.
package changed

import (
	"errors"
	"fmt"
)

// Err matches every Value in errors.Is.
var Err = errors.New("a stored value has changed")

// ErrSum says that the records of a database do not have the sum of checksums that was stored with them.
var ErrSum = errors.New(
	"a key, value, user, role or lease has changed since it was written: the stored sum of checksums does not match")

// Value identifies one damaged record. Its JSON keys are a storage format.
//
// Revision 0 stands for an unidentified record: Written and Found are then the sums of all records' checksums.
type Value struct {
	Key      []byte `json:"key"`
	Revision int64  `json:"revision"`
	Sub      uint32 `json:"sub"`
	Written  uint32 `json:"written"` // the checksum in the index
	Found    uint32 `json:"found"`   // the checksum of the bytes in the file
}

// Unidentified reports whether only the sum of all records has shown the damage.
func (v Value) Unidentified() bool { return v.Revision == 0 }

// Error does not name the key, because the text reaches peers, fence markers and the status page.
func (v Value) Error() string {
	if v.Unidentified() {
		return ErrSum.Error()
	}
	return fmt.Sprintf("the value of revision %d has changed since it was written", v.Revision)
}

// Unwrap returns Err.
func (Value) Unwrap() error { return Err }

// Observer keeps track of changed values. It must be safe for concurrent use.
type Observer interface {
	// Known returns the values that were found earlier, also before a restart.
	Known() []Value
	// Found is called at every read of a changed value, before the read has any effect.
	Found(Value)
	// Decided is called after Found if the value has decided the effect of a log entry, which may therefore differ
	// from its effect on other members.
	Decided(Value)
}

// Auditor is an Observer that also learns the results of comparing the database with the state in memory.
type Auditor interface {
	// Differs reports a difference that is not a Value, such as a changed key or a missing record.
	Differs(cause error)
	// Matches reports that a snapshot has replaced both, so they match again.
	Matches()
	// Summed reports the sum of checksums that a database has stored, and that of the records just loaded from it.
	// It is called before any of them is served, and not at all for a database without a sum.
	Summed(stored, found uint32)
}

// Ignore is an Observer that keeps nothing.
type Ignore struct{}

// Known implements Observer.
func (Ignore) Known() []Value { return nil }

// Found implements Observer.
func (Ignore) Found(Value) {}

// Decided implements Observer.
func (Ignore) Decided(Value) {}
