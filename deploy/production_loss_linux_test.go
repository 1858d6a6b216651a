//go:build long

package deploy

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"sluice/tests/testkit"
)

func TestProductionExampleSurvivesThreeTotalLosses(t *testing.T) {
	t.Parallel()
	for name, keyInPlace := range map[string]bool{"with the key on the members": true, "with the key kept away": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			surviveTotalLosses(t, parseProduction(t, string(read(t, productionPage))), keyInPlace)
		})
	}
}

func surviveTotalLosses(t *testing.T, page productionCommands, keyInPlace bool) {
	const giveKey, key = "cp archive.key /etc/sluice", "/etc/sluice/archive.key"
	s, workstation, machines := startProduction(t, page)
	if keyInPlace {
		for _, root := range machines {
			s.run(root, giveKey)
		}
	}
	s.run(workstation, page.users)
	exports := page.exports()
	routine := "rm -rf drill\n" + page.drill

	for loss := 1; loss <= 3; loss++ {
		s.await(workstation, exports+fmt.Sprintf("for i in 1 2 3 4 5; do etcdctl put /app/%d/$i v; done", loss))
		s.await(workstation, routine+fmt.Sprintf("grep /app/%d/5 drill/member/snap/db", loss))
		s.loseEveryDisk(machines, loss == 2)
		if !keyInPlace {
			log := s.members[machines[0]].log
			eventually(t, func() bool { return strings.Contains(log(), "Put it into "+machines[0]+key) }, log)
			s.run(machines[0], giveKey)
		}
		s.await(workstation, exports+"etcdctl endpoint health")
		if !keyInPlace {
			s.run(machines[0], "rm "+key)
		}
		keys := s.await(workstation, exports+"etcdctl get /app/ --prefix --keys-only")
		for earlier := 1; earlier <= loss; earlier++ {
			for i := 1; i <= 5; i++ {
				wantText(t, fmt.Sprint("the store after loss ", loss), keys, fmt.Sprintf("/app/%d/%d\n", earlier, i))
			}
		}
		s.await(workstation, exports+page.use) // which ends with sluice status
		s.await(workstation, exports+routine+"etcdctl put /app/greeting again\n"+
			"sluice history /app/greeting --from $archive | grep again")
	}
}

// loseEveryDisk kills all members, empties their disks and starts them again.
func (s *site) loseEveryDisk(machines []string, backupsToo bool) {
	for _, root := range machines {
		must(s.t, s.members[root].cmd.Process.Kill())
	}
	for _, root := range machines {
		s.members[root].stop()
		must(s.t, os.RemoveAll(root+"/var/lib/sluice"))
		if backupsToo {
			s.run(root, "find /var/backups/sluice -mindepth 1 -delete")
		}
	}
	for _, root := range machines {
		s.members[root] = s.serve(s.members[root].cmd.Env, testkit.Sluice(s.t))
	}
}
