package journal

import "fmt"

// spareName is the prefix of every spare's name. It is also the name of a new file that is about to
// become a segment.
const spareName = "spare"

// Remove removes all segments up to the given number, oldest first, except the current one. After a
// power cut some of them may exist again. Up to Config.Spares of their files become spares.
func (j *Journal) Remove(upto uint64) error {
	j.prepareMu.Lock()
	defer j.prepareMu.Unlock()
	for {
		j.mu.Lock()
		s := j.segments[j.oldest]
		number := j.oldest
		if number > upto || number >= j.current.number {
			j.mu.Unlock()
			return nil
		}
		delete(j.segments, number)
		j.oldest++
		reusable := s != nil && s.number == number && !s.unreadable.Load() &&
			s.length == j.segmentBytes && j.failed == nil
		j.mu.Unlock()
		if s == nil { // the segment was missing when the journal was opened
			continue
		}
		err := s.file.Close()
		if err == nil {
			err = j.removeFile(segmentName(number), reusable)
		}
		if err != nil {
			return fmt.Errorf("remove segment %d: %w", number, err)
		}
	}
}

// removeFile removes the file of a segment, or keeps it as a spare. The caller holds j.prepareMu.
func (j *Journal) removeFile(name string, reusable bool) error {
	if reusable && len(j.spares) < j.maxSpares {
		spare := spareName + "-" + name
		err := j.dir.Rename(name, spare)
		if err == nil {
			j.spares = append(j.spares, spare)
		}
		if err == nil || !j.isTemporary(err) {
			return err
		}
	}
	return j.dir.Remove(name)
}

// TrimSpares removes all spares but one. The last one lets the journal continue on a full disk.
func (j *Journal) TrimSpares() error {
	j.prepareMu.Lock()
	defer j.prepareMu.Unlock()
	return j.removeSpares(1)
}

// removeSpares removes the last spares until keep are left. The caller holds j.prepareMu.
func (j *Journal) removeSpares(keep int) error {
	for last := len(j.spares) - 1; last >= keep; last-- {
		if err := j.dir.Remove(j.spares[last]); err != nil {
			return fmt.Errorf("remove spare: %w", err)
		}
		j.spares = j.spares[:last]
	}
	return nil
}

// IsPrepared reports whether the next segment exists. It does not wait for the disk.
func (j *Journal) IsPrepared() bool {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.next != nil
}
