package membership

import "fmt"

// excludedState has the reason why a single-node cluster stays out of the cluster that its seeds lead to. Without
// it, the node would serve its own data after a restart while the other cluster is unreachable.
const excludedState = "excluded"

// recordExclusion sets Snapshot.Exclusion and updates excludedState. reason may be nil.
func (j *joiner) recordExclusion(reason error) {
	defer j.view.setExclusion(reason)
	text := ""
	if reason != nil && j.isOnlyMember() {
		text = reason.Error()
	}
	if err := j.savedExclusion.store(j.cfg.Storage, text); err != nil {
		j.warnOnce("cannot record whether this node stays out of its cluster", err)
	}
}

// loadExclusion resumes an exclusion after a restart. Starting without seeds ends it.
func (j *joiner) loadExclusion() {
	saved := j.savedExclusion.load(j.cfg.Storage)
	if saved == "" {
		return
	}
	if !j.cfg.hasSeeds() || !j.isOnlyMember() {
		j.recordExclusion(nil)
		return
	}
	reason := fmt.Errorf("this node serves no key until it reaches the other cluster again or restarts without "+
		"--join, because its last attempt to join failed: %s", saved)
	j.warnOnce("waiting to join the cluster", reason)
	j.view.setExclusion(reason)
}
