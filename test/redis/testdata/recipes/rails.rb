require "active_support"
require "active_support/cache"

config = Struct.new(:cache_store).new
# SETTINGS

cache = ActiveSupport::Cache.lookup_store(*config.cache_store)
cache.write("page", "cached", expires_in: 600)
print cache.read("page"), " "
cache.clear
print cache.read("page") || "cleared"
