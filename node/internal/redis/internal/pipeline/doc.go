// Package pipeline accounts for the commands of one connection: admission, the deadline of writes, the
// memory for replies, latency metrics, and the record of what may have been written.
//
// Package txrun runs its pending commands as a stage:
//
//  1. [Replies.Reserve] reserves the memory that the replies are expected to need.
//  2. [Pipeline.Admit] waits for the node's limit on reads or writes, runs the stage, and adapts the limit.
//  3. [Pipeline.EndStage] and the Record methods account for the results.
//
// A batch is the commands whose replies are sent together, unless they are large. It consists of any number of stages.
package pipeline
