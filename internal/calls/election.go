package calls

// Election is the end of a member's wait for a leader. Times are seconds.
type Election struct {
	// From and To name the leaders before and after. They are equal if the member has only lost contact, and From is
	// empty after its start.
	From    string  `json:"from,omitempty"`
	To      string  `json:"to"`
	Seconds float64 `json:"seconds"` // for which the member knew no leader
	Age     float64 `json:"age_s"`
	Changes int     `json:"changes"` // of the leader in the last minute
	// Earlier names the last few leaders of that minute before From, the oldest first.
	Earlier []string `json:"earlier,omitempty"`
}
