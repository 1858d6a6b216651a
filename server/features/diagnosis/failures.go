package diagnosis

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/internal/event"
	"sluice/internal/text"
	"sluice/server/access/redact"
	"sluice/server/features/diagnosis/statuspage"
)

// A member that fails tells its peers why, because its own disk may be unable to keep the reason.

const (
	tellTimeout      = 500 * time.Millisecond // bounds the delay of a failed start
	responseBytesMax = 1 << 20
)

// failureEvent shows the error only to readers who may see keys.
func failureEvent(sentence string, err error) event.Event {
	reason, _, _ := strings.Cut(redact.Text(err.Error()), "; ") // the remedy follows, and is in the log
	e := event.New(event.Stop, "%s", sentence)
	e.Names = ": " + text.Printable(text.Clip(reason))
	return e
}

// callAfterFailure reaches a peer after the member has failed and taken its transport down.
func (d *diagnosis) callAfterFailure(ctx context.Context, id uint64, request []byte) ([]byte, error) {
	peer, _ := d.Member.Tables().Members.Get(id)
	return d.callAs(ctx, d.Member.ClusterID(), d.Member.MemberID(), cmp.Or(peer.PeerURLs...), request)
}

func (d *diagnosis) callAs(ctx context.Context, cluster, self uint64, url string, request []byte) ([]byte, error) {
	response, err := d.Requests.Request(ctx, cluster, self, url, pipelineCall, request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Close() }()
	return io.ReadAll(io.LimitReader(response, responseBytesMax))
}

// tellOfFailedStart reports to the members of --initial-cluster that list a member with this name and peer URLs.
func (d *diagnosis) tellOfFailedStart(ctx context.Context, failure error) {
	ctx, cancel := context.WithTimeout(ctx, tellTimeout)
	defer cancel()
	name, own := d.Config.Name, d.Config.AdvertisePeerURLs.Strings()
	e := failureEvent(name+" cannot start.", failure).Keyed("failed start %s %d", name, time.Now().Unix()/60)
	request, _ := json.Marshal(statuspage.Question{Stop: &e}) // times and texts
	peers, _ := d.Config.InitialPeers()                       // none if the list is invalid
	delete(peers, name)
	var telling sync.WaitGroup
	for _, urls := range peers {
		telling.Go(func() {
			cluster, members, _ := d.Neighbours.Cluster(ctx, urls.Strings())
			for _, m := range members {
				if m.Name == name && slices.Equal(m.PeerURLs, own) {
					_, _ = d.callAs(ctx, cluster, m.ID, urls[0].String(), request) // the log has the reason in any case
				}
			}
		})
	}
	telling.Wait()
}
