package pubsub

import (
	"slices"
	"time"
)

// These limits are in steps of a MatchFunc, which take a few nanoseconds each.
const (
	// stepsPerPattern is charged for each pattern that is tried, in addition to its steps.
	stepsPerPattern = 8
	// freeSteps is what each message may use without affecting the budget of its scope.
	freeSteps = 16 << 10
	// maxSavedSteps limits the budget of a scope, and so the time for matching one message.
	maxSavedSteps = 8 << 20
	// refillTime is how long an empty budget takes to fill. A scope can therefore spend about a
	// tenth of the time on costly patterns.
	refillTime = 250 * time.Millisecond
)

// matchBudget is a token bucket of steps.
type matchBudget struct {
	steps    int64
	filledAt time.Time
}

// budgetOf returns the budget of a scope. It is never removed, because a client could otherwise
// refill it by reconnecting. Scopes come from the tokens, so there are few. The caller holds
// h.mu.
func (h *Hub) budgetOf(scope string) *matchBudget {
	if h.budgets[scope] == nil {
		h.budgets[scope] = new(matchBudget)
	}
	return h.budgets[scope]
}

// refill adds the steps that have accrued, and returns the balance.
func (b *matchBudget) refill() int64 {
	now := time.Now()
	elapsed := min(now.Sub(b.filledAt), refillTime)
	b.steps = min(maxSavedSteps, b.steps+maxSavedSteps*int64(elapsed)/int64(refillTime))
	b.filledAt = now
	return b.steps
}

// patternIndex holds the patterns of a scope by their literal prefixes, so that a message is
// compared only with the patterns that start like its channel. Hub.mu guards it.
type patternIndex struct {
	byPrefix map[string][]*topic
	lengths  []int // the length of each key of byPrefix, in ascending order
	budget   *matchBudget
}

func (x *patternIndex) add(t *topic) {
	if x.byPrefix == nil {
		x.byPrefix = make(map[string][]*topic)
	}
	t.index = len(x.byPrefix[t.prefix])
	x.byPrefix[t.prefix] = append(x.byPrefix[t.prefix], t)
	if t.index == 0 {
		at, _ := slices.BinarySearch(x.lengths, len(t.prefix)+1)
		x.lengths = slices.Insert(x.lengths, at, len(t.prefix))
	}
}

func (x *patternIndex) remove(t *topic) {
	topics := x.byPrefix[t.prefix]
	last := len(topics) - 1
	topics[last].index = t.index
	topics[t.index] = topics[last]
	topics[last] = nil
	x.byPrefix[t.prefix] = topics[:last]
	if last == 0 {
		delete(x.byPrefix, t.prefix)
		after, _ := slices.BinarySearch(x.lengths, len(t.prefix)+1)
		x.lengths = slices.Delete(x.lengths, after-1, after)
	}
}

// match calls visit for each pattern that matches channel. It returns the subscribers of the
// patterns that it could not check within the budget. Longer prefixes come first, because costly
// patterns usually start with a wildcard.
func (x *patternIndex) match(channel string, visit func(*topic)) (unchecked []*Subscriber) {
	if len(x.lengths) == 0 {
		return nil
	}
	budget := x.budget
	saved := budget.refill()
	budget.steps += freeSteps
	for limit := len(channel) + 1; ; {
		shorter, _ := slices.BinarySearch(x.lengths, limit)
		if shorter == 0 {
			break
		}
		limit = x.lengths[shorter-1]
		for _, t := range x.byPrefix[channel[:limit]] {
			budget.steps -= stepsPerPattern
			isMatch := budget.steps >= 0 && t.matches(channel, &budget.steps)
			if budget.steps < 0 {
				unchecked = append(unchecked, t.subscribers...)
			} else if isMatch {
				visit(t)
			}
		}
	}
	budget.steps = min(saved, max(0, budget.steps))
	return unchecked
}
