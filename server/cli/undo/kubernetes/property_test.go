//go:build integration || long

package kubernetes

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

var seeds = flag.Uint64("seeds", 1000, "how many generated incidents to revert")

// incident deletes the namespace, and returns the state before its last deletion.
func (w *world) incident() (past map[string]thing) {
	past = maps.Clone(w.things)
	switch {
	case w.chance(15, "terminating"):
		w.deleteShop(shopKey, carts+"/shop/db", dataClaim)
	case w.chance(15, "forced away"):
		w.deleteShop(carts + "/shop/db")
	default:
		w.deleteShop()
		if w.chance(45, "created again") {
			w.createShop()
			if w.chance(50, "deleted again") {
				past = maps.Clone(w.things)
				w.deleteShop()
			}
		}
	}
	w.changeCluster()
	return past
}

func stateOf(t *testing.T, records map[string]*mvccpb.KeyValue) *State {
	s, err := shop.Read(func(yield func(*mvccpb.KeyValue, error) bool) {
		for _, key := range slices.Sorted(maps.Keys(records)) {
			yield(records[key], nil)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// forSeeds runs revert on each generated incident. Whatever its exit status, all objects must stay readable.
func forSeeds(t *testing.T, revert func(w *world, past map[string]thing, fail func(string)) rows) {
	var complete, undecidable uint64
	for seed := range *seeds {
		w := newWorld(seed)
		past := w.incident()
		if keys := w.unreadable(); len(keys) > 0 {
			t.Fatalf("seed %d: the model broke %q by itself", seed, keys)
		}
		// Without any encrypted object, the store looks the same whether or not the configuration has changed.
		// Then only a restart is a sign, and only for Secrets and encrypted values.
		// The manual states this limit.
		traceless := !slices.ContainsFunc(slices.Collect(maps.Values(w.things)),
			func(t thing) bool { return t.key != 0 })
		var failures []string
		notes := revert(w, past, func(failure string) { failures = append(failures, failure) })
		for _, key := range w.unreadable() {
			plain := past[key].key == 0 && (w.reloaded || past[key].resource != secrets)
			if traceless && (plain || w.reloaded && notes.have(Check, key)) {
				undecidable++
			} else {
				failures = append(failures, key+" is unreadable")
			}
		}
		if len(failures) > 0 {
			t.Fatalf("seed %d: %q after %q:%s", seed, failures, w.events, notes)
		}
		if !notes.have(Lost, "") {
			complete++
		}
	}
	t.Logf("%d of %d reverts lost nothing; %d objects were undecidable", complete, *seeds, undecidable)
	if complete < *seeds/10 {
		t.Errorf("only %d of %d reverts lost nothing", complete, *seeds)
	}
}

// happened reports whether the incident had any of these events.
func (w *world) happened(events ...string) bool {
	return slices.ContainsFunc(events, func(event string) bool { return slices.Contains(w.events, event) })
}

func TestARevertedNamespaceIsReadableAndWhatStaysBehindIsNamed(t *testing.T) {
	forSeeds(t, func(w *world, past map[string]thing, fail func(string)) rows {
		rescue, err := Plan(stateOf(t, w.records(past)), stateOf(t, w.records(w.things)), false)
		if err != nil {
			fail(err.Error())
		}
		notes := rows(rescue.Notes)
		if w.things[shopKey].terminating {
			w.checkPreview(notes, fail)
			return notes
		}
		for _, kv := range slices.Concat(rescue.Stages...) {
			key := strings.TrimPrefix(string(kv.Key), "/registry/")
			if _, exists := w.things[key]; exists {
				fail(key + " is replaced")
			}
			w.things[key] = past[key]
		}
		w.checkNamed(past, notes, fail)
		harmless := !w.happened("new key", "old version dropped", "upgrade", "definition deleted", "forced away",
			"created again") && (!w.happened("new version") || past[cartDefinition].key == 0)
		if harmless && w.happened("retained") && notes.have(Lost, "") {
			fail("something is lost without a cause")
		}
		return notes
	})
}

func (w *world) checkPreview(notes rows, fail func(string)) {
	for key, t := range w.things {
		if t.resource == volumes && notes.have(Save, key) != (t.policy == "Delete") {
			fail(key + " has the wrong advice")
		}
		if len(t.finalizers) > 0 && !notes.have(Blocks, key) {
			fail(key + " blocks unnamed")
		}
	}
}

func (w *world) checkNamed(past map[string]thing, notes rows, fail func(string)) {
	for key, t := range w.things {
		if t.resource == volumes && t.claimUID != w.things[dataClaim].uid &&
			!notes.have("", strings.TrimPrefix(key, volumes+"/")) {
			fail(key + " stays behind unnamed")
		}
	}
	if _, exists := w.things[volumes+"/"+past[dataClaim].data]; !notes.have(Lost, "") &&
		(w.things[dataClaim].uid != past[dataClaim].uid || !exists && past[dataClaim].key == 0) {
		fail("the claim's data is not back, but nothing is lost")
	}
	for key, t := range past {
		if strings.Contains(key, "/shop/") && w.things[key].uid != t.uid && !notes.have("", key) {
			fail(key + " does not return, and has no row")
		}
	}
	if w.things[password].data != past[password].data && !notes.have(Lost, password) && !notes.have(Taken, "differ") {
		fail("the password differs unmarked")
	}
	if _, running := w.things[operator]; running && w.things[carts+"/shop/db"].terminating {
		fail("the operator runs beside a pending finalizer")
	}
}

func TestARevertOfChosenKeysLeavesEveryObjectReadable(t *testing.T) {
	forSeeds(t, func(w *world, past map[string]thing, _ func(string)) rows {
		before, now := w.records(past), w.records(w.things)
		prefixes := []string{"", secrets, password, carts, carts + "/shop/", definitions, devices, claims}
		chosen := []string{prefixes[w.IntN(len(prefixes))], prefixes[w.IntN(len(prefixes))]}
		w.events = append(w.events, fmt.Sprintf("revert %q", chosen))
		onlyDeleted := w.chance(30, "only deleted")
		all := maps.Clone(before)
		maps.Copy(all, now)
		var keys []string
		var writes []Write
		for _, key := range slices.Sorted(maps.Keys(all)) {
			if (strings.HasPrefix(key, chosen[0]) || strings.HasPrefix(key, chosen[1])) &&
				string(now[key].GetValue()) != string(before[key].GetValue()) && (!onlyDeleted || now[key] == nil) {
				keys, writes = append(keys, key), append(writes, Write{now[key], before[key]})
			}
		}
		notes := rows(CheckWrites(stateOf(t, before).survey, stateOf(t, now).survey, writes, false))
		for _, key := range keys {
			if before[key] == nil {
				delete(w.things, key)
			} else if !notes.have(Lost, key+":") {
				w.things[key] = past[key]
			}
		}
		return notes
	})
}
