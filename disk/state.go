package disk

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// LoadState returns the data that the last successful SaveState stored under name. If a later
// SaveState failed, LoadState may return the data of that call instead. The error wraps
// fs.ErrNotExist if no state has that name. Other errors mean that the data is unreadable or
// corrupt.
func (s *Store) LoadState(name string) ([]byte, error) {
	var data []byte
	err := s.useState("load", name, func(file string) (err error) {
		data, err = s.readPayload(file, "state")
		return err
	})
	return data, err
}

// ReadState is like [Store.LoadState], but reads from a data directory without opening the store.
// Another process may have the store open.
func ReadState(dir, name string) ([]byte, error) {
	if err := validateName(name); err != nil {
		return nil, fmt.Errorf("state: %w", err)
	}
	content, err := os.ReadFile(filepath.Join(dir, stateDir, name)) // replaced as a whole, see SaveState
	if err != nil {
		return nil, err
	}
	return unwrapPayload("state", content)
}

// SaveState durably and atomically stores a small piece of data, such as a list of nodes, under
// name. The name consists of 1 to 64 lower-case letters, digits and "-". SaveState does not retain
// data. It returns the same errors as Apply. On a full disk it may use the reserved ballast space.
func (s *Store) SaveState(name string, data []byte) error {
	return s.useState("save", name, func(string) error {
		return s.volume.ReplaceFile(stateDir, name, "state", wrapPayload("state", data))
	})
}

// RemoveState durably removes the data that SaveState stored under name, if any.
func (s *Store) RemoveState(name string) error {
	return s.useState("remove", name, func(string) error { return s.volume.RemoveFiles(stateDir, name) })
}

// useState calls use with the file of a state, unless the name is invalid or the store is closed.
// Calls do not overlap. verb is for errors.
func (s *Store) useState(verb, name string, use func(file string) error) error {
	if err := validateName(name); err != nil {
		return fmt.Errorf("state: %w", err)
	}
	if err := s.beginOperation(); err != nil {
		return err
	}
	defer s.endOperation()
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	if err := use(joinPath(stateDir, name)); err != nil {
		return fmt.Errorf("%s state %s: %w", verb, name, err)
	}
	return nil
}

func validateName(name string) error {
	const allowed = "abcdefghijklmnopqrstuvwxyz0123456789-"
	if name == "" || len(name) > 64 || strings.Trim(name, allowed) != "" {
		return fmt.Errorf("name %.80q: %w", name, fs.ErrInvalid)
	}
	return nil
}

// readPayload returns the payload of a small file; see wrapPayload.
func (s *Store) readPayload(name, kind string) ([]byte, error) {
	data, err := s.volume.FS.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return unwrapPayload(kind, data)
}
