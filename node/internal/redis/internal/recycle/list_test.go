package recycle

import (
	"runtime"
	"runtime/debug"
	"testing"
	"weak"
)

type object struct{ text *string }

// fill releases count objects that were in use.
func fill(l *List[object], count int) (released map[weak.Pointer[object]]bool) {
	released = make(map[weak.Pointer[object]]bool)
	for range count {
		o := &object{new("used")}
		released[weak.Make(o)] = true
		l.Put(o)
	}
	l.Rest()
	return released
}

func TestReleasedObjectsAreReusedOnceUpToTheLimit(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var l List[object]
	released := fill(&l, 10*maxLength)
	reused := 0
	seen := make(map[*object]bool)
	for range 2 * maxLength {
		o := l.Get()
		if o.text != nil || seen[o] {
			t.Fatalf("got an object that is in use: %+v", o)
		}
		seen[o] = true
		if released[weak.Make(o)] {
			reused++
		}
	}
	if reused != maxLength {
		t.Errorf("%d objects were reused, want %d", reused, maxLength)
	}
}

func TestAListAtRestKeepsNothingInMemory(t *testing.T) {
	var l List[object]
	released := fill(&l, maxLength)
	runtime.GC()
	for o := range released {
		if o.Value() != nil {
			t.Fatal("an object has survived a garbage collection")
		}
	}
	if o := l.Get(); o.text != nil {
		t.Errorf("got %+v, want a new object", o)
	}
}

func TestALateWriteIsDetected(t *testing.T) {
	if !isChecked {
		t.Skip("needs the race detector")
	}
	var l List[object]
	for range 100 {
		o := new(object)
		l.Put(o)
		o.text = new("late")
	}
	defer func() {
		if recover() == nil {
			t.Error("Get returned a modified object")
		}
	}()
	l.Get()
}
