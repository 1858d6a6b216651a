package loads

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/internal/calls"
)

const (
	// Expiry is the Method of the work of deleting an expired lease's keys, which has no client.
	Expiry = "lease.revoke"
	// workMin is the working time from which a call is expensive.
	workMin = 2 * time.Millisecond
	// sendTimePerByte estimates the CPU time of sending a response. A list of cached values costs little else.
	sendTimePerByte = time.Nanosecond
)

// Standouts are the clients that a diagnosis may name. Their JSON keys are a peer protocol.
type Standouts struct {
	Work   Work     `json:"work,omitzero"`   // the calls with the most working time
	Writer Standout `json:"writer,omitzero"` // has written the most bytes
	Errors Standout `json:"errors,omitzero"` // has got the most errors
}

// Standout is the client with the largest amount of something, and the prefix with the largest amount.
type Standout struct {
	Host   string  `json:"host"`
	User   string  `json:"user,omitempty"`   // see calls.Client.Name
	Prefix string  `json:"prefix,omitempty"` // not quoted; empty if key names may not be shown
	Amount float64 `json:"amount"`
	Calls  float64 `json:"calls,omitempty"` // all of this client
	// Rule is the subject of the admission rule that limits this client, as in "user=app". The caller fills it in.
	Rule string `json:"rule,omitempty"`
}

// Work is the time that a member has spent reading or applying one client's calls of a method below a prefix.
type Work struct {
	Method  string  `json:"method"`
	Client  string  `json:"client"`           // the address of its last heavy call
	User    string  `json:"user,omitempty"`   // see calls.Client.Name
	Prefix  string  `json:"prefix,omitempty"` // quoted; empty if key names may not be shown
	Count   float64 `json:"n"`
	Seconds float64 `json:"seconds"`
	Read    float64 `json:"read_bytes,omitempty"` // of the calls that only read, with their responses
	Age     float64 `json:"age_s"`                // of the last call
	First   float64 `json:"first_age_s"`
}

// WithoutKeys returns s for a reader who may not see keys.
func (s Standouts) WithoutKeys() Standouts {
	s.Work.Prefix, s.Writer.Prefix, s.Errors.Prefix = "", "", ""
	if !strings.HasPrefix(s.Errors.Rule, "user=") {
		s.Errors.Rule = ""
	}
	return s
}

// Expired counts the work of deleting an expired lease's keys.
func (t *Tracker) Expired(work time.Duration) { t.addWork(&Call{Method: Expiry, Work: work}) }

func (t *Tracker) addWork(c *Call) {
	read := c.Reads * (c.Received + c.Sent)
	work := c.Work + time.Duration(read)*sendTimePerByte
	if work < workMin {
		return
	}
	name := strings.Join([]string{c.Method, c.Host, strconv.Quote(string(calls.Prefix(c.Range))), ""}, clientSeparator)
	t.mu.Lock()
	defer t.mu.Unlock()
	row := t.current[byWork].add(c.AppendName([]byte(name)), Load{Requests: 1, Seconds: work.Seconds(), Sent: read}, 1)
	row.last = time.Now()
	row.first = cmp.Or(row.first, row.last.Add(-work))
	if 2*work.Seconds() >= row.Seconds/row.Requests { // a lighter call may be another process's
		row.address = c.Address
	}
}

// Standouts returns those of the time from began ago to ended ago.
func (t *Tracker) Standouts(began, ended time.Duration) (s Standouts) {
	slots := t.during(began, ended)
	clients, prefixes := sumSlots(slots, byClient, 1), sumSlots(slots, byPrefix, 1)
	standout := func(amount func(Load) float64) Standout {
		client := clients.largest(amount)
		host, name, _ := strings.Cut(client.Name, clientSeparator)
		out := Standout{Host: host, User: name, Amount: amount(client.Load), Calls: client.Requests}
		if prefix := prefixes.largest(amount); 2*amount(prefix.Load) >= out.Amount {
			out.Prefix = prefix.Name
		}
		return out
	}
	s.Writer = standout(func(l Load) float64 { return l.Written })
	s.Errors = standout(func(l Load) float64 { return l.Errors })
	if row := sumSlots(slots, byWork, 1).largest(func(l Load) float64 { return l.Seconds }); row.Name != "" {
		name := strings.SplitN(row.Name, clientSeparator, 4)
		s.Work = Work{
			Method: name[0], Client: row.address, Prefix: name[2], User: name[3], Count: row.Requests, Seconds: row.Seconds,
			Read: row.Sent, Age: time.Since(row.last).Seconds(), First: time.Since(row.first).Seconds(),
		}
	}
	return s
}

// largest returns the row with the largest amount, or a zero Row if none has any.
func (t Table) largest(amount func(Load) float64) Row {
	return slices.MaxFunc(append([]Row{{}}, t.Rows...), func(a, b Row) int {
		return cmp.Compare(amount(a.Load), amount(b.Load))
	})
}
