// Package errreply turns errors into Redis error replies.
//
// Client libraries retry a command, and sometimes its whole pipeline, after TRYAGAIN or LOADING. A
// reply therefore has one of these codes only if nothing was written. A write whose outcome is unknown
// gets ERR, as do invalid commands. [ForPhpredis] lets phpredis tell the two apart.
package errreply
