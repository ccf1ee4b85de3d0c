package keyfile

import (
	"strings"
	"testing"
)

func TestOnlyNamesThatMayAffectAnEntryResembleAnAttribute(t *testing.T) {
	for want, names := range map[bool]string{
		true: "tll,tt,tlt,TTLs,TTL (s),ttl_seconds,ttlSeconds,pttl,Time to live,expires,Expiry date,expireAt,exipres,exp," +
			"max-age,valid_until,timeout,end,ends_at,typ,tpye,Content-Type,contenttype,mimeType,db,DB_INDEX,dbnum," +
			"Database,databse,vaule,base46,encoding,keepSlash",
		false: "Remarks,comment,Description,note,owner,id,title,name,url,updated_at,Old value,End user,Backend,settled," +
			"feedback,Export,Bemerkung,備考,#",
	} {
		for name := range strings.SplitSeq(names, ",") {
			if got := resemblesAttribute(name); got != want {
				t.Errorf("%q: got %t, want %t", name, got, want)
			}
		}
	}
}
