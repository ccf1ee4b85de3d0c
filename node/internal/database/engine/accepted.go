package engine

// A small member lowers the limits when it joins, but the values that the cluster has accepted must still be moved
// and deleted. Otherwise one large job would block its queue. A transaction that reads such a value therefore gets
// the limits under which the value was written.

// smallValue is the default limit on values without membership.LargeValues.
const smallValue = 1 << 20

func (tx *Tx) hasReadOversized() bool { return tx.largestRead > max(tx.round.maxValue, smallValue) }

// MaxValue returns the maximum size of a value or member. It may rise when the transaction reads.
func (tx *Tx) MaxValue() int64 {
	if tx.hasReadOversized() {
		return max(tx.round.maxValue, LargeValue)
	}
	return tx.round.maxValue
}

// raiseLimit returns a round's limit on reads or writes as it applies to this transaction.
func (tx *Tx) raiseLimit(limit int64) int64 {
	if tx.hasReadOversized() {
		return max(limit, largeWriteLimit)
	}
	return limit
}
