//go:build !linux && !darwin && !windows

package disk

import "errors"

func spaceAt(string) (Space, error) { return Space{}, errors.ErrUnsupported }
