package tracing

// Span is one span of a trace. Times are nanoseconds of Unix time.
type Span struct {
	Trace      [16]byte
	ID, Parent [8]byte // Parent is zero for a root
	Name       string
	Scope      Scope
	Start, End int64
	Attrs      []Attr
	Events     []Event
	Link       *Context // a related span of another trace, or the parent if that did not wait for this one; or nil
	Failed     string   // why it failed, empty if it did not
	State      string   // W3C tracestate, inherited from the client's span
}

// Attr is one attribute of a span: Text, or Number if Text is empty.
type Attr struct {
	Key    string
	Text   string
	Number int64
	Form   Form
}

// Form says what an attribute is beyond that.
type Form uint8

// An attribute of the form Words is a text, also an empty one. Of the form Truth it is a bool: Number is 1 or 0.
const (
	Words Form = iota + 1
	Truth
)

// Event is something that happened during a span, At in nanoseconds of Unix time.
type Event struct {
	At   int64
	Name string
}

// Scope is what a span is about, and where etcd's users look for it.
type Scope uint8

// Spans of ScopeCalls are the calls of clients, all others are internal. Those of ScopeEtcd are the ones that etcd has,
// with its names and attributes.
//
// Rule: contract/operations.md section 5.
const (
	ScopeStages Scope = iota
	ScopeCalls
	ScopeEtcd
	Scopes
)

// SpanReplication is the name of the span below which the other members put theirs.
const SpanReplication = "replication"
