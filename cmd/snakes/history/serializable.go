package history

import (
	"fmt"
	"slices"
)

// listTransaction appends its id to some lists, and reads the lengths of others.
type listTransaction struct {
	// id and end are the positions of the request and of its successful reply among all events.
	id, end int64
	lists   []int
	appends int // the number of lists, from the first, that it appends to
	// lengths are those of the lists afterwards, or nil without a successful reply.
	lengths    []int64
	isRejected bool
}

// precedence maps each event to those that must follow it. A transaction's id stands for its effect.
type precedence map[int64][]int64

func (p precedence) add(before, after int64) { p[before] = append(p[before], after) }

// checkSerializable returns an error unless one order of the transactions explains all replies and the final
// lists, and respects real time. The lists reveal the order of their writes, so this needs no search.
func checkSerializable(history []listTransaction, final [][]int64) error {
	order := make(precedence)
	appended := make(map[int64][]int)
	for list, ids := range final {
		for i, id := range ids {
			if id < 0 {
				return fmt.Errorf("transaction %d has written list %d, but not the hash", -id, list)
			}
			appended[id] = append(appended[id], list)
			if i > 0 {
				order.add(ids[i-1], id)
			}
		}
	}
	for _, t := range history {
		if err := t.checkEffect(appended[t.id]); err != nil {
			return err
		}
		delete(appended, t.id)
		if err := order.addReplies(t, final); err != nil {
			return err
		}
	}
	if len(appended) > 0 {
		return fmt.Errorf("the lists have %d elements that no client has sent", len(appended))
	}
	order.addRealTime(history)
	if cycle := order.findCycle(); cycle != nil {
		isReply := func(id int64) bool { return id < 0 }
		return fmt.Errorf("the transactions %v must each precede the next, and the last the first",
			slices.DeleteFunc(cycle, isReply))
	}
	return nil
}

// checkEffect verifies the lists that contain the id of t, which are in ascending order.
func (t listTransaction) checkEffect(got []int) error {
	want := slices.Sorted(slices.Values(t.lists[:t.appends]))
	switch {
	case got != nil && t.isRejected:
		return fmt.Errorf("transaction %d was rejected, but has appended to the lists %v", t.id, got)
	case (got != nil || t.lengths != nil) && !slices.Equal(got, want):
		return fmt.Errorf("transaction %d is in the lists %v instead of %v", t.id, got, want)
	}
	return nil
}

// addReplies places t after the writes that it has seen, and before those that it has missed.
func (p precedence) addReplies(t listTransaction, final [][]int64) error {
	for i, length := range t.lengths {
		ids := final[t.lists[i]]
		isAppend := i < t.appends
		if length < 0 || length > int64(len(ids)) || isAppend && (length == 0 || ids[length-1] != t.id) {
			return fmt.Errorf("transaction %d got the length %d, which contradicts list %d", t.id, length, t.lists[i])
		}
		if !isAppend && length > 0 {
			p.add(ids[length-1], t.id)
		}
		if length < int64(len(ids)) {
			p.add(t.id, ids[length])
		}
	}
	return nil
}

// addRealTime places each transaction after all that had finished before it began. The replies form a chain
// of negative events, which keeps the number of edges linear.
func (p precedence) addRealTime(history []listTransaction) {
	var ends []int64
	for _, t := range history {
		if t.lengths != nil {
			ends = append(ends, t.end)
			p.add(t.id, -t.end)
		}
	}
	slices.Sort(ends)
	for i := 1; i < len(ends); i++ {
		p.add(-ends[i-1], -ends[i])
	}
	for _, t := range history {
		if earlier, _ := slices.BinarySearch(ends, t.id); earlier > 0 {
			p.add(-ends[earlier-1], t.id)
		}
	}
}

// findCycle returns the events of a cycle, or nil.
func (p precedence) findCycle() (cycle []int64) {
	isFinished := make(map[int64]bool) // false while the event is on the path
	var path []int64
	var visit func(int64) bool
	visit = func(event int64) (hasCycle bool) {
		if finished, isVisited := isFinished[event]; isVisited {
			if !finished {
				cycle = path[slices.Index(path, event):]
			}
			return !finished
		}
		isFinished[event] = false
		path = append(path, event)
		hasCycle = slices.ContainsFunc(p[event], visit)
		path = path[:len(path)-1]
		isFinished[event] = true
		return hasCycle
	}
	for event := range p {
		if visit(event) {
			break
		}
	}
	return cycle
}
