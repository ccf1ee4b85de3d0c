package atomicdb

import "time"

const (
	// popCredit is the credit for a pop, in addition to the size of the data that it has read.
	popCredit = 64 << 10
	// creditTime is how long a credit lasts after the last pop.
	creditTime = 10 * time.Second
	// startCredit is the credit that needs no pop and does not expire, in a database with redelivery. Celery and
	// RQ workers register before their first pop. Only pops refill it, so other writes cannot use up the reserves.
	startCredit = 256 << 10
)

// credit is disk space that the clients of a scope may use on this node when space has run out. Celery and RQ
// pop a job and then record it in another transaction, often on another connection. Rejecting that transaction
// would lose the job.
type credit struct {
	owner    creditOwner
	bytes    int64
	poppedAt time.Time
}

type creditOwner struct {
	database int
	prefix   string
}

// CreditPop adds to the credit of the transaction's scope, because the transaction has popped a job.
func (tx *Tx) CreditPop() {
	if tx.transaction.Policy != nil {
		c := tx.credit()
		c.bytes = min(c.bytes+tx.readBytes+popCredit, tx.round.maxWrite)
		c.poppedAt = tx.round.began
	}
}

// NotePush records that the transaction has added to a list. It then cannot use the credit, which producers
// would otherwise take from the workers.
func (tx *Tx) NotePush() { tx.isPush = true }

// spendCredit deducts the growth of the transaction from the credit, and reports whether that was possible.
func (tx *Tx) spendCredit() bool {
	if tx.isPush || tx.transaction.Policy == nil {
		return false
	}
	c := tx.credit()
	cost := max(tx.growth, itemOverhead*int64(len(tx.created))) // new keys need memory even without growth
	if cost > c.bytes {
		return false
	}
	c.bytes -= cost
	return true
}

// credit returns the pass's copy of the credit of the transaction's scope.
func (tx *Tx) credit() *credit {
	r := tx.round
	prefix, _ := tx.transaction.Policy.Scope()
	for _, c := range r.credits {
		if c.owner.prefix == prefix {
			return c
		}
	}
	c := &credit{owner: creditOwner{r.number, prefix}}
	if r.next.Redeliver {
		c.bytes = startCredit
	}
	if saved, ok := r.savedCredits.Load(c.owner); ok {
		lasting := c.bytes
		*c = *saved.(*credit)
		if r.began.Sub(c.poppedAt) >= creditTime {
			c.bytes = min(c.bytes, lasting)
		}
	}
	r.credits = append(r.credits, c)
	return c
}

// saveCredits keeps the credits of a round that has succeeded.
func (r *round) saveCredits() {
	for _, c := range r.credits {
		r.savedCredits.Store(c.owner, c)
	}
}
