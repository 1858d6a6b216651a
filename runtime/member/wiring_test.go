package member

import (
	"cmp"
	"context"
	"reflect"
	goruntime "runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"

	"sluice/internal/condition"
	"sluice/internal/mailboxes"
	"sluice/mailbox"
	"sluice/runtime"
)

type observableMailbox interface {
	Stats() mailbox.Stats
	ObserveBlocking(func(context.Context))
}

// findMailboxes returns the mailboxes reachable from the fields of a member that has not started, by name. It uses
// reflection so that it also finds those that no list mentions.
func findMailboxes(m *Member) map[string]observableMailbox {
	found, seen := map[string]observableMailbox{}, map[uintptr]bool{}
	var walk func(reflect.Value)
	walk = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			if v.IsNil() || seen[v.Pointer()] {
				return
			}
			seen[v.Pointer()] = true
			if box, ok := reflect.NewAt(v.Type().Elem(), v.UnsafePointer()).Interface().(observableMailbox); ok {
				found[box.Stats().Name] = box
				return
			}
			walk(v.Elem())
		case reflect.Struct:
			// The tracer belongs to the caller and may be running.
			if pkg := v.Type().PkgPath(); strings.HasPrefix(pkg, "sluice/") && !strings.Contains(pkg, "/tracing") {
				for i := range v.NumField() {
					walk(v.Field(i))
				}
			}
		case reflect.Array, reflect.Slice:
			if v.Type().Elem().Kind() == reflect.Pointer {
				for i := range v.Len() {
					walk(v.Index(i))
				}
			}
		}
	}
	walk(reflect.ValueOf(m))
	return found
}

func startedLoops() []loop { return slices.Concat(stageLoops(), workerLoops(), networkLoops()) }

// receiverOf returns the loop that receives from a mailbox, or "" if the mailbox is not in the table.
func receiverOf(box string) string {
	spec, _ := mailboxes.Lookup(box)
	return cmp.Or(spec.Loop, spec.Stage)
}

// loopOf returns the loop that a goroutine belongs to: the longest loop name that is a prefix of its name.
func loopOf(loops []loop, name string) (owner string) {
	for _, l := range loops {
		if strings.HasPrefix(name, l.name) && len(l.name) > len(owner) {
			owner = l.name
		}
	}
	return owner
}

// supervised reports whether the supervisor started the calling goroutine.
func supervised() bool {
	var stack [64]uintptr
	return slices.ContainsFunc(stack[:goruntime.Callers(0, stack[:])], func(pc uintptr) bool {
		return goruntime.FuncForPC(pc-1).Name() == "sluice/runtime.guarded"
	})
}

// checkBlockingSends calls report once for each blocking edge that m uses and edges lacks. Call it before Start.
func checkBlockingSends(m *Member, edges []runtime.Edge, report func(from, to string)) {
	loops := startedLoops()
	for name, box := range findMailboxes(m) {
		to := receiverOf(name)
		var checked sync.Map
		box.ObserveBlocking(func(ctx context.Context) {
			from := "rpc"
			if label, ok := pprof.Label(ctx, "stage"); ok {
				from = loopOf(loops, label)
			} else if supervised() {
				from = "a loop that does not pass its context"
			}
			if _, done := checked.LoadOrStore(from, true); done {
				return
			}
			if !slices.ContainsFunc(edges, func(e runtime.Edge) bool {
				return e.From == from && e.To == to && e.Full == mailbox.Wait && !e.Reserved
			}) {
				report(from, to)
			}
		})
	}
}

// enforceEdges fails the test if m makes a blocking send that the deadlock test does not know.
func enforceEdges(t *testing.T, m *Member) {
	checkBlockingSends(m, Edges(), func(from, to string) {
		t.Errorf("blocking send from %s to %s: declare the edge in wiring.go", from, to)
	})
}

func TestEveryMailboxHasMetricsAndAReceiver(t *testing.T) {
	m, err := New(t.Context(), testConfig(t, t.TempDir(), Mailboxes{}))
	if err != nil {
		t.Fatal(err)
	}
	defer m.Abandon()
	unmetered := findMailboxes(m)
	metered, _ := m.cfg.Metrics.Flow()
	for _, box := range metered {
		name := box.Stats().Name
		if unmetered[name] == nil {
			t.Errorf("mailbox %s is metered twice, or findMailboxes misses it", name)
		}
		delete(unmetered, name)
		if to := receiverOf(name); to == "" {
			t.Errorf("add the mailbox %s to internal/mailboxes/table.go", name)
		} else if !slices.ContainsFunc(Edges(), func(e runtime.Edge) bool { return e.To == to }) {
			t.Errorf("mailbox %s: no edge in wiring.go leads to its Loop, %q", name, to)
		}
	}
	for name := range unmetered {
		t.Errorf("mailbox %s has no metrics: add it to its stage's Mailboxes", name)
	}
}

func TestEveryEdgeLeadsToAStartedLoop(t *testing.T) {
	for _, e := range Edges() {
		if loopOf(startedLoops(), e.To) != e.To {
			t.Errorf("%s sends to %s, which Start does not run", e.From, e.To)
		}
	}
}

func TestEveryWorkerNamesTheFindingForItsFailure(t *testing.T) {
	for _, l := range slices.Concat(workerLoops(), networkLoops()) {
		if !slices.ContainsFunc(condition.Kinds(), func(s condition.Spec) bool { return s.Kind == l.finding }) {
			t.Errorf("worker %s names no declared finding in wiring.go", l.name)
		}
	}
}

func TestUndeclaredBlockingSendsAreDetected(t *testing.T) {
	m, err := New(t.Context(), testConfig(t, t.TempDir(), Mailboxes{}))
	if err != nil {
		t.Fatal(err)
	}
	var reported sync.Map
	edges := slices.DeleteFunc(Edges(), func(e runtime.Edge) bool { return e.From == "propose" })
	checkBlockingSends(m, edges, func(from, to string) { reported.Store(from+" -> "+to, true) })
	m.Start(t.Context())
	<-m.Ready()
	m.loops.Run("planted", func(context.Context) error { return m.expire.SetRevokeRate(context.Background(), 1) })
	stop(t, m)
	for _, want := range []string{"propose -> replicate", "a loop that does not pass its context -> expire"} {
		if _, ok := reported.Load(want); !ok {
			t.Errorf("not reported: %s", want)
		}
	}
}
