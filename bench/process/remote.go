package process

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
)

// remoteDialsMax bounds the connections on which one scrape looks for its member.
const remoteDialsMax = 30

var errOtherMember = errors.New("other members respond there, as behind a load balancer: give their own endpoints")

type remote struct {
	id     uint64
	client *http.Client // keeps the connection that leads to the member
}

// Remote describes a running member that this process has not started. Its URL may lead to a load balancer: Scrape
// returns this member's metrics or an error, so that the counters of two scrapes can be subtracted.
func Remote(id uint64, name, url string, config *tls.Config) *Daemon {
	d := &Daemon{Name: name, Client: url, TLS: config}
	d.remote = &remote{id, d.HTTP()}
	return d
}

func (d *Daemon) scrapeRemote(ctx context.Context) (map[string]float64, error) {
	for range remoteDialsMax {
		samples, err := d.scrape(ctx)
		if err != nil || MayBeOf(samples, d.remote.id) {
			return samples, err
		}
		d.remote.client.CloseIdleConnections()
	}
	return nil, fmt.Errorf("scrape: %w", errOtherMember)
}

// MayBeOf reports whether a scrape names the member id, or names no member, as that of a proxy does.
func MayBeOf(samples map[string]float64, id uint64) bool {
	ids := LabelValues(samples, "etcd_server_id{server_id=%q}")
	return len(ids) == 0 || slices.Contains(ids, strconv.FormatUint(id, 16))
}
