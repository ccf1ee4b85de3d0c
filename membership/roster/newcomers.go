package roster

// A newcomer is a member that has not caught up as a member yet. It must pull from enough synced members to
// overlap every majority, and cannot vote until then. If too few synced members remain, the cluster neither
// serves reads nor changes its roster. The functions in this file keep a roster out of that state.

// maxPlannedLosses is the largest number of lost members that AwaitedBy plans for. With more, a large cluster
// could add only one or two members per catch-up.
const maxPlannedLosses = 2

// tolerance returns how many of n members may be lost while a majority remains.
func tolerance(n int) int { return max(0, (n-1)/2) }

// HasMajority reports whether has returns true for a majority of the members.
func (r Roster) HasMajority(has func(id string) bool) bool {
	members := r.Members()
	count := 0
	for _, id := range members {
		if has(id) {
			count++
		}
	}
	return count > len(members)/2
}

// AwaitedBy returns the newcomers that must catch up before change c, or nil if c may proceed. isSynced reports
// whether a member has caught up, even if it is down now.
//
// A change waits if a loss that the synced members could tolerate on their own would leave too few of them to pull
// from afterwards. For example, three synced members tolerate one loss. The two that remain are enough for a
// newcomer in a roster of four, but not of five, so a second newcomer waits for the first.
//
// A replacement never waits. Its loss has already happened, and it does not raise the number of required sources.
func (r Roster) AwaitedBy(c Change, isSynced func(id string) bool) (newcomers []string) {
	next, err := r.With(c)
	if err != nil || c.Add != "" && c.Remove != "" {
		return nil
	}
	synced := 0  // in r
	sources := 0 // those of them that are also in next
	for _, id := range r.Members() {
		switch {
		case IsVacancy(id):
		case isSynced(id) && id == c.Remove:
			synced++
		case isSynced(id):
			synced++
			sources++
		case id != c.Remove:
			newcomers = append(newcomers, id)
		}
	}
	tolerated := tolerance(len(next.Members()))
	losses := min(tolerance(synced), tolerated, maxPlannedLosses)
	if sources-losses >= tolerated+1 { // a newcomer needs tolerated+1 sources
		return nil
	}
	return newcomers
}

// MayVote reports whether a node may promise and accept changes. Both arguments must describe the same moment.
// Being synced as a learner is not enough, because a learner may first hear of its promotion in the proposal that
// it is asked to vote on.
func MayVote(isMember, isSynced bool) bool { return isMember && isSynced }
