package command

// Meter measures a reply while a command reads its data.
type Meter interface {
	// AddToReply counts a part of the reply. It aborts the transaction if the reply has become too large.
	AddToReply(bytes int64)
	// EndsBatch reports whether XREAD or XREADGROUP must stop reading a stream from which it has taken count
	// entries. It is false for the first entry of a command.
	EndsBatch(count int) bool
}

// addToReply counts the given number of items, with bytes of text in total.
func (c *members) addToReply(items, bytes int) {
	if meter := c.entry.Meter; meter != nil {
		meter.AddToReply(int64(items*ReplyOverhead + bytes))
	}
}

func (c *members) endsBatch(count int) bool {
	return c.entry.Meter != nil && c.entry.Meter.EndsBatch(count)
}

// listMetered is list for a reply that has size(m) bytes of each member.
func (c *members) listMetered(from, to int, size func(m member) int) []member {
	c.checkListed(to - from)
	if c.entry.Meter == nil || c.paged() == nil {
		return c.Slice(from, to)
	}
	list := make([]member, 0, to-from)
	for _, m := range c.Walk(from, to, false) {
		c.addToReply(1, size(m))
		list = append(list, m)
	}
	return list
}
