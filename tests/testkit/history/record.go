package history

import "sync"

// Kind is what a client asked for.
type Kind uint8

const (
	Put    Kind = iota + 1 // of Then[0]
	Delete                 // of Key
	Get                    // linearizable, of Key, or of all keys when Key is empty
	Txn                    // if Key has mod revision Mod (0: does not exist) then Then, else get Key
)

// Write is one put, or one delete when Delete is set.
type Write struct {
	Key, Value string
	Delete     bool
}

// Request is one operation. The values of all puts of a run differ: an operation whose outcome is unknown
// is found again by its value.
type Request struct {
	Kind Kind
	Key  string
	Mod  int64   // Txn
	Then []Write // Put, Txn: at least one put, no key twice
}

// KV is one key as an answer showed it.
type KV struct {
	Key, Value           string
	Create, Mod, Version int64
}

// Response is the answer to a request.
type Response struct {
	Revision  int64 // of the header
	Succeeded bool  // Txn
	Deleted   int64 // Delete
	KVs       []KV  // Get, and a Txn that did not succeed; ascending by key
}

// Outcome is what a client knows at the end.
type Outcome uint8

const (
	Unknown Outcome = iota // it may have been carried out, or may still be
	Known                  // Response is the answer
	Refused                // it was not and will not be carried out
)

// Operation is one request of one client. Call and Return are times of one clock; Return is of no meaning
// while the outcome is unknown.
type Operation struct {
	Client       int
	Request      Request
	Response     Response
	Outcome      Outcome
	Call, Return int64
}

// Change is one event of the store.
type Change struct {
	Revision        int64
	Key, Value      string
	Create, Version int64 // 0 for a delete
	Delete          bool
}

// WatchResponse is one response of a watch, with its events in the order in which they came.
type WatchResponse struct {
	Revision int64 // of the header
	Changes  []Change
	Progress bool // it told that all changes up to Revision were delivered
}

// Watch is one watch, from its creation to its end.
type Watch struct {
	Key       string // one key, or all keys when empty
	From      int64  // the revision asked for, at least 1
	Cut       bool   // the server ended it: another one went on where it ended
	Responses []WatchResponse
}

// Recorder collects what several clients do at once.
type Recorder struct {
	mu         sync.Mutex // guards both: clients append, the checker takes
	operations []Operation
	watches    []Watch
}

// Operation adds one finished operation.
func (r *Recorder) Operation(o Operation) {
	r.mu.Lock()
	r.operations = append(r.operations, o)
	r.mu.Unlock()
}

// Watch adds one watch that has ended.
func (r *Recorder) Watch(w Watch) {
	r.mu.Lock()
	r.watches = append(r.watches, w)
	r.mu.Unlock()
}

// Taken returns everything so far, and forgets it.
func (r *Recorder) Taken() ([]Operation, []Watch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ops, watches := r.operations, r.watches
	r.operations, r.watches = nil, nil
	return ops, watches
}
