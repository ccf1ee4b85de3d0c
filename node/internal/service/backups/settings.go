package backups

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/protocol7/snakes/node/client"
)

var errMayBeEncrypted = errors.New("this node has no --backup-recipient, and takes no unencrypted backup " +
	"because an unreachable member may have one; set the flag, or start or forget that member")

// hashSettings returns the value for client.BackupInfo.SettingsHash.
func hashSettings(cfg TrackerConfig) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Append(nil, cfg.Interval, cfg.Settings)))
}

// peerStatus is the last status that another member has reported, or zero.
type peerStatus struct {
	client.BackupStatus
	hasResponded bool // to the latest survey
}

// mustAbstain reports whether this node must leave the backup to others, because it has no recipient
// and another member may have one. The error is not nil if no such member is reachable.
func (s *Scheduler) mustAbstain() (bool, error) {
	if len(s.Recipients) > 0 {
		return false, nil
	}
	last := s.Tracker.Status().LastScheduled
	wasEncrypted := last != nil && strings.HasSuffix(last.Name, ".age")
	var err error
	for _, peer := range s.peers {
		if peer.Settings.Recipients == "" && (peer.hasResponded || !wasEncrypted) {
			continue
		}
		if peer.hasResponded {
			return true, nil
		}
		err = errMayBeEncrypted
	}
	return err != nil, err
}

// keep returns the number of backups to retain, which is the highest of all members. While members
// encrypt to different keys it is unlimited, because the operator may have only one of the keys.
func (s *Scheduler) keep() int {
	own := s.Tracker.cfg.Settings
	keep := own.Keep
	for _, peer := range s.peers {
		if peer.Settings.Recipients != "" && peer.Settings.Recipients != own.Recipients {
			return math.MaxInt
		}
		keep = max(keep, peer.Settings.Keep)
	}
	return keep
}
