package undo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/server/cli/undo/kubernetes"
)

// leaveUnreadable settles the changes of a revert by key that a Kubernetes API server could not read afterwards.
func (r *revert) leaveUnreadable(ctx context.Context, c *cluster, current int64, report *revertReport) error {
	changes := slices.DeleteFunc(report.changes(), func(ch *change) bool { return ch.outcome != pending })
	prefixes, err := apiServerPrefixes(ctx, c, changes)
	if err != nil {
		return err
	}
	for _, prefix := range prefixes {
		byKey := map[string]*change{}
		var writes []kubernetes.Write
		for _, ch := range changes {
			if bytes.HasPrefix(ch.key, []byte(prefix)) {
				byKey[string(ch.key)], writes = ch, append(writes, kubernetes.Write{Now: ch.now, Target: ch.target})
			}
		}
		changes = slices.DeleteFunc(changes, func(ch *change) bool { return byKey[string(ch.key)] != nil })
		past, now, err := r.surveys(ctx, c, current, prefix, writes)
		if errors.Is(err, rpctypes.ErrPermissionDenied) {
			report.Notes = append(report.Notes, kubernetes.Note{
				Key: []byte(prefix), Verdict: kubernetes.Check,
				Reason: "the user may not read it, so only the chosen keys show what the API server can read",
			})
			past, now = kubernetes.NewSurvey(prefix), kubernetes.NewSurvey(prefix)
			err = errors.Join(fill(past, r.past.records(ctx, c, r.keys)), fill(now, c.selected(ctx, r.keys, current)))
		}
		if err != nil {
			return fmt.Errorf("check that the API server can read the old values: %w", err)
		}
		for _, note := range kubernetes.CheckWrites(past, now, writes, r.allowUnreadable) {
			report.Notes = append(report.Notes, note)
			if note.Verdict == kubernetes.Lost {
				byKey[string(note.Key)].outcome = unreadable
			}
		}
	}
	return nil
}

// surveys reads only the written resources, unless one of them has no live object.
func (r *revert) surveys(
	ctx context.Context, c *cluster, current int64, prefix string, writes []kubernetes.Write,
) (past, now *kubernetes.Survey, _ error) {
	past, now = kubernetes.NewSurvey(prefix), kubernetes.NewSurvey(prefix)
	if err := fill(past, r.past.records(ctx, c, prefixSelection(past.Context()))); err != nil {
		return nil, nil, err
	}
	writes = slices.DeleteFunc(slices.Clone(writes), func(w kubernetes.Write) bool { return w.Target == nil })
	evidence := now.Context()
	for _, w := range writes {
		evidence = append(evidence, now.Evidence(w.Target)...)
	}
	err := fill(now, c.selected(ctx, prefixSelection(evidence), current))
	if err == nil && slices.ContainsFunc(writes, func(w kubernetes.Write) bool { return now.NeedsAll(w.Target) }) {
		now = kubernetes.NewSurvey(prefix)
		if err = fill(now, c.records(ctx, prefixSpan(prefix), current)); err == nil && now.Encrypts() {
			past = kubernetes.NewSurvey(prefix)
			err = fill(past, r.past.records(ctx, c, selection{prefixSpan(prefix)}))
		}
	}
	return past, now, err
}

func prefixSelection(prefixes []string) selection {
	var spans []span
	for _, prefix := range slices.Compact(prefixes) {
		spans = append(spans, prefixSpan(prefix))
	}
	return newSelection(spans)
}

func fill(survey *kubernetes.Survey, all records) error {
	for kv, err := range all {
		if err != nil {
			return err
		}
		survey.Add(kv)
	}
	return nil
}

// apiServerPrefixes finds the --etcd-prefix of each API server under which the changes write, innermost first.
func apiServerPrefixes(ctx context.Context, c *cluster, changes []*change) ([]string, error) {
	const standard, slashesMax = kubernetes.DefaultPrefix + "/", 4
	found := map[string]bool{}
	for _, ch := range changes {
		if ch.target == nil {
			continue
		}
		parts := strings.SplitAfter(string(ch.key), "/")
		for end := 1; end <= min(len(parts)-2, slashesMax); end++ { // a resource and a name follow the prefix
			prefix := strings.Join(parts[:end], "")
			found[prefix] = found[prefix] || prefix == standard && kubernetes.IsObject(ch.target.Value)
		}
	}
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(found)), batchOpsMax) {
		if err := findMarkers(ctx, c, batch, found); err != nil {
			return nil, err
		}
	}
	maps.DeleteFunc(found, func(_ string, exists bool) bool { return !exists })
	return slices.SortedFunc(maps.Keys(found), func(a, b string) int { return strings.Compare(b, a) }), nil
}

// findMarkers sets found for each of the prefixes under which the user can see an API server's marker.
func findMarkers(ctx context.Context, c *cluster, prefixes []string, found map[string]bool) error {
	var markers []*change
	for _, prefix := range prefixes {
		markers = append(markers, &change{key: []byte(kubernetes.Marker(prefix))})
	}
	present, err := c.present(ctx, markers)
	denied, half := errors.Is(err, rpctypes.ErrPermissionDenied), len(prefixes)/2
	switch {
	case half > 0 && (denied || errors.Is(err, rpctypes.ErrTooManyOps) || status.Code(err) == codes.ResourceExhausted):
		if err := findMarkers(ctx, c, prefixes[:half], found); err != nil {
			return err
		}
		return findMarkers(ctx, c, prefixes[half:], found)
	case denied:
		return nil
	}
	for i, marker := range present {
		found[prefixes[i]] = found[prefixes[i]] || marker != nil
	}
	return err
}
