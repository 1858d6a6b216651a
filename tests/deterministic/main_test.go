package deterministic

import (
	"os"
	"testing"

	"sluice/tests/testkit/optional"
)

func TestMain(m *testing.M) {
	optional.Tests("mutants", "TestSearchFindsRemovedSafeguards", "TestSearchFindsPlantedBugsInRoles",
		"TestSearchFindsRemovedSafeguardsOfScrubbing", "TestSearchFindsRemovedSafeguardsOfPacing",
		"TestSearchFindsRemovedSafeguardsOfElections", "TestSearchFindsRemovedSafeguardsOfJoining",
		"TestSearchFindsRemovedSafeguardsOfUnsyncedEntries", "TestSearchFindsRemovedSafeguardsOfRepeatedProposals",
		"TestSearchFindsRemovedSafeguardsOfOneRoundTrip")
	os.Exit(m.Run())
}
