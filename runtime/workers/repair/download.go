package repair

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"go.uber.org/zap"

	"sluice/internal/progress"
	"sluice/internal/version"
	"sluice/runtime/dbcheck"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/start/lineage"
	"sluice/stages/persist/snap"
)

// copied is a verified copy in the snapshot directory.
type copied struct {
	dbcheck.Facts
	donorTerm uint64
}

// downloadAny asks the peers in turn. It returns errNoDonor with their reasons if none provides a copy.
func (c Config) downloadAny(ctx context.Context, log *bootstrap.Log, peers []string) (copied, error) {
	failures := []error{errNoDonor}
	for _, url := range peers {
		got, err := c.download(ctx, log, url)
		if ctx.Err() != nil {
			return got, fmt.Errorf("repair the database: %w", context.Cause(ctx))
		}
		if err == nil || errors.Is(err, ErrRemoved) {
			return got, err
		}
		failures = append(failures, fmt.Errorf("%s: %w", url, err))
	}
	return copied{}, errors.Join(failures...)
}

// download saves a peer's database under the name of a received snapshot. After an error, it leaves no file behind.
func (c Config) download(ctx context.Context, log *bootstrap.Log, url string) (got copied, err error) {
	place := lineage.Place{SnapDir: c.Storage.SnapDir, MemberID: log.MemberID, ClusterID: log.ClusterID}
	r := request{
		Member: log.MemberID, ApplyVersion: version.Apply, LastIndex: log.LastIndex, Lineage: place.Describe(),
	}
	if err := c.checkOffer(ctx, log, url, r); err != nil {
		return got, err
	}
	body, err := c.Transport.Request(ctx, log.ClusterID, log.MemberID, url, StreamCopy, r.encode())
	if err != nil {
		return got, err
	}
	defer func() { _ = body.Close() }() // the checksum shows whether the response was complete
	response := bufio.NewReader(body)
	h, err := readHeader(response)
	if err != nil {
		return got, err
	}
	if !supersedes(h.Index, log.LastIndex) {
		return got, fmt.Errorf("the copy ends at entry %d, the log at %d", h.Index, log.LastIndex)
	}
	dir := snap.Open(snap.Config{
		Disk: c.disk(), Path: c.Storage.SnapDir, CheckRoom: c.CheckRoom,
		Check: func(path string, _ uint64) (err error) {
			if got.Facts, err = dbcheck.Check(ctx, path, dbcheck.Options{Log: c.Storage.Logger}); err != nil {
				return err
			}
			return checkCopy(got.Facts, h, log.MemberID)
		},
	})
	// SaveDB would keep a file from an interrupted repair without checking it. The log does not refer to it.
	if err := c.disk().Remove(dir.DBPath(h.Index)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return got, err
	}
	step := progress.Begin(c.Storage.Logger, "downloading a peer's database", h.Bytes, progress.Bytes)
	defer step.End()
	content := io.MultiReader(step.Reader(io.LimitReader(response, h.Bytes)), response) // the checksum ends the step
	if _, err := dir.SaveDB(h.Index, newCheckedBody(content, h.Bytes)); err != nil {
		return got, err
	}
	c.Storage.Logger.Info("downloaded a peer's database", zap.String("peer-url", url), zap.Uint64("index", h.Index),
		zap.Int64("bytes", h.Bytes))
	got.donorTerm = h.Term
	return got, nil
}

// checkOffer asks whether the peer is a donor and its database fits. Unlike a download, that costs the peer nothing.
func (c Config) checkOffer(ctx context.Context, log *bootstrap.Log, url string, r request) error {
	body, err := c.Transport.Request(ctx, log.ClusterID, log.MemberID, url, CallOffer, r.encode())
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // the response has been read
	return acceptOffer(body, c.CheckRoom)
}

func checkCopy(f dbcheck.Facts, h header, member uint64) error {
	if f.Index != h.Index || f.Term == 0 || f.Term > h.Term {
		return fmt.Errorf("the copy ends at entry %d of term %d, but the donor announced entry %d in term %d",
			f.Index, f.Term, h.Index, h.Term)
	}
	if _, ok := f.Members.Get(member); !ok {
		return errors.New("the copy does not list this member")
	}
	return nil
}
