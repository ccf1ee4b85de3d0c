package collection

import (
	"fmt"
	"testing"
)

func TestACodecYieldsInEachPassOverALargeCollection(t *testing.T) {
	members := make([]Member, 3000)
	for i := range members {
		members[i].Name = fmt.Append(nil, i)
	}
	yields := 0
	codec := Codec{Yield: func() { yields++ }}
	decoded, err := codec.Decode(Set, codec.Encode(Set, members))
	if err != nil || len(decoded) != len(members) || yields != 6 {
		t.Errorf("got %d members, %v and %d yields, want two yields in each of three passes", len(decoded), err, yields)
	}
}
