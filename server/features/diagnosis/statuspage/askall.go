package statuspage

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"

	"sluice/internal/text"
)

// Peers is how a query about the whole cluster reaches the other members.
type Peers struct {
	Self    uint64
	Members func() []Known // this member included
	Call    func(ctx context.Context, id uint64, request []byte) ([]byte, error)
}

// AskAll returns the members' responses to a request, with the names of those that gave none: they are unreachable, run
// etcd or are too old. This member's own comes from local.
func AskAll[T any](
	ctx context.Context, p Peers, request []byte, local func(context.Context) (T, error),
) (responses []T, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, reportAskMax)
	defer cancel()
	members := p.Members()
	results, failures := make([]T, len(members)), make([]error, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			if m.ID == p.Self {
				results[i], failures[i] = local(ctx)
				return
			}
			body, err := p.Call(ctx, m.ID, request)
			if err == nil {
				err = json.Unmarshal(body, &results[i])
			}
			failures[i] = err
		})
	}
	asking.Wait()
	for i, m := range members {
		if failures[i] == nil {
			responses = append(responses, results[i])
		} else {
			missing = append(missing, cmp.Or(m.Name, text.Hex(m.ID)))
		}
	}
	return responses, missing
}
