package serving

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc/status"
)

var rewrite = flag.Bool("rewrite", false, "write the table to the manual")

func describeCalls(t *testing.T, classes Class) string {
	text, ok := map[Class]string{
		0:             "",
		data | local:  "All access to data",
		data &^ stale: "Writes, linearizable reads, streams, logins",
		stale:         "Serializable reads",
		Write | Read | rangeRead | query | transfer: "Writes, linearizable reads, streams, `move-leader`",
		Write | rangeRead | query | login:           "Writes, linearizable reads, logins",
		stale | listing | login:                     "Serializable reads, logins",
		NeedsLeader:                                 "Calls that require one",
	}[classes]
	if !ok {
		t.Fatalf("describe the classes %b for the manual", classes)
	}
	return text
}

func describeChecks(c Cause) string {
	fails := table[c].fails
	if c == NoLeader {
		fails |= ReadyRead // by its timeout
	}
	var names []string
	for _, check := range []struct {
		probe Probe
		name  string
	}{{Health, "`/health`"}, {ReadyRead, "`/readyz`"}, {grpcHealth, "gRPC"}, {grpcStrict, "gRPC†"}} {
		if fails&check.probe != 0 {
			names = append(names, check.name)
		}
	}
	return strings.Join(names, ", ")
}

func TestManualHasTheTable(t *testing.T) {
	const page = "../../docs/clustering.md"
	want := "| Cause | Refuses | Also refuses while others serve | Error | Failing checks |\n|---|---|---|---|---|\n"
	for c, name := range [causeCount]string{
		Fenced: "[Fenced](damage.md#fencing)", Stalled: "Stalled disk", NoLeader: "No leader",
		OutOfSpace: "[Full volume](capacity.md#the-reserve)", NotReady: "Cannot rejoin", Removed: "Removed",
		CutOff: "Cannot dial the leader", Uncommitted: "Nothing commits", Defragmenting: "`StopGRPCServiceOnDefrag`",
		SecondCluster: "[A second cluster](#a-second-cluster)",
	} {
		e, text := table[c], ""
		if e.named != nil {
			text = "`" + strings.TrimPrefix(status.Convert(e.named).Message(), "etcdserver: ") + "`"
		}
		want += strings.ReplaceAll(fmt.Sprintf("| %s | %s | %s | %s | %s |\n", name,
			describeCalls(t, cmp.Or(e.refuses, e.ends)), describeCalls(t, e.leftToOthers), text,
			describeChecks(Cause(c))), "  ", " ")
	}
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	place := regexp.MustCompile(`\| Cause \| Refuses .*\n(\|.*\n)*`)
	if *rewrite {
		text = place.ReplaceAllLiteral(text, []byte(want))
		if err := os.WriteFile(page, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if string(place.Find(text)) != want {
		t.Errorf("run go generate ./server/serving; the table should be:\n%s", want)
	}
}
