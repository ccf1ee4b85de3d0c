package hyperloglog

// This file holds the operations on encoded values. They allocate no sketch.

// Add returns a new value with the given elements added, or nil if no register changes. The result and the errors
// are those of Decode, [Sketch.Add] and Encode.
func Add(value []byte, elements [][]byte) (updated []byte, err error) {
	if isDenseValue(value) {
		return addToDense(value, elements), nil
	}
	var s Sketch
	if err := s.decode(value); err != nil {
		return nil, err
	}
	hasChanged := false
	for _, element := range elements {
		hasChanged = s.Add(element) || hasChanged
	}
	if !hasChanged {
		return nil, nil
	}
	return s.Encode(), nil
}

// addToDense reads only the registers of the elements, and copies the value when the first of them changes.
func addToDense(value []byte, elements [][]byte) (updated []byte) {
	body := value[headerSize:]
	for _, element := range elements {
		index, rank := locate(element)
		at := 3 * (index / 4)
		shift := index % 4 * registerBits
		packed := uint32(body[at]) | uint32(body[at+1])<<8 | uint32(body[at+2])<<16
		if uint32(rank) <= packed>>shift&registerMask {
			continue
		}
		if updated == nil {
			cached, _ := cachedCount(value)
			updated = append(newHeader(dense, cached, MaxSize), body...)
			body = updated[headerSize:]
		}
		packed = packed&^(registerMask<<shift) | uint32(rank)<<shift
		body[at] = byte(packed)
		body[at+1] = byte(packed >> 8)
		body[at+2] = byte(packed >> 16)
	}
	return updated
}

// MergeValue adds all elements of an encoded sketch. It returns the errors of Decode.
func (s *Sketch) MergeValue(value []byte) error {
	var other Sketch
	if err := other.decode(value); err != nil {
		return err
	}
	s.Merge(&other)
	return nil
}
