// Package loads is the one tracker of a member's clients. It attributes their calls to users, hosts and key prefixes.
// sluice top, the verdicts, the advice and the incident history all name clients from it.
//
// Its memory and CPU time are bounded however many clients and prefixes there are, so a figure can be an estimate:
//
//   - Beyond about 2,000 calls a second, it counts a random sample. Large and expensive calls are always in it.
//   - A full table adds its lightest rows to Table.Others. A row with over 0.2 % of the load stays.
//   - Beyond 4,096 leases, it follows a sample that every member chooses alike.
package loads

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Load is what a user, a host or a prefix accounts for. In a Report, all but Watchers and Leases are per second.
type Load struct {
	Requests float64 `json:"requests,omitempty"` // calls, and requests on streams, such as renewals
	Reads    float64 `json:"reads,omitempty"`    // ranges and read-only transactions
	Writes   float64 `json:"writes,omitempty"`   // other transactions, puts, deletions, lease grants and revocations
	Received float64 `json:"received_bytes,omitempty"`
	Sent     float64 `json:"sent_bytes,omitempty"`
	Seconds  float64 `json:"server_s,omitempty"`      // from the arrival of each call to its response
	Written  float64 `json:"written_bytes,omitempty"` // the requests of the writes that succeeded
	Errors   float64 `json:"errors,omitempty"`        // calls that ended with an error, and cancelled watchers
	Watchers float64 `json:"watchers,omitempty"`
	Leases   float64 `json:"leases,omitempty"`
}

// These count as much as one request when rows are ranked.
const (
	requestBytes   = 4 << 10
	requestSeconds = 1e-3
	requestHolds   = 10 // watchers or leases
)

// Weight ranks loads. Its unit is one small request.
func (l Load) Weight() float64 {
	return l.Requests + (l.Received+l.Sent)/requestBytes + l.Seconds/requestSeconds + (l.Watchers+l.Leases)/requestHolds
}

// add adds a multiple of another load.
func (l *Load) add(o Load, times float64) {
	l.Requests += times * o.Requests
	l.Reads += times * o.Reads
	l.Writes += times * o.Writes
	l.Received += times * o.Received
	l.Sent += times * o.Sent
	l.Seconds += times * o.Seconds
	l.Written += times * o.Written
	l.Errors += times * o.Errors
	l.Watchers += times * o.Watchers
	l.Leases += times * o.Leases
}

// Row is the load of one user, host or prefix.
type Row struct {
	Name string `json:"name"` // in Go's quotes if it is empty, unprintable or could be mistaken for a label
	Load
	Estimated bool `json:"estimated,omitempty"`

	// Only the table of expensive work has these.
	address     string // of the last heavy call
	first, last time.Time
}

// Table has the heaviest rows first.
type Table struct {
	Rows   []Row `json:"rows"`
	Others Load  `json:"others,omitzero"` // the sum of the rows that are left out
}

// Total returns the load of all rows, including those that are left out.
func (t Table) Total() Load {
	total := t.Others
	for _, r := range t.Rows {
		total.add(r.Load, 1)
	}
	return total
}

// Trim returns the table with at most rowsMax rows.
func (t Table) Trim(rowsMax int) Table {
	kept := min(len(t.Rows), rowsMax)
	for _, r := range t.Rows[kept:] {
		t.Others.add(r.Load, 1)
	}
	t.Rows = slices.Clone(t.Rows[:kept])
	return t
}

// sum adds up tables, each multiplied by a factor. A row that a table may have left out becomes an estimate.
func sum(factor float64, tables ...Table) Table {
	var total Table
	rows, incomplete, listed := map[string]Row{}, 0, map[string]int{}
	for _, t := range tables {
		total.Others.add(t.Others, factor)
		if t.Others != (Load{}) {
			incomplete++
		}
		for _, r := range t.Rows {
			row := rows[r.Name]
			row.add(r.Load, factor)
			row.Name, row.Estimated = r.Name, row.Estimated || r.Estimated
			row.address, row.first, row.last = r.address, cmp.Or(row.first, r.first), r.last
			rows[r.Name] = row
			if t.Others != (Load{}) {
				listed[r.Name]++
			}
		}
	}
	total.Rows = slices.AppendSeq([]Row{}, maps.Values(rows))
	for i, r := range total.Rows {
		total.Rows[i].Estimated = r.Estimated || listed[r.Name] < incomplete
	}
	sortRows(total.Rows)
	return total
}

func sortRows(rows []Row) {
	slices.SortFunc(rows, func(a, b Row) int {
		if order := cmp.Compare(b.Weight(), a.Weight()); order != 0 {
			return order
		}
		return strings.Compare(a.Name, b.Name)
	})
}

// Report is the load of a member or a cluster. Its JSON keys are a peer protocol, and are stored in the history.
type Report struct {
	Seconds  float64 `json:"window_s"`
	Users    Table   `json:"users"` // by calls.Client.Name, without the calls that had none
	Hosts    Table   `json:"hosts"`
	Prefixes Table   `json:"prefixes"` // without the calls that had no key
	// Leases are not yet in the tables, because several members can know one lease. Merge enters them.
	Leases []Lease `json:"leases,omitempty"`
}

// Trim returns the report with at most rowsMax rows in each table.
func (r Report) Trim(rowsMax int) Report {
	r.Users, r.Hosts, r.Prefixes = r.Users.Trim(rowsMax), r.Hosts.Trim(rowsMax), r.Prefixes.Trim(rowsMax)
	return r
}

// Merge adds up the reports of several members.
func Merge(reports ...Report) Report {
	var merged Report
	var users, hosts, prefixes []Table
	for _, r := range append(slices.Clone(reports), leaseReport(reports)) {
		merged.Seconds = max(merged.Seconds, r.Seconds)
		users, hosts, prefixes = append(users, r.Users), append(hosts, r.Hosts), append(prefixes, r.Prefixes)
	}
	merged.Users, merged.Hosts, merged.Prefixes = sum(1, users...), sum(1, hosts...), sum(1, prefixes...)
	return merged
}

// quote returns the Row.Name of a name that a client has chosen.
func quote(name string) string {
	quoted := strconv.Quote(name)
	if name == "" || name[0] == '(' || name != strings.TrimSpace(name) || quoted[1:len(quoted)-1] != name {
		return quoted
	}
	return name
}
