# SETTINGS

import sys

from django.conf import settings

settings.configure(SECRET_KEY="test", **{name: value for name, value in globals().items() if name.isupper()})
from importlib import import_module

from django.core.cache import cache

Session = import_module(settings.SESSION_ENGINE).SessionStore
if sys.argv[1] == "start":
    session = Session()
    session["user"] = "ann"
    session.create()
    print(session.session_key, end="")
elif sys.argv[1] == "clear":
    cache.set("page", "cached", 600)
    print(cache.get("page"), end=" ")
    cache.clear()
    print(cache.get("page", "cleared"), end="")
else:
    print(Session(sys.argv[2]).get("user"), end="")
