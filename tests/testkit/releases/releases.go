// Package releases lists the published versions of Sluice, which the tests compare this tree with.
package releases

// Release is a published version.
type Release struct {
	Version string
	Commit  string
	// Variable is the environment variable that names a build to use instead of one from the git history.
	Variable string
}

// All returns the releases, oldest first.
func All() []Release {
	return []Release{
		{"0.1.0", "9183b630b743599a63ea00c8d0ec4e09fb1a179a", "SLUICE_RELEASE"},
		{"0.2.0", "4dc48b6d982ce1fe5a91c749d144e1ae6e518995", "SLUICE_RELEASE_0_2"},
		{"0.3.0", "1687b9957364e7b32477db4face10587c4b69347", "SLUICE_RELEASE_0_3"},
		{"0.4.0", "53cf34526020af9a7a9ed3665ec9509a23c554f6", "SLUICE_RELEASE_0_4"},
		{"0.5.0", "3d65f32b8e80fd0112695bab46f02d278fc6bc4c", "SLUICE_RELEASE_0_5"},
		{"0.6.0", "f906b0ab9ac4332a790b3e29d45427d60000f1c3", "SLUICE_RELEASE_0_6"},
		{"0.7.0", "ee9d8285c0c228c6052d9c2f6f6eb3ca7f97c934", "SLUICE_RELEASE_0_7"},
		{"0.8.0", "f3a373ff7ae05c96022b9a7217ab51587a177576", "SLUICE_RELEASE_0_8"},
		{"0.9.0", "af772adde1235663b61d7230f47e5e59b96742eb", "SLUICE_RELEASE_0_9"},
		{"0.10.0", "b5164367dccc8df1dd2f6d5a4cbda069db795d0e", "SLUICE_RELEASE_0_10"},
		{"0.11.0", "62a34c45adf91a7374703a20db1822e0ef6367d0", "SLUICE_LATEST_RELEASE"},
	}
}

// Latest returns the newest release.
func Latest() Release {
	all := All()
	return all[len(all)-1]
}
