package membership

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
)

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
	var err error
	switch text {
	case j.savedExclusion:
	case "":
		err = j.cfg.Storage.RemoveState(excludedState)
	default:
		err = j.cfg.Storage.SaveState(excludedState, []byte(text))
	}
	if err != nil {
		j.warnOnce("cannot record whether this node stays out of its cluster", err)
		return // the next call retries
	}
	j.savedExclusion = text
}

// loadExclusion resumes an exclusion after a restart. Starting without seeds ends it.
func (j *joiner) loadExclusion() {
	saved, err := j.cfg.Storage.LoadState(excludedState)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	j.savedExclusion = cmp.Or(string(saved), "the saved reason is unreadable")
	if !j.cfg.hasSeeds() || !j.isOnlyMember() {
		j.recordExclusion(nil)
		return
	}
	reason := fmt.Errorf("this node serves no key until it reaches the other cluster again or restarts without "+
		"--join, because its last attempt to join failed: %s", j.savedExclusion)
	j.warnOnce("waiting to join the cluster", reason)
	j.view.setExclusion(reason)
}
