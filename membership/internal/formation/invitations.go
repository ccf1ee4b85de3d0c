package formation

// Inviter returns the address of a member that this node treats as a seed, or "".
//
// A node whose seeds all refer to itself has no other way to find its cluster after it has lost its disk.
// Any other node may only have inherited the address. A cluster that is in use is never abandoned.
func (f Facts) Inviter() string {
	isInUse := f.Cluster != "" && (f.HasWrites || f.WasJoined || f.HasReplicas)
	if !f.isOwnSeed() || isInUse {
		return ""
	}
	return f.Invitations.AsSeedBy
}

func (f Facts) isOwnSeed() bool { return f.Round != nil && f.Round.IsOwnSeed }
