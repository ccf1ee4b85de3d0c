// Package longname defines the records in which a database keeps the whole names of shortened keys.
//
// The value of a name record is the name, with the prefix of its database. Its key is below the prefix of
// pages, so all releases with transactions back it up, restore it, flush it and count it towards size
// limits.
//
// # Invariants
//
//   - A name is used only if it maps to its key. A record can therefore be read from any copy.
//   - A listing returns the shortened name only if a transaction has found the key without a record.
//   - The record is written and deleted in the same transaction as its key. Data format 4 does not guarantee
//     that, so a key can lack the record, and a record can outlive its key until the next flush or repair.
package longname
