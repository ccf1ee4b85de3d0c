# SETTINGS

import sys

from django.conf import settings

settings.configure(CACHES=CACHES, DJANGO_REDIS_CONNECTION_FACTORY=DJANGO_REDIS_CONNECTION_FACTORY)
from django.core.cache import cache, caches

for line in sys.stdin:
    try:
        cache.set("django", line.strip(), 60)
        caches[SESSION_CACHE_ALIAS].set("django", cache.get("django"), 60)
        print(caches[SESSION_CACHE_ALIAS].get("django"), flush=True)
    except Exception as e:
        print(repr(e), flush=True)
