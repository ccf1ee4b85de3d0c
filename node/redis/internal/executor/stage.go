package executor

import "sync"

// maxUnindexed is the number of tasks up to which comparing their keys is cheaper than a map.
const maxUnindexed = 16

// stage holds the tasks that will run concurrently. The zero value is an empty stage.
type stage struct {
	kind   Kind
	tasks  []*task
	memory *stageMemory // nil while the stage is empty
}

// stageMemory is what one stage passes on to another, so that a command allocates nothing per key and an
// idle connection holds nothing.
type stageMemory struct {
	tasks []*task          // zero values, except for those of the stage
	byKey map[string]*task // filled once the stage has more than maxUnindexed tasks
}

var stageMemories = sync.Pool{New: func() any { return &stageMemory{byKey: make(map[string]*task)} }}

// find returns the task for key, or nil.
func (s *stage) find(key string) *task {
	if len(s.tasks) > maxUnindexed {
		return s.memory.byKey[key]
	}
	for _, t := range s.tasks {
		if t.key == key {
			return t
		}
	}
	return nil
}

// addTask adds a task for a key that has none.
func (s *stage) addTask(key string) *task {
	if s.memory == nil {
		s.memory = stageMemories.Get().(*stageMemory)
	}
	m := s.memory
	n := len(s.tasks)
	if n == len(m.tasks) {
		m.tasks = append(m.tasks, new(task))
	}
	t := m.tasks[n]
	t.key = key
	t.steps = t.firstStep[:0]
	s.tasks = m.tasks[:n+1]
	if len(s.tasks) > maxUnindexed {
		for _, unindexed := range s.tasks[len(m.byKey):] {
			m.byKey[unindexed.key] = unindexed
		}
	}
	return t
}

// reset empties a stage that has tasks. The tasks must not be used afterwards.
func (s *stage) reset() {
	for _, t := range s.tasks {
		*t = task{}
	}
	clear(s.memory.byKey)
	stageMemories.Put(s.memory)
	*s = stage{}
}
