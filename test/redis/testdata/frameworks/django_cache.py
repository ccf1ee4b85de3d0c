# SETTINGS

import sys

from django.conf import settings

settings.configure(CACHES=CACHES, DJANGO_REDIS_CONNECTION_FACTORY=DJANGO_REDIS_CONNECTION_FACTORY)
from django.core.cache import cache

for line in sys.stdin:
    try:
        cache.set("django", line.strip(), 60)
        print(cache.get("django"), flush=True)
    except Exception as e:
        print(repr(e), flush=True)
